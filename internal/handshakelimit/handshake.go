package handshakelimit

import (
	"context"
	"errors"
	"net"
	"time"
)

// firstBytesMax has room for a ClientHello.
const firstBytesMax = 2 << 10

var errNoTurn = errors.New("too many handshakes are waiting for the CPU")

// Handshake is a connection that holds a slot until Done is called. The peer must send first. Until Done,
// only one goroutine may use it.
type Handshake struct {
	net.Conn
	gate    *Gate
	ctx     context.Context // of Admit
	arrived time.Time       // at the earliest
	detach  func() bool
	unwatch func()

	fresh   bool // nothing has been read yet
	silent  bool // nothing has been written yet, or the peer is refused
	hurried bool // it came during a flood
	done    bool
	hasTurn bool
	unread  []byte
}

// watch lets the Gate evict the handshake after the given time, until unwatch is called.
func (h *Handshake) watch(after time.Duration) (unwatch func()) {
	ended := make(chan struct{})
	stalled := time.AfterFunc(after, func() {
		select {
		case <-h.gate.evict:
			h.abort()
			h.gate.warnOfEviction(h.Conn)
			<-ended
		case <-ended:
		}
	})
	return func() {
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
		return h.readFromPeer(p)
	}
	n := copy(p, h.unread)
	h.unread = h.unread[n:]
	if len(h.unread) == 0 {
		h.unread = nil // frees the buffer
	}
	return n, nil
}

// readFromPeer reads from the network. The short time of a flood runs only in here, so that a busy agent does not
// take bytes that it has not read yet for silence.
func (h *Handshake) readFromPeer(p []byte) (int, error) {
	if !h.silent {
		return h.Conn.Read(p)
	}
	short := h.gate.stalledAfter / floodSpeedUp
	if h.hurried {
		unwatch := h.watch(short)
		defer unwatch()
		return h.Conn.Read(p)
	}
	began := time.Now()
	n, err := h.Conn.Read(p)
	if err != nil && time.Since(began) > short && h.gate.full() { // a health check hangs up sooner
		h.gate.flood.confirm()
	}
	return n, err
}

// begin waits for the peer's first bytes, and then for a turn.
func (h *Handshake) begin() error {
	first := make([]byte, firstBytesMax)
	n, err := h.readFromPeer(first)
	if n == 0 {
		return err
	}
	h.unwatch() // the wait for a turn is not the peer's fault
	err = h.takeTurn()
	h.unwatch = h.watch(h.gate.stalledAfter)
	if err != nil {
		h.abort()
		return err
	}
	h.fresh, h.unread = false, first[:n]
	return nil
}

func (h *Handshake) takeTurn() error {
	if h.gate.pace != nil {
		return h.gate.pace.Wait(h.ctx)
	}
	select {
	case h.gate.turns <- struct{}{}:
		h.hasTurn = true
		return nil
	case <-time.After(max(turnWithin-time.Since(h.arrived), turnWithinMin)):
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
	if !h.done {
		h.silent = false
		h.endTurn()
	}
	return h.Conn.Write(p)
}

// CloseWrite half-closes the connection, if it is of a kind that can do that. Before Done, that is a refusal.
func (h *Handshake) CloseWrite() error {
	if !h.done {
		h.silent = true
	}
	if half, ok := h.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Done frees the slot, and leaves the connection as it is. It must be called exactly once.
func (h *Handshake) Done() {
	h.fresh, h.silent, h.done = false, false, true
	h.endTurn()
	h.unwatch()
	h.detach()
	<-h.gate.slots
}
