package uds

import "sync"

// presence keeps the bound of each connection: a position at which its client had not yet closed it.
// All open connections share the last mark, so an idle one causes no work until its client hangs up.
// If the kernel reports an error, bounds stop advancing. They are then older, but still true.
//
// The zero value advances no bounds.
type presence struct {
	mu      sync.Mutex // guards the rest, and the field seen of each conn
	hangUps *hangUps   // nil before start and after stop
	watched map[int32]*conn
	marked  uint64 // the position of the last mark
}

// lastSeen is what presence knows of one connection.
type lastSeen struct {
	// bound is the connection's bound from before it was watched, or from when the watch ended.
	bound uint64
	// missed is the last mark before the watch began. The client may have hung up before that mark.
	missed uint64
}

func (p *presence) start() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = make(map[int32]*conn)
	p.hangUps, err = newHangUps()
	return err
}

func (p *presence) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.watched {
		p.freeze(c)
	}
	if p.hangUps != nil {
		p.hangUps.close()
		p.hangUps = nil
	}
}

// add lets later marks advance the bound of c.
func (p *presence) add(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hangUps != nil && p.hangUps.add(c.fd) == nil {
		p.watched[c.fd], c.seen.missed = c, p.marked
	}
}

// remove must be called before the descriptor of c is closed, because its number will be reused.
func (p *presence) remove(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watched[c.fd] == c {
		p.freeze(c)
	}
}

// mark advances the bound of each connection whose client is still there, to a position that was read
// before the call. It asks the kernel once for each new position, however many requests are answered at it.
func (p *presence) mark(position uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if position <= p.marked || len(p.watched) == 0 {
		return
	}
	gone, err := p.hangUps.among(p.watched)
	if err != nil {
		return
	}
	for _, c := range gone {
		p.freeze(c)
	}
	p.marked = position
}

// freeze ends the watch of c, which keeps its present bound. The caller holds mu.
func (p *presence) freeze(c *conn) {
	c.seen.bound = p.boundLocked(c)
	delete(p.watched, c.fd)
	p.hangUps.remove(c.fd)
}

func (p *presence) bound(c *conn) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.boundLocked(c)
}

func (p *presence) boundLocked(c *conn) uint64 {
	if p.watched[c.fd] == c && p.marked > c.seen.missed {
		return max(c.seen.bound, p.marked)
	}
	return c.seen.bound
}
