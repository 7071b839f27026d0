package gossip

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/raftlock/raftlock/internal/undecided"
	"github.com/raftlock/raftlock/telemetry/key"
)

const (
	// dialTimeoutMax limits one connection attempt, including authentication. The addresses of one
	// name are joined one after the other, so one that does not answer would otherwise hold up the
	// rest.
	dialTimeoutMax = 2 * time.Second
	// acceptTimeout is how long an agent that has dialled may take to authenticate.
	acceptTimeout = 5 * time.Second
	// undecidedMax is the maximum number of connections that have not authenticated yet.
	undecidedMax = 128
	// bindTries is how many random ports are tried. The port must be free for both UDP and
	// TCP.
	bindTries = 10
)

// transport wraps memberlist's network transport with the Guard's authentication and encryption.
//
// Outgoing connections are closed when Run's context ends, so that a hung peer cannot delay
// shutdown.
//
// Danger: its methods must not call Serf or memberlist, which may hold a lock.
type transport struct {
	sockets *memberlist.NetTransport
	guard   Guard
	// isStranger reports whether an error means that the other side answered, but does not
	// belong to this cluster.
	isStranger func(error) bool
	// plaintext reports whether the packets for a node are not sealed.
	plaintext func(node string) bool
	log       *slog.Logger
	// running is Run's context. It is a field because memberlist's interface passes no context.
	running context.Context

	packets   chan *memberlist.Packet
	streams   chan net.Conn
	undecided *undecided.Conns
	// strangers maps a join address to the error that showed that it belongs to another cluster.
	// takeStranger removes the entry.
	strangers sync.Map

	shutdown sync.Once
	// The channel closing is closed when Shutdown begins, and the channel closed once the sockets
	// have shut down.
	closing, closed chan struct{}
	work            sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// listen opens the UDP and the TCP socket. Port 0 takes any free port. It also hooks logger, to
// detect blocked UDP from memberlist's log lines.
func listen(running context.Context, bind string, port int, p *Pool, logger *log.Logger) (*transport, error) {
	logger.SetOutput(udpFilter{p, logger.Writer()})
	tries := 1
	if port == 0 {
		tries = bindTries
	}
	var err error
	for range tries {
		var sockets *memberlist.NetTransport
		sockets, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{bind}, BindPort: port, Logger: logger})
		if err == nil {
			return newTransport(running, sockets, p), nil
		}
	}
	return nil, fmt.Errorf("%w on %s port %d (UDP and TCP): %v: the address must belong to this host and the port must be free: change --bind or --gossip-port", ErrListen, bind, port, err)
}

func newTransport(running context.Context, sockets *memberlist.NetTransport, p *Pool) *transport {
	t := &transport{
		sockets: sockets, guard: p.guard, isStranger: p.isStranger, plaintext: p.getsPlaintext, log: p.log, running: running,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), undecided: undecided.New(undecidedMax),
		closing: make(chan struct{}), closed: make(chan struct{}),
	}
	t.work.Go(t.receivePackets)
	t.work.Go(t.acceptStreams)
	return t
}

// port returns the port of both sockets.
func (t *transport) port() int { return t.sockets.GetAutoBindPort() }

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	return t.sockets.FinalAdvertiseAddr(ip, port)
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
	return t.sockets.WriteToAddress(b, a)
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *transport) receivePackets() {
	for {
		select {
		case p := <-t.sockets.PacketCh():
			content, err := t.guard.Unseal(p.Buf)
			if err != nil {
				t.log.Debug("a packet is refused", slog.String(key.Address, p.From.String()), slog.Any(key.Error, err))
				continue
			}
			p.Buf = content
			select {
			case t.packets <- p:
			case <-t.closing:
			}
		case <-t.closed:
			return
		}
	}
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.running, min(timeout, dialTimeoutMax))
	defer cancel()
	c, err := t.guard.Dial(ctx, a.Addr, func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	if err != nil {
		t.noteStranger(a, err)
		return nil, err
	}
	return &conn{Conn: c, transport: t, to: a, release: context.AfterFunc(t.running, func() { c.Close() })}, nil
}

// noteStranger stores err if it shows that a join target belongs to another cluster. Joins are the
// only dials without a node name.
func (t *transport) noteStranger(a memberlist.Address, err error) {
	if a.Name == "" && t.isStranger(err) {
		t.strangers.Store(a.Addr, err)
	}
}

// takeStranger returns and clears the error that noteStranger stored for the address, or nil.
func (t *transport) takeStranger(address string) error {
	err, _ := t.strangers.LoadAndDelete(address)
	found, _ := err.(error)
	return found
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

func (t *transport) acceptStreams() {
	for {
		select {
		case c := <-t.sockets.StreamCh():
			if t.undecided.Add(c) {
				t.work.Go(func() { t.accept(c) })
			}
		case <-t.closed:
			return
		}
	}
}

// accept passes a connection on to memberlist as soon as the other side has proved that it
// belongs to this cluster.
func (t *transport) accept(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(acceptTimeout))
	accepted, err := t.guard.Accept(c)
	t.undecided.Remove(c)
	if err != nil {
		t.log.Debug("a connection is refused", slog.String(key.Address, c.RemoteAddr().String()), slog.Any(key.Error, err))
		return
	}
	_ = accepted.SetDeadline(time.Time{})
	select {
	case t.streams <- accepted:
	case <-t.closing:
		_ = accepted.Close()
	}
}

// Shutdown implements memberlist.Transport. It may be called several times.
func (t *transport) Shutdown() (err error) {
	t.shutdown.Do(func() {
		close(t.closing)
		t.undecided.Close()
		// sockets.Shutdown blocks until pending packets and connections are read, so stop the
		// readers only afterwards.
		err = t.sockets.Shutdown()
		close(t.closed)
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

// Read also records an error that shows that the peer belongs to another cluster.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.transport.noteStranger(c.to, err)
	}
	return n, err
}

func (c *conn) Close() error {
	c.release()
	return c.Conn.Close()
}
