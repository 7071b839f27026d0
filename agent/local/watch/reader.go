package watch

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Reader reads the changes for one watcher. It must not be used concurrently.
type Reader struct {
	hub    *Hub
	log    *frameLog
	done   func()
	prefix string
	at     Position
	// sparse is the position up to which the hub's buffer may lack this reader's changes.
	sparse Position
	// target is the position that CatchUp has returned.
	target Position
	// lost is true if the requested start position is beyond the leader's log.
	lost bool
}

// Reader returns a reader of the locks with a prefix, which begins after a position. If after is nil, it
// begins at a recent position. ctx limits only how long Reader waits for a leader. Close must follow.
func (h *Hub) Reader(ctx context.Context, prefix string, after *Position) (*Reader, error) {
	// Without a leader, newest fails like any other read. A watcher that begins with a list finds that out
	// there, so it saves the round trip unless it would wait for the hub's first poll.
	var now *linkpb.LockChanges
	if after != nil || !h.isFollowing() {
		var err error
		if now, err = h.newest(ctx); err != nil {
			return nil, err
		}
	}
	log, done, err := h.watch(ctx, prefix)
	if err != nil {
		return nil, err
	}
	r := &Reader{hub: h, log: log, done: done, prefix: prefix}
	r.sparse, r.at = log.bounds()
	if after != nil && after.Index > now.Applied {
		r.lost = true // otherwise the reader would silently skip all changes up to that position
	} else if after != nil {
		r.at = *after
	}
	return r, nil
}

// Close releases the reader. Without readers, the hub begins no further poll.
func (r *Reader) Close() { r.done() }

// At returns the position up to which the reader has returned all changes.
func (r *Reader) At() Position { return r.at }

// Skip drops the changes that the hub has by now. A list that is asked for afterwards reflects them.
func (r *Reader) Skip() { r.at = later(r.at, r.log.Last()) }

// Next returns the next changes, which may be none, or include those of other locks. It waits until
// ctx ends. If missed is true, some changes were discarded. The reader then continues from the latest
// change, and its watcher must list the current holds again.
func (r *Reader) Next(ctx context.Context) (changes []*linkpb.LockChange, missed bool, err error) {
	if r.lost {
		r.lost = false
		return nil, true, nil
	}
	prefixes := []string{r.prefix}
	if r.at.Before(r.target) {
		prefixes = nil // any change brings the reader closer
	}
	var found []placed[*linkpb.LockChange]
	next, ok := r.at, false
	if !r.at.Before(r.sparse) {
		found, next, ok = r.log.After(ctx, r.at, prefixes)
	}
	if r.hub.open.Err() != nil {
		return nil, false, ErrClosed
	}
	if successor := r.log.next(); successor != nil {
		r.log, r.at, r.sparse, r.target = successor, successor.Last(), Position{}, Position{}
		return nil, true, nil
	}
	for _, c := range found {
		changes = append(changes, c.change)
	}
	if !ok { // the hub's buffer does not go back that far, but the leader's may
		page, err := r.log.past.page(ctx, r.hub, r.at)
		if r.hub.open.Err() != nil {
			return nil, false, ErrClosed
		} else if err != nil {
			return nil, false, err
		}
		changes, next, ok = page.from(r.at)
	}
	if ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	r.at = next
	return changes, !ok, nil
}

// CatchUp returns the position of the newest change that the leader has made. Until the reader is
// there, Next does not wait for its own locks to change.
func (r *Reader) CatchUp(ctx context.Context) (Position, error) {
	now, err := r.hub.newest(ctx)
	if err != nil {
		return Position{}, err
	}
	r.target = PositionOf(now.Position)
	r.hub.hurry()
	return r.target, nil
}
