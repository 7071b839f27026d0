package sim

import (
	"fmt"
	"sync"
	"time"
)

// backlogMax is how many batches may be in flight or unread in one direction. With more,
// the stream breaks.
const backlogMax = 4096

// stream is a connection that carries messages in both directions. In each direction they
// arrive in order, or the stream breaks. World.mu guards it.
type stream struct {
	w    *World
	ends [2]*end // first the end that dialled, then the one that was dialled
	addr string  // the address that was dialled; empty for local streams
	// silent means that one side is gone without notifying the other.
	silent bool
	// hanging runs while a fault blocks the stream. When it fires, the stream breaks.
	hanging *time.Timer
	gone    bool
}

// end is one side of a stream, with the messages that it sends.
type end struct {
	s     *stream
	peer  *end
	party party
	inc   *incarnation // nil for an application's end
	// kind is the beginning of the Kind of the frames that this end sends.
	kind string
	// relayedTo is the other end at the same relay, to which pings and their answers go on; or nil.
	relayedTo *end

	// flying is what this end has sent and what has not arrived yet.
	flying  []item
	lastDue time.Duration
	stalled bool
	wakeAt  time.Duration // when pump is called next; 0 if no call is planned

	// unread is what has arrived at this end and was not read yet. arrived uses World.mu
	// as its lock.
	unread  []any
	arrived *sync.Cond
	err     error
}

// item is a batch in flight. If fin is true, it is the notice that the sender is gone.
type item struct {
	due     time.Duration
	payload any
	fin     bool
	// ping, if not nil, makes the item a ping, and pong its answer. The answer closes the channel.
	ping, pong chan struct{}
}

// newStream connects two ends. The caller holds mu, and must then call look once.
func (w *World) newStream(addr string, a, b *end) *stream {
	s := &stream{w: w, addr: addr, ends: [2]*end{a, b}}
	a.peer, b.peer = b, a
	for _, e := range s.ends {
		e.s = s
		e.arrived = sync.NewCond(&w.mu)
	}
	w.streams = append(w.streams, s)
	for _, e := range s.ends {
		switch {
		case w.closed:
			e.fail(ErrClosed)
		case e.inc != nil && e.inc.down:
			e.die(ErrDead, crashPlan{})
		}
	}
	return s
}

// send sends one batch. kinds has the kind of each message in it.
func (e *end) send(payload any, kinds ...string) error {
	w := e.s.w
	if err := e.broken(); err != nil {
		return err
	}
	lost := false
	var afters []func()
	for _, kind := range kinds {
		v := w.emit(e.party, e.peer.party, e.kind+"/"+kind)
		lost = lost || v.lost
		if v.after != nil {
			afters = append(afters, v.after)
		}
	}
	err := e.push(payload, lost)
	for _, after := range afters {
		after()
	}
	return err
}

func (e *end) broken() error {
	e.s.w.mu.Lock()
	defer e.s.w.mu.Unlock()
	return e.err
}

func (e *end) push(payload any, lost bool) error {
	w := e.s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.err != nil {
		return e.err
	}
	if lost {
		e.die(ErrBroken, crashPlan{keepSent: true})
		return ErrBroken
	}
	if len(e.flying)+len(e.peer.unread) >= backlogMax {
		e.s.breakBoth(ErrOverflow)
		return ErrOverflow
	}
	if e.enqueue(item{payload: payload}) && !e.stalled {
		e.stall()
	}
	e.pump()
	return nil
}

// enqueue sends an item, which arrives after all earlier ones. It reports whether the
// network has lost it.
func (e *end) enqueue(it item) (lost bool) {
	w := e.s.w
	delay, lost := w.Net.plan(e.party.host, e.peer.party.host)
	it.due = max(e.lastDue, w.Now()+delay)
	e.lastDue = it.due
	e.flying = append(e.flying, it)
	return lost
}

// stall stops a direction that has lost a message. Nothing arrives any more, and the
// stream breaks within BreakAfter.
func (e *end) stall() {
	e.stalled = true
	w := e.s.w
	r := w.Net.rng(e.party.host, e.peer.party.host)
	after := time.Duration(r.Float64() * float64(w.Net.BreakAfter))
	time.AfterFunc(after, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		e.s.breakBoth(ErrBroken)
	})
}

// recv waits for a batch. If the stream has broken, it first returns what had arrived
// before.
func (e *end) recv() (any, error) {
	w := e.s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(e.unread) == 0 && e.err == nil {
		e.arrived.Wait()
	}
	if len(e.unread) == 0 {
		return nil, e.err
	}
	payload := e.unread[0]
	e.unread[0] = nil
	e.unread = e.unread[1:]
	if e.s.addr == "" { // between an application and its agent
		w.checks.survey.stir()
	}
	return payload, nil
}

func (e *end) close() {
	e.s.w.mu.Lock()
	defer e.s.w.mu.Unlock()
	e.die(ErrClosed, crashPlan{keepSent: true})
}

// pump delivers all items that are due. Items that a fault holds back stay. When the
// fault ends, kick causes another call.
func (e *end) pump() {
	w := e.s.w
	for len(e.flying) > 0 {
		from, to := e.party.host, e.peer.party.host
		if e.stalled || from.gate != nil || to.gate != nil || w.Net.blocked(from, to, false) || w.Net.walled(e.s) {
			return
		}
		due := e.flying[0].due
		if from != to {
			due = max(due, to.holdUntil)
		}
		if due > w.Now() {
			e.wake(due)
			return
		}
		it := e.flying[0]
		e.flying[0] = item{}
		e.flying = e.flying[1:]
		e.peer.take(it)
	}
}

// wake makes sure that pump is called at the given time, or earlier.
func (e *end) wake(at time.Duration) {
	w := e.s.w
	if e.wakeAt > 0 && e.wakeAt <= at {
		return
	}
	e.wakeAt = at
	w.at(at, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if e.wakeAt == at { // otherwise a later call of wake has planned an earlier time
			e.wakeAt = 0
			e.pump()
		}
	})
}

func (e *end) take(it item) {
	switch {
	case it.fin:
		e.fail(ErrBroken)
	case e.relayedTo != nil && (it.ping != nil || it.pong != nil):
		e.relayedTo.enqueue(it)
		e.relayedTo.pump()
	case it.pong != nil:
		close(it.pong)
	case e.err == nil && it.ping != nil:
		e.enqueue(item{pong: it.ping})
		e.pump()
	case e.err == nil:
		e.unread = append(e.unread, it.payload)
		e.arrived.Signal()
	}
}

// fail breaks only this end. What has arrived there can still be read.
func (e *end) fail(err error) {
	if e.err != nil {
		return
	}
	e.err = err
	e.arrived.Broadcast()
	e.s.reap()
}

// die breaks the stream from this end, because its side crashed or closed it. Nothing can
// be read at this end any more. Of what it has sent, a part arrives (with plan.keepSent,
// everything), and then the notice that it is gone.
func (e *end) die(err error, plan crashPlan) {
	if e.err != nil {
		return
	}
	e.unread = nil
	if !plan.keepSent && len(e.flying) > 0 {
		e.flying = e.flying[:e.party.host.local.IntN(len(e.flying)+1)]
	}
	switch {
	case !plan.silent:
		e.enqueue(item{fin: true})
	case e.party.host == e.peer.party.host:
		e.peer.fail(err) // both ends were on the host that lost power
	default:
		e.s.silent = true
	}
	e.fail(err)
	e.s.look()
}

// breakEnds breaks the streams of an incarnation that has crashed.
func (i *incarnation) breakEnds(plan crashPlan) {
	for _, s := range append([]*stream(nil), i.host.w.streams...) {
		for _, e := range s.ends {
			if e.inc == i {
				e.die(ErrDead, plan)
			}
		}
	}
}

func (s *stream) breakBoth(err error) {
	for _, e := range s.ends {
		e.fail(err)
	}
}

// look must be called when faults have changed. It starts or stops the timer that breaks
// a hanging stream, and delivers what is no longer held back.
func (s *stream) look() {
	if s.gone {
		return
	}
	a, b := s.ends[0].party.host, s.ends[1].party.host
	hangs := s.silent || s.w.Net.blocked(a, b, false) || s.w.Net.blocked(b, a, false) || s.w.Net.walled(s)
	switch {
	case hangs && s.hanging == nil:
		s.hang()
	case !hangs && s.hanging != nil:
		s.hanging.Stop()
		s.hanging = nil
	}
	for _, e := range s.ends {
		e.pump()
	}
}

func (s *stream) hang() {
	w := s.w
	var timer *time.Timer
	timer = time.AfterFunc(w.Net.BreakAfter, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if s.hanging == timer { // otherwise the fault ended just before
			s.breakBoth(fmt.Errorf("hung for %v: %w", w.Net.BreakAfter, ErrBroken))
		}
	})
	s.hanging = timer
}

// reap removes a stream from the world's list if both ends are broken.
func (s *stream) reap() {
	if s.gone || s.ends[0].err == nil || s.ends[1].err == nil {
		return
	}
	s.gone = true
	if s.hanging != nil {
		s.hanging.Stop()
	}
	for _, e := range s.ends {
		e.flying = nil
	}
	for i, other := range s.w.streams {
		if other == s {
			s.w.streams = append(s.w.streams[:i:i], s.w.streams[i+1:]...)
			return
		}
	}
}
