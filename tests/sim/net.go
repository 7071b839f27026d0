package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Net is the network between the hosts, and its faults. All methods are safe for concurrent
// use. They take effect at once, also on messages in flight.
//
// While a cut lasts, datagrams (raft RPCs, questions, hellos) that are sent or would
// arrive are lost. Streams (links) keep their messages: if the cut ends within
// BreakAfter, everything arrives in order. Otherwise both ends of the stream break after
// that time.
//
// Messages from a host to itself are never cut or lost.
type Net struct {
	// BreakAfter is how long a stream hangs during a cut before it breaks. RPCTimeout is
	// how long a raft RPC waits for its answer; a snapshot waits ten times as long.
	// DialTimeout is how long a new link waits for its welcome, unless the caller's
	// context ends sooner. Set these before there is any traffic.
	BreakAfter, RPCTimeout, DialTimeout time.Duration

	w *World

	// Guarded by World.mu.
	rngs               map[[2]int]*rand.Rand // see rng
	cuts               []*cut
	walls              []*wall
	forgotten          map[pool]time.Duration // when Raft replaces each; 0 until it is used
	forgottenAt        time.Duration          // the time of the last Forget
	minDelay, maxDelay time.Duration
	region             []*Host // see SetRegion
	loss               float64
	straggling         float64
	straggle           time.Duration
	repeating          float64
	repeat             time.Duration
}

// The minimum and maximum delay of a message, unless SetDelay has changed them.
const (
	DelayLeast = 200 * time.Microsecond
	DelayMost  = 3 * time.Millisecond
)

func newNet(w *World) *Net {
	return &Net{
		BreakAfter: 10 * time.Second, RPCTimeout: 700 * time.Millisecond, DialTimeout: 5 * time.Second,
		w: w, minDelay: DelayLeast, maxDelay: DelayMost, forgotten: make(map[pool]time.Duration),
		rngs: make(map[[2]int]*rand.Rand),
	}
}

// rng returns the random generator for the messages from one host to another. The caller holds mu.
func (n *Net) rng(from, to *Host) *rand.Rand {
	path := [2]int{from.index, to.index}
	if n.rngs[path] == nil {
		n.rngs[path] = n.w.Rand(fmt.Sprintf("net/%d/%d", from.index, to.index))
	}
	return n.rngs[path]
}

// plan draws a message's delay, and whether it is lost. It draws the same number of
// random values for each message, whatever the settings are, so that a change of the
// settings does not change later draws. The caller holds mu.
func (n *Net) plan(from, to *Host) (delay time.Duration, lost bool) {
	r := n.rng(from, to)
	fraction, late, chance, howLate := r.Float64(), r.Float64(), r.Float64(), r.Float64()
	if from == to {
		return to.cpuDelay + 20*time.Microsecond + time.Duration(fraction*float64(100*time.Microsecond)), false
	}
	least, most := n.minDelay, n.maxDelay
	if slices.Contains(n.region, from) && slices.Contains(n.region, to) {
		least, most = DelayLeast, DelayMost
	}
	delay = to.cpuDelay + least + time.Duration(fraction*float64(most-least))
	if late < n.straggling {
		delay += time.Duration(howLate * float64(n.straggle))
	}
	return delay, chance < n.loss
}

// again draws whether a datagram arrives a second time, and how much later. The caller
// holds mu.
func (n *Net) again(from, to *Host) (later time.Duration, twice bool) {
	r := n.rng(from, to)
	chance, howLate := r.Float64(), r.Float64()
	return time.Duration(howLate * float64(n.repeat)), from != to && chance < n.repeating
}

// cut is a fault that stops the messages for which stops returns true.
type cut struct {
	stops func(from, to *Host, heartbeat bool) bool
}

// blocked reports whether messages from one host cannot reach the other. The
// caller holds mu.
func (n *Net) blocked(from, to *Host, heartbeat bool) bool {
	return from != to && slices.ContainsFunc(n.cuts, func(c *cut) bool { return c.stops(from, to, heartbeat) })
}

// Reaches reports whether a host is up, and answers another one's heartbeats.
func (n *Net) Reaches(from, to *Host) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return !to.inc.down && to.gate == nil && !n.blocked(from, to, true) && !n.blocked(to, from, true)
}

// change changes the faults and writes a note into the history. Then messages that a
// fault has held back are checked again.
func (n *Net) change(note string, f func()) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.w.logLocked("net: " + note)
	f()
	n.w.kick()
}

// sever makes a cut. undo ends this cut, and no other.
func (n *Net) sever(name string, stops func(from, to *Host, heartbeat bool) bool) (undo func()) {
	c := &cut{stops}
	n.change(name, func() { n.cuts = append(n.cuts, c) })
	return func() {
		n.change("undo: "+name, func() { n.cuts = slices.DeleteFunc(n.cuts, func(x *cut) bool { return x == c }) })
	}
}

// Sever stops all messages between two hosts for which cut returns true. cut must be
// quick, and must always return the same for the same hosts.
func (n *Net) Sever(name string, cut func(from, to *Host) bool) (undo func()) {
	return n.sever(name, func(from, to *Host, _ bool) bool { return cut(from, to) })
}

// Partition splits the hosts into groups. Hosts in different groups cannot reach each
// other. Hosts that are in none of the given groups form one more group.
func (n *Net) Partition(groups ...[]*Host) (undo func()) {
	group := make(map[*Host]int)
	for i, hosts := range groups {
		for _, h := range hosts {
			group[h] = i + 1
		}
	}
	return n.Sever(fmt.Sprint("partition ", groups), func(from, to *Host) bool { return group[from] != group[to] })
}

// Isolate cuts a host off from all others, both ways.
func (n *Net) Isolate(h *Host) (undo func()) {
	return n.Sever("isolate "+h.Name, func(from, to *Host) bool { return from == h || to == h })
}

// Cut cuts one direction: nothing that a sends reaches b.
func (n *Net) Cut(a, b *Host) (undo func()) {
	return n.Sever(fmt.Sprintf("cut %s->%s", a, b), func(from, to *Host) bool { return from == a && to == b })
}

// Mute stops everything that the host sends to others. It still receives.
func (n *Net) Mute(h *Host) (undo func()) {
	return n.Sever("mute "+h.Name, func(from, _ *Host) bool { return from == h })
}

// Deafen stops everything that others send to the host. It can still send.
func (n *Net) Deafen(h *Host) (undo func()) {
	return n.Sever("deafen "+h.Name, func(_, to *Host) bool { return to == h })
}

// HeartbeatsOnly stops everything that others send to the host, except raft's empty
// heartbeats. The host can still send.
func (n *Net) HeartbeatsOnly(h *Host) (undo func()) {
	return n.sever("heartbeats only to "+h.Name, func(_, to *Host, heartbeat bool) bool { return to == h && !heartbeat })
}

// HoldTo delays everything that others send to the host until the given true time, and
// datagrams a little longer. Datagrams that it has delayed arrive no sooner after a Heal.
func (n *Net) HoldTo(h *Host, until time.Duration) {
	n.change(fmt.Sprintf("hold to %s until %v", h, until), func() { h.holdUntil = until })
}

// Heal ends all cuts and firewalls, and the effect of HoldTo. Delays, losses and pauses of hosts stay.
func (n *Net) Heal() {
	n.change("heal", func() {
		n.cuts, n.walls = nil, nil
		for _, h := range n.w.hosts {
			h.holdUntil = 0
		}
	})
}

// SetLoss makes the network lose each message with probability p. A stream that has lost
// a message hangs, and breaks within BreakAfter.
func (n *Net) SetLoss(p float64) {
	n.change(fmt.Sprintf("loss %v", p), func() { n.loss = p })
}

// SetDelay sets the minimum and maximum delay of a message in one direction.
func (n *Net) SetDelay(least, most time.Duration) {
	n.change(fmt.Sprintf("delay %v to %v", least, most), func() { n.minDelay, n.maxDelay = least, most })
}

// SetRegion gives messages between these hosts the delay of a LAN, whatever SetDelay says.
func (n *Net) SetRegion(hosts ...*Host) {
	n.change(fmt.Sprint("one region: ", hosts), func() { n.region = hosts })
}

// SetStragglers delays each message, with probability p, by up to most longer than usual.
// Other datagrams can overtake a delayed one. On a stream, later messages wait behind it.
func (n *Net) SetStragglers(p float64, most time.Duration) {
	n.change(fmt.Sprintf("stragglers %v, %v", p, most), func() { n.straggling, n.straggle = p, most })
}

// SetRepeats makes each raft RPC and each question arrive a second time with probability
// p, up to most later. On a real network this happens when a request is sent again on a
// new connection, and the copy on the old one still arrives. The answer to the second
// copy is dropped.
func (n *Net) SetRepeats(p float64, most time.Duration) {
	n.change(fmt.Sprintf("repeats %v, %v", p, most), func() { n.repeating, n.repeat = p, most })
}

// addressLocked gives a host a new address.
func (w *World) addressLocked(h *Host) {
	w.addresses++
	h.addr = fmt.Sprintf("%s:%d", h.Name, 7000+w.addresses)
	w.routes[h.addr] = h
}

// Resolve returns the host that has the address addr now, or nil.
func (w *World) Resolve(addr string) *Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.routes[addr]
}

// MoveAddr gives the address addr to the host to. That host can still be reached at its
// former address too. The host that had addr before gets a new address, but its running
// incarnation does not know that. Connections that were made to addr break.
func (w *World) MoveAddr(addr string, to *Host) {
	w.mu.Lock()
	defer w.mu.Unlock()
	former := w.routes[addr]
	w.logLocked(fmt.Sprintf("net: address %s moves to %s", addr, to))
	w.routes[addr] = to
	to.addr = addr
	if former != nil && former != to && former.addr == addr {
		w.addressLocked(former)
	}
	w.breakThrough(addr)
}

// NewAddr gives a host a new address, and returns it. Nobody answers at its former
// addresses any more, and connections that were made to them break.
func (w *World) NewAddr(h *Host) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for addr, owner := range w.routes {
		if owner == h {
			delete(w.routes, addr)
			w.breakThrough(addr)
		}
	}
	w.addressLocked(h)
	w.logLocked(fmt.Sprintf("net: %s has the new address %s", h, h.addr))
	return h.addr
}

// breakThrough breaks the streams that were made to addr. The caller holds mu.
func (w *World) breakThrough(addr string) {
	for _, s := range append([]*stream(nil), w.streams...) {
		if s.addr == addr {
			s.breakBoth(ErrBroken)
		}
	}
}

// kick checks again all messages that a fault has held back, and delivers those that are
// free now. The caller holds mu.
func (w *World) kick() {
	held := w.held
	w.held = nil
	for _, p := range held {
		w.at(w.Now(), p.arrive)
	}
	for _, s := range append([]*stream(nil), w.streams...) {
		s.look()
	}
}
