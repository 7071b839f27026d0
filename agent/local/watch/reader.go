package watch

import (
	"context"

	"github.com/raftlock/raftlock/link/linkpb"
)

// Reader reads the changes for one watcher. It must not be used concurrently.
type Reader struct {
	hub  *Hub
	log  *frameLog
	done func()
	at   Position
	// lost is true if the requested start position is beyond the leader's log.
	lost bool
}

// Reader returns a reader that begins after a position. If after is nil, it begins now. ctx limits
// only how long Reader waits for a leader. Close must follow.
func (h *Hub) Reader(ctx context.Context, after *Position) (*Reader, error) {
	now, err := h.changes(ctx, nil) // without a leader, this fails like any other read
	if err != nil {
		return nil, err
	}
	log, done, err := h.watch(ctx)
	if err != nil {
		return nil, err
	}
	r := &Reader{hub: h, log: log, done: done, at: log.Last()}
	if after != nil && after.Index > now.Applied {
		r.lost = true // otherwise the reader would silently skip all changes up to that position
	} else if after != nil {
		r.at = *after
	}
	return r, nil
}

// Close releases the reader. The hub stops polling when its last reader is closed.
func (r *Reader) Close() { r.done() }

// At returns the position up to which the reader has returned all changes.
func (r *Reader) At() Position { return r.at }

// Next returns the next changes. It waits for some until ctx ends. If missed is true, some changes
// were discarded. The reader then continues from the latest change, and its watcher must list the
// current holds again.
func (r *Reader) Next(ctx context.Context) (changes []*linkpb.LockChange, missed bool, err error) {
	if r.lost {
		r.lost = false
		return nil, true, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.hub.open, cancel)()
	found, next, ok := r.log.After(ctx, r.at, PageMax)
	if r.hub.open.Err() != nil {
		return nil, false, ErrClosed
	}
	if successor := r.log.next(); successor != nil {
		r.log, r.at = successor, successor.Last()
		return nil, true, nil
	}
	for _, c := range found {
		changes = append(changes, c.change)
	}
	if !ok {
		// The hub's buffer does not go back that far, but the leader's may.
		older, err := r.hub.changes(ctx, r.at.frame())
		if err != nil {
			return nil, false, err
		}
		changes, next, missed = older.Changes, PositionOf(older.Position), older.Missed
	}
	if ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	r.at = next
	return changes, missed, nil
}

// Now returns the position of the newest change that the leader has made.
func (h *Hub) Now(ctx context.Context) (Position, error) {
	now, err := h.changes(ctx, nil)
	if err != nil {
		return Position{}, err
	}
	return PositionOf(now.Position), nil
}
