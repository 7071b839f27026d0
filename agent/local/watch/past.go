package watch

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// past has changes that a hub's buffer lacks, for the watchers that resume from before it. They share it, so the
// leader sends each page about once, and they take turns, so they never need more than one of the link's slots.
type past struct {
	turn chan struct{} // has an element while somebody uses log, and so takes the place of its mutex
	log  *frameLog     // nil until a watcher needs it
}

func newPast() *past { return &past{turn: make(chan struct{}, 1)} }

// after is like changeLog.After. It asks the leader for at most one page, so it may return neither changes nor a new position.
func (p *past) after(ctx context.Context, h *Hub, at Position, prefix string) (changes []placed[*linkpb.LockChange], next Position, ok bool, err error) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return nil, at, false, ctx.Err()
	}
	if p.log == nil || at.Before(p.log.from) {
		p.log = newFrameLog(at)
	}
	if last := p.log.last; !at.Before(last) {
		page, err := h.changesForAll(ctx, &linkpb.WatchLocks{After: last.frame()})
		switch {
		case err != nil:
			return nil, at, false, err
		case page.Missed && last == at:
			return nil, PositionOf(page.Position), false, nil
		case page.Missed: // the leader may still have the changes after at
			p.log = nil
			return nil, at, true, nil
		}
		addFrames(p.log, page)
	}
	changes, next, ok = p.log.page(at, []string{prefix})
	return changes, next, ok, nil
}
