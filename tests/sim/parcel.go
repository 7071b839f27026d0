package sim

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/agent/link"
)

// parcel is one datagram in flight. from and to can be the same host.
type parcel struct {
	w        *World
	from, to *Host
	// heartbeat is true if HeartbeatsOnly lets it pass.
	heartbeat bool
	// wait is how long the datagram waits before it leaves.
	wait time.Duration
	// deliver is called when the datagram arrives. No locks are held then. It must not
	// wait.
	deliver func()
	// call, if not nil, is the exchange to which the datagram belongs.
	call *call
}

// post sends a datagram. It may be lost, and then nobody is notified.
func (w *World) post(p *parcel) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.postLocked(p)
}

func (w *World) postLocked(p *parcel) {
	p.w = w
	delay, lost := w.Net.plan(p.from, p.to)
	if lost || w.closed || w.Net.blocked(p.from, p.to, p.heartbeat) {
		p.call.lose()
		return
	}
	w.at(w.Now()+p.wait+delay, p.arrive)
}

func (p *parcel) arrive() {
	w := p.w
	w.mu.Lock()
	switch {
	case w.closed:
		w.mu.Unlock()
		return
	case p.from.gate != nil || p.to.gate != nil:
		w.held = append(w.held, p)
		w.mu.Unlock()
		return
	case w.Net.blocked(p.from, p.to, p.heartbeat):
		p.call.lose()
		w.mu.Unlock()
		return
	case p.from != p.to && p.to.holdUntil > w.Now():
		w.at(w.Now()+w.heldFor(p.from, p.to), p.arrive)
		w.mu.Unlock()
		return
	}
	w.mu.Unlock()
	p.deliver()
}

// heldSpread is the time over which the datagrams that HoldTo has delayed arrive.
const heldSpread = 80 * time.Millisecond

// heldFor returns how much longer HoldTo delays a datagram. The caller holds mu.
func (w *World) heldFor(from, to *Host) time.Duration {
	r := w.Net.rng(from, to)
	return to.holdUntil - w.Now() + time.Duration(r.Int64N(int64(heldSpread)))
}

// call is one exchange: a question in one datagram, and its answer in another.
type call struct {
	// answer is the channel into which the server puts its answer.
	answer chan raft.RPCResponse
	// done gets what comes back to the caller: the answer, or an error.
	done chan raft.RPCResponse
	// here is the caller, there the server.
	here, there party
	// connectBy, unless it is zero, is when the call fails if one of its datagrams is lost.
	connectBy time.Time

	// server is the incarnation that serves the call. Until it has answered or crashed,
	// the call is in server.calls. World.mu guards this.
	server *incarnation
}

// exchange describes a call.
type exchange struct {
	from *incarnation
	addr string
	// kind is the frame kind of the question, reply that of the answer.
	kind, reply string
	// heartbeat is true if HeartbeatsOnly lets the question pass.
	heartbeat bool
	timeout   time.Duration
	// diskTimeout replaces timeout while the other host has the question, and is writing to its disk.
	diskTimeout time.Duration
	// If quit is closed, the caller stops waiting, with the error errQuit.
	quit    <-chan struct{}
	errQuit error
	// If ctx is not nil and ends, the caller stops waiting, with the context's error.
	ctx context.Context
	// serve handles the question on the other host, on a goroutine of its own. It puts
	// the answer into the channel, which has a capacity of 1. Or it returns false, which
	// refuses the question.
	serve func(server *incarnation, answer chan<- raft.RPCResponse) bool
	// quick, if not nil, is tried before serve. It must not wait. If it returns false, it
	// has done nothing, and serve is called.
	quick func(server *incarnation, answer chan<- raft.RPCResponse) bool
	// prompt means that the answer is in the channel when quick or serve returns.
	prompt bool
	// once means that SetRepeats does not repeat the question.
	once bool
	// connects means that the exchange opens a TCP connection. If a datagram is lost, it then fails
	// after link.ConnectTimeout, and only a slow server gets the whole timeout. A real login fails that soon only
	// if its connect is cut. One that is cut later can last for link.LoginTimeout, which is not simulated.
	connects bool
}

func (x *exchange) ended() <-chan struct{} {
	if x.ctx == nil {
		return nil
	}
	return x.ctx.Done()
}

// exchange sends a question and waits for the answer. It returns early, with an error, if
// the caller's incarnation crashes or the time is up.
func (w *World) exchange(x *exchange) (any, error) {
	to := w.Resolve(x.addr)
	here, there := party{name: x.from.host.Name, host: x.from.host}, party{name: x.addr}
	if to != nil {
		there = party{name: to.Name, host: to}
	}
	select {
	case <-x.quit:
		return nil, x.errQuit
	default:
	}
	v := w.emit(here, there, x.kind)
	c := &call{answer: make(chan raft.RPCResponse, 1), done: make(chan raft.RPCResponse, 2), here: here, there: there}
	if x.connects {
		c.connectBy = time.Now().Add(link.ConnectTimeout)
	}
	switch wall := w.Net.wallFor(x, to); {
	case v.lost:
		return nil, ErrBroken
	case to == nil || wall != nil && wall.Reject:
		time.AfterFunc(noRoute, func() { c.fail(ErrConnectionRefused) })
	case wall != nil: // dropped
		if x.kind == "link-up/hello" && !wall.OnlyLinks { // the program gives up a TCP connect sooner than a link
			x.timeout = link.ConnectTimeout
		}
	case w.Net.losesQuestion(x, to):
		defer w.Net.questionLost(x, to)
	default:
		w.post(&parcel{call: c, from: here.host, to: to, heartbeat: x.heartbeat, wait: w.Net.untilReplaced(x, to), deliver: func() { w.serve(x, c, to) }})
		if !x.once {
			w.repeat(x, to)
		}
	}
	if v.after != nil {
		v.after()
	}
	defer w.forget(c)
	return w.await(x, c)
}

// noRoute is how long it takes to learn that nobody has an address. It must not be zero:
// virtual time would stand still while a caller tries again and again without a pause.
const noRoute = time.Millisecond

func (w *World) await(x *exchange, c *call) (any, error) {
	began, deadline := time.Now(), time.After(x.timeout)
	answer := c.answer
	if x.prompt {
		answer = nil // World.serve sends it back
	}
	for {
		select {
		case r := <-answer:
			answer = nil
			if x.diskTimeout > 0 { // the write may have ended just before the deadline
				deadline = time.After(x.timeout)
			}
			w.reply(x, c, r)
		case r := <-c.done:
			return r.Response, r.Error
		case <-deadline:
			if time.Since(began) >= x.diskTimeout || !w.waitsForDisk(c) {
				return nil, ErrTimeout
			}
			deadline = time.After(x.timeout)
		case <-x.quit:
			return nil, x.errQuit
		case <-x.ended():
			return nil, x.ctx.Err()
		}
	}
}

// waitsForDisk reports whether the call's server has received it, and is writing to its disk.
func (w *World) waitsForDisk(c *call) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return c.server != nil && !c.server.down && len(c.server.volume.inFlight) > 0
}

// repeat makes the question arrive a second time, if the network draws that (see
// Net.SetRepeats).
func (w *World) repeat(x *exchange, to *Host) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from := x.from.host
	later, twice := w.Net.again(from, to)
	if !twice {
		return
	}
	copied := &parcel{w: w, from: from, to: to, heartbeat: x.heartbeat, deliver: func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if server := to.inc; !server.down && !w.closed {
			w.goLocked(func() { x.serve(server, make(chan raft.RPCResponse, 1)) })
		}
	}}
	w.at(w.Now()+later, copied.arrive)
}

// reply sends an answer back, unless the incarnation that gave it has crashed.
func (w *World) reply(x *exchange, c *call, r raft.RPCResponse) {
	if !w.answered(c) {
		return
	}
	v := w.emit(c.there, c.here, x.reply)
	if v.lost {
		c.fail(ErrBroken)
		return
	}
	w.post(&parcel{call: c, from: c.there.host, to: c.here.host, deliver: func() { c.finish(r) }})
	if v.after != nil {
		v.after()
	}
}

// serve gives the question to the incarnation that runs on the other host now.
func (w *World) serve(x *exchange, c *call, to *Host) {
	w.mu.Lock()
	server := to.inc
	up, silent := !server.down, to.silent
	if up {
		c.server = server
		server.calls[c] = struct{}{}
	}
	w.mu.Unlock()
	refuse := func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(server.calls, c)
		w.reset(to, c, ErrConnectionRefused)
	}
	switch {
	case !up && !silent:
		refuse()
	case !up:
		c.lose()
	case x.quick != nil && x.quick(server, c.answer):
		if x.prompt {
			w.reply(x, c, <-c.answer)
		}
	default:
		w.spawn(func() {
			switch {
			case !x.serve(server, c.answer):
				refuse()
			case x.prompt:
				w.reply(x, c, <-c.answer)
			}
		})
	}
}

// reset notifies the caller that there will be no answer. World.mu must be held.
func (w *World) reset(from *Host, c *call, err error) {
	w.postLocked(&parcel{call: c, from: from, to: c.here.host, deliver: func() { c.fail(err) }})
}

// lose notes that a datagram of the call will never arrive. c may be nil.
func (c *call) lose() {
	if c != nil && !c.connectBy.IsZero() {
		time.AfterFunc(time.Until(c.connectBy), func() { c.fail(ErrTimeout) })
	}
}

func (c *call) fail(err error) { c.finish(raft.RPCResponse{Error: err}) }

// finish ends the exchange, unless it has ended already.
func (c *call) finish(r raft.RPCResponse) {
	select {
	case c.done <- r:
	default:
	}
}

// answered removes the call from its server's list. It reports whether the server is
// alive. If it is not, its answer must not be sent.
func (w *World) answered(c *call) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.server == nil || c.server.down {
		return false
	}
	delete(c.server.calls, c)
	return true
}

func (w *World) forget(c *call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.server != nil {
		delete(c.server.calls, c)
	}
}

// resetCalls notifies all callers that wait for answers of a crashed incarnation. The
// notices are datagrams: they take some time, and a cut stops them. The caller holds mu.
func (i *incarnation) resetCalls(plan crashPlan) {
	if !plan.silent {
		for c := range i.calls {
			i.host.w.reset(i.host, c, ErrBroken)
		}
	}
	clear(i.calls)
}
