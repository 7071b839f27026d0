package raftlock

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// plainHold is the state shared by all PlainLock values of one grant, so that a release invalidates
// them all.
type plainHold struct {
	token    uint64
	deadline time.Duration // the latest deadline; plainHolds.mu guards it
	ended    atomic.Bool
}

type plainKey struct{ lock, owner string }

// plainHolds has the last grant of each lock and owner that a client has taken or renewed.
type plainHolds struct {
	mu      sync.Mutex
	last    map[plainKey]*plainHold
	sweepAt int // expired grants are removed when last reaches this size
}

func (p *plainHolds) find(lock, owner string) *plainHold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[plainKey{lock, owner}]
}

// track returns the plainHold for the grant in l, and creates it if needed. before is the result of
// find from before the request. Reusing it keeps a late answer from reviving a grant that was
// released meanwhile.
func (p *plainHolds) track(l PlainLock, before *plainHold, now time.Duration) *plainHold {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := plainKey{l.Name, l.Owner}
	for _, h := range []*plainHold{before, p.last[key]} {
		if h != nil && h.token == l.Token {
			h.deadline = max(h.deadline, l.Deadline)
			return h
		}
	}
	if len(p.last) >= p.sweepAt {
		maps.DeleteFunc(p.last, func(_ plainKey, h *plainHold) bool { return h.deadline <= now })
		p.sweepAt = 2 * len(p.last)
	}
	if p.last == nil {
		p.last = map[plainKey]*plainHold{}
	}
	if former := p.last[key]; former != nil {
		former.ended.Store(true) // a new grant replaces the owner's earlier one
	}
	p.last[key] = &plainHold{token: l.Token, deadline: l.Deadline}
	return p.last[key]
}

// end invalidates the grant with this token. Token 0 means any grant.
func (p *plainHolds) end(lock, owner string, token uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := plainKey{lock, owner}
	if h := p.last[key]; h != nil && (token == 0 || token == h.token) {
		h.ended.Store(true)
		delete(p.last, key)
	}
}
