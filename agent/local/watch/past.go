package watch

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// pastPagesMax is how many pages a past keeps, which is as many as the leader has.
const pastPagesMax = logMax / PageMax

// past fetches changes that a hub's buffer lacks, for the watchers that resume from before it. It asks for one page
// at a time, so it needs only one of the link's slots, and a page serves all watchers whose positions are on it.
type past struct {
	mu       sync.Mutex // guards the rest
	pages    []pastPage // in the order of their arrival
	waiting  map[*pastRequest]struct{}
	fetching bool
}

// pastPage is the leader's answer to a request for the changes after a position.
type pastPage struct {
	after Position
	*linkpb.LockChanges
}

func (p pastPage) has(at Position) bool {
	return !at.Before(p.after) && at.Before(PositionOf(p.Position))
}

// from returns the part of the answer that comes after a position.
func (p pastPage) from(at Position) (changes []*linkpb.LockChange, next Position, ok bool) {
	changes = p.Changes
	for len(changes) > 0 && !at.Before(PositionOf(changes[0].Position)) {
		changes = changes[1:]
	}
	return changes, PositionOf(p.Position), !p.Missed
}

// pastRequest is a watcher that waits for the changes after a position.
type pastRequest struct {
	at   Position
	done chan struct{} // closed when page or err is set
	page pastPage
	err  error
}

func newPast() *past { return &past{waiting: map[*pastRequest]struct{}{}} }

// page returns an answer that has the changes after a position, or says that the leader lacks them.
func (p *past) page(ctx context.Context, h *Hub, at Position) (pastPage, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, page := range p.pages {
		if page.has(at) {
			return page, nil
		}
	}
	if p.fetching = p.fetching || h.start(func() { p.fetch(h) }); !p.fetching {
		return pastPage{}, ErrClosed
	}
	r := &pastRequest{at: at, done: make(chan struct{})}
	p.waiting[r] = struct{}{}
	p.mu.Unlock()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	p.mu.Lock()
	delete(p.waiting, r)
	if ctx.Err() != nil {
		return pastPage{}, ctx.Err()
	}
	return r.page, r.err
}

// fetch asks the leader until nobody waits. It alternates between the newest position, so that a recent one waits
// for no crowd, and the oldest, whose page serves the most watchers.
func (p *past) fetch(h *Hub) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for newest := true; len(p.waiting) > 0; newest = !newest {
		asking := slices.Collect(maps.Keys(p.waiting))
		at := asking[0].at
		for _, r := range asking {
			if at.Before(r.at) == newest {
				at = r.at
			}
		}
		p.mu.Unlock()
		answer, err := h.changesForAll(h.open, &linkpb.WatchLocks{After: at.frame()})
		p.mu.Lock()
		p.answer(asking, pastPage{at, answer}, err)
	}
	p.fetching = false
}

// answer ends the requests that a page settles. A refusal or an error holds only for those that were asking when
// the leader was asked: the next leader may have what this one lacks.
func (p *past) answer(asking []*pastRequest, page pastPage, err error) {
	settles := page.has
	switch {
	case err != nil:
		settles = func(Position) bool { return true }
	case page.Missed:
		settles = func(at Position) bool { return at.Before(PositionOf(page.Oldest)) }
	default:
		if len(p.pages) == pastPagesMax {
			p.pages = slices.Delete(p.pages, 0, 1)
		}
		p.pages = append(p.pages, page)
		asking = slices.Collect(maps.Keys(p.waiting))
	}
	for _, r := range asking {
		if r.at == page.after || settles(r.at) {
			r.page, r.err = page, err
			close(r.done)
			delete(p.waiting, r)
		}
	}
}
