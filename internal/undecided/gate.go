package undecided

import (
	"context"
	"errors"
	"net"
	"time"
)

const (
	// slotsMax bounds the memory of handshakes, together with the limits in trust/unproved.go.
	slotsMax = 1024
	// turnsMax is how many handshakes may compute their first answer at a time. Without this limit, a crowd
	// would be ahead of Raft's heartbeats in the scheduler's queue.
	turnsMax = 4

	// A handshake is stalled if it has waited for its peer for stallPerSlot times the number of slots, or for
	// stallMax. So at any number of slots, 500 stalled connections a second make room for those behind them.
	stallPerSlot = 2 * time.Millisecond
	stallMax     = time.Second

	// evictAgainAfter is how long a port waits for the slot of a handshake that it has closed. Another port may get it.
	evictAgainAfter = 10 * time.Millisecond

	// turnWithin is how long after its arrival a handshake may get its turn. Diallers give up after 4 or 5 s,
	// so later work would be wasted.
	turnWithin = 3500 * time.Millisecond
	// turnWithinMin is how long it may wait in any case. This is what all get while more arrive than the CPU
	// can serve, and so the kernel's queue moves faster than diallers give up.
	turnWithinMin = 500 * time.Millisecond
	// emptyAfter is how long an accept must block to show that the kernel's queue was empty.
	emptyAfter = time.Millisecond

	// firstBytesMax has room for a ClientHello.
	firstBytesMax = 2 << 10
)

var errNoTurn = errors.New("too many handshakes are waiting for the CPU")

// Gate limits the descriptors, memory and CPU time of incoming handshakes, in such a way that those that it
// has begun also finish. Several ports may share one.
//
// A handshake needs a slot. While none is free, new connections wait in the kernel's accept queue, and only
// stalled ones are closed to make room. When its first bytes have arrived, a handshake waits for a turn, which
// lasts until it uses the network again. So a stalled one never holds a turn.
type Gate struct {
	slots, turns chan struct{} // semaphores
	evict        chan struct{} // stalled handshakes receive from it, the oldest first
	stalledAfter time.Duration
}

// NewGate makes a Gate that uses at most a quarter of the given number of descriptors. 0 means that they have
// no limit.
func NewGate(descriptors int) *Gate {
	slots := slotsMax
	if descriptors > 0 {
		slots = min(max(descriptors/4, 2), slotsMax) // each port holds one while it waits for a connection
	}
	return &Gate{
		slots: make(chan struct{}, slots), turns: make(chan struct{}, turnsMax), evict: make(chan struct{}),
		stalledAfter: min(time.Duration(slots)*stallPerSlot, stallMax),
	}
}

// Admit calls accept whenever a slot is free, and passes each connection to start, which must not block.
// It returns when accept fails or ctx ends. When ctx ends, the unfinished handshakes are closed.
func (g *Gate) Admit(ctx context.Context, accept func() (net.Conn, error), start func(*Handshake)) error {
	// No connection in the kernel's queue has arrived before emptyAt.
	emptyAt := time.Now()
	for g.takeSlot(ctx) {
		asked := time.Now()
		conn, err := accept()
		if err != nil {
			<-g.slots
			return err
		}
		if time.Since(asked) >= emptyAfter {
			emptyAt = time.Now()
		}
		h := &Handshake{Conn: conn, gate: g, arrived: emptyAt, fresh: true}
		h.detach = context.AfterFunc(ctx, h.abort)
		h.watch()
		start(h)
	}
	return ctx.Err()
}

// takeSlot waits for a slot, and closes a stalled handshake if that is necessary. It returns false if ctx ends.
func (g *Gate) takeSlot(ctx context.Context) bool {
	select {
	case g.slots <- struct{}{}:
		return true
	default:
	}
	var again <-chan time.Time
	for evict := g.evict; ; {
		select {
		case g.slots <- struct{}{}:
			return true
		case evict <- struct{}{}:
			evict, again = nil, time.After(evictAgainAfter)
		case <-again:
			evict = g.evict
		case <-ctx.Done():
			return false
		}
	}
}

// Handshake is a connection that holds a slot until Done is called. The peer must send first. Until Done,
// only one goroutine may use it.
type Handshake struct {
	net.Conn
	gate    *Gate
	arrived time.Time // at the earliest
	detach  func() bool
	unwatch func()

	fresh   bool // nothing has been read yet
	hasTurn bool
	unread  []byte
}

// watch lets the Gate evict the handshake once it is stalled, until unwatch is called.
func (h *Handshake) watch() {
	ended := make(chan struct{})
	stalled := time.AfterFunc(h.gate.stalledAfter, func() {
		select {
		case <-h.gate.evict:
			h.abort()
			<-ended
		case <-ended:
		}
	})
	h.unwatch = func() {
		if !stalled.Stop() {
			ended <- struct{}{}
		}
	}
}

// abort closes the connection with a reset, so that the kernel keeps nothing for a peer that does not answer.
func (h *Handshake) abort() {
	if tcp, ok := h.Conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = h.Conn.Close()
}

// Read implements net.Conn.
func (h *Handshake) Read(p []byte) (int, error) {
	if h.fresh {
		if err := h.begin(); err != nil {
			return 0, err
		}
	}
	if len(h.unread) == 0 {
		h.endTurn()
		return h.Conn.Read(p)
	}
	n := copy(p, h.unread)
	h.unread = h.unread[n:]
	if len(h.unread) == 0 {
		h.unread = nil // frees the buffer
	}
	return n, nil
}

// begin waits for the peer's first bytes, and then for a turn.
func (h *Handshake) begin() error {
	first := make([]byte, firstBytesMax)
	n, err := h.Conn.Read(first)
	if n == 0 {
		return err
	}
	h.unwatch() // the wait for a turn is not the peer's fault
	defer h.watch()
	select {
	case h.gate.turns <- struct{}{}:
		h.fresh, h.hasTurn, h.unread = false, true, first[:n]
		return nil
	case <-time.After(max(turnWithin-time.Since(h.arrived), turnWithinMin)):
		h.abort()
		return errNoTurn
	}
}

func (h *Handshake) endTurn() {
	if h.hasTurn {
		h.hasTurn = false
		<-h.gate.turns
	}
}

// Write implements net.Conn.
func (h *Handshake) Write(p []byte) (int, error) {
	h.endTurn()
	return h.Conn.Write(p)
}

// CloseWrite half-closes the connection, if it is of a kind that can do that.
func (h *Handshake) CloseWrite() error {
	if half, ok := h.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Done frees the slot, and leaves the connection as it is. It must be called exactly once.
func (h *Handshake) Done() {
	h.fresh = false
	h.endTurn()
	h.unwatch()
	h.detach()
	<-h.gate.slots
}
