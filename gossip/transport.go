package gossip

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// connectTimeout limits a TCP connect. The authentication takes a second round trip, and gets as much
	// again. The addresses of one name are joined one after the other, so one that does not answer would
	// otherwise hold up the rest.
	connectTimeout = 2 * time.Second
	// acceptTimeout is how long an agent that has dialled may take to authenticate.
	acceptTimeout = 5 * time.Second
)

// transport is memberlist's network: the sockets, with the Guard's authentication and encryption.
//
// Outgoing connections are closed when Run's context ends, so that a hung peer cannot delay
// shutdown.
//
// Danger: its methods must not call Serf or memberlist, which may hold a lock.
type transport struct {
	sockets sockets
	guard   Guard
	// isForeign reports whether an error means that the other side answered, but does not
	// belong to this cluster.
	isForeign func(error) bool
	// plaintext reports whether the packets for a node are not sealed.
	plaintext func(node string) bool
	log       *slog.Logger
	// running is Run's context. It is a field because memberlist's interface passes no context.
	running context.Context

	packets chan *memberlist.Packet
	streams chan net.Conn
	gate    *handshakelimit.Gate
	// joinErrors maps a join address to the error of its dial, or to one that shows another cluster.
	// takeJoinError removes the entry.
	joinErrors sync.Map

	shutdown sync.Once
	closing  chan struct{} // closed when Shutdown begins
	work     sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func newTransport(running context.Context, sockets sockets, p *Pool) *transport {
	return &transport{
		sockets: sockets, guard: p.guard, isForeign: p.isForeign, plaintext: p.getsPlaintext, log: p.log, running: running,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), gate: cmp.Or(p.cfg.Gate, handshakelimit.NewGate(0, nil)),
		closing: make(chan struct{}),
	}
}

// start reads from the sockets until Shutdown.
func (t *transport) start() {
	t.work.Go(func() { t.sockets.readPackets(t.log, t.receive) })
	admitting, stop := context.WithCancel(context.Background())
	t.work.Go(func() {
		<-t.closing
		stop()
	})
	t.work.Go(func() {
		next := func() (net.Conn, error) { return t.sockets.acceptStream(t.log) }
		_ = t.gate.Admit(admitting, next, func(h *handshakelimit.Handshake) { // it fails only at Shutdown
			t.work.Go(func() { t.accept(h, h.Done) })
		})
	})
}

// FinalAdvertiseAddr implements memberlist.Transport. The address is always configured.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	address, err := netip.ParseAddr(ip)
	return address.AsSlice(), port, err
}

// WriteTo implements memberlist.Transport.
func (t *transport) WriteTo(b []byte, address string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: address})
}

// WriteToAddress implements memberlist.NodeAwareTransport. memberlist always sets a.Name, from its
// member list or from the ping that it answers.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if !t.plaintext(a.Name) {
		b = t.guard.Seal(b)
	}
	return time.Now(), t.sockets.send(b, a.Addr)
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// receive passes a packet on to memberlist, unless the Guard refuses it or no agent sends its like.
func (t *transport) receive(p *memberlist.Packet) {
	content, err := t.guard.Unseal(p.Buf)
	if err == nil && !isAgentsPacket(content) {
		err = errors.New("it has a message that no agent sends")
	}
	if err != nil {
		t.log.Debug("a packet is refused", slog.String(key.Address, p.From.String()), slog.Any(key.Error, err))
		return
	}
	p.Buf = content
	select {
	case t.packets <- p:
	case <-t.closing:
	}
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.running, min(timeout, 2*connectTimeout))
	defer cancel()
	c, err := t.guard.Dial(ctx, a.Addr, func(ctx context.Context, address string) (net.Conn, error) {
		return mtu.Dial(ctx, net.Dialer{Timeout: connectTimeout}, address)
	})
	if err != nil {
		t.noteJoinError(a, err)
		return nil, err
	}
	return &conn{Conn: &screenedConn{Conn: c}, transport: t, to: a, release: context.AfterFunc(t.running, func() { c.Close() })}, nil
}

// noteJoinError stores err if it is that of a join. Joins are the only dials without a node name.
func (t *transport) noteJoinError(a memberlist.Address, err error) {
	if a.Name == "" {
		t.joinErrors.Store(a.Addr, err)
	}
}

// takeJoinError returns and clears the error that noteJoinError stored for the address, or nil.
func (t *transport) takeJoinError(address string) error {
	err, _ := t.joinErrors.LoadAndDelete(address)
	found, _ := err.(error)
	return found
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// accept passes a connection on to memberlist as soon as the other side has proved that it
// belongs to this cluster. It calls decided when the handshake has ended.
func (t *transport) accept(c net.Conn, decided func()) {
	_ = c.SetDeadline(time.Now().Add(acceptTimeout))
	accepted, err := t.guard.Accept(c)
	decided()
	if err != nil {
		t.log.Debug("a connection is refused", slog.String(key.Address, c.RemoteAddr().String()), slog.Any(key.Error, err))
		return
	}
	_ = accepted.SetDeadline(time.Time{})
	select {
	case t.streams <- &screenedConn{Conn: accepted}:
	case <-t.closing:
		_ = accepted.Close()
	}
}

// Shutdown implements memberlist.Transport. It may be called several times.
func (t *transport) Shutdown() (err error) {
	t.shutdown.Do(func() {
		close(t.closing)
		err = t.sockets.close()
		t.work.Wait()
	})
	return err
}

// conn is an outgoing connection. It is closed when Run's context ends.
type conn struct {
	net.Conn
	transport *transport
	to        memberlist.Address
	release   func() bool
}

// Read also records an error that shows that the peer belongs to another cluster, or is no agent.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && (c.transport.isForeign(err) || errors.Is(err, errNotGossip)) {
		c.transport.noteJoinError(c.to, err)
	}
	return n, err
}

func (c *conn) Close() error {
	c.release()
	return c.Conn.Close()
}
