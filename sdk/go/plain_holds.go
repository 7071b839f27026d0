package raftlock

import (
	"cmp"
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

type tokenKey struct {
	lock  string
	token uint64
}

// plainHolds has the last grant of each lock and owner that a client has taken or renewed.
type plainHolds struct {
	mu      sync.Mutex
	last    map[plainKey]*plainHold
	owners  map[tokenKey]string // of the grants in last, except shared ones, whose token is not their own
	sweepAt int                 // expired grants are removed when last reaches this size
}

func (p *plainHolds) find(lock, owner string) *plainHold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[plainKey{lock, owner}]
}

// ownerOf returns the owner of the exclusive hold or permit with this token, or "" if it is not known.
func (p *plainHolds) ownerOf(lock string, token uint64) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.owners[tokenKey{lock, token}]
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
		for key, h := range p.last {
			if h.deadline <= now {
				p.forget(key, h)
			}
		}
		p.sweepAt = 2 * len(p.last)
	}
	if p.last == nil {
		p.last, p.owners = map[plainKey]*plainHold{}, map[tokenKey]string{}
	}
	if former := p.last[key]; former != nil {
		former.ended.Store(true) // a new grant replaces the owner's earlier one
		p.forget(key, former)
	}
	if !l.Shared {
		p.owners[tokenKey{l.Name, l.Token}] = l.Owner
	}
	p.last[key] = &plainHold{token: l.Token, deadline: l.Deadline}
	return p.last[key]
}

// end invalidates the grant with this token. Token 0 means the owner's grant, and an empty owner
// that of the token.
func (p *plainHolds) end(lock, owner string, token uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := plainKey{lock, cmp.Or(owner, p.owners[tokenKey{lock, token}])}
	if h := p.last[key]; h != nil && (token == 0 || token == h.token) {
		h.ended.Store(true)
		p.forget(key, h)
	}
}

// forget removes a grant. The mutex must be held.
func (p *plainHolds) forget(key plainKey, h *plainHold) {
	delete(p.last, key)
	delete(p.owners, tokenKey{key.lock, h.token})
}
