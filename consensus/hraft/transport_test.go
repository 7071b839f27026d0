package hraft

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// pipes is a network of net.Pipe connections. With it the library's own transport runs in
// a bubble.
type pipes struct {
	mu        sync.Mutex
	listeners map[raft.ServerAddress]*pipeListener
}

func (p *pipes) listen(addr raft.ServerAddress) *pipeListener {
	l := &pipeListener{pipes: p, addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listeners == nil {
		p.listeners = make(map[raft.ServerAddress]*pipeListener)
	}
	p.listeners[addr] = l
	return l
}

// pipeListener is one end of the network, for a raft.StreamLayer.
type pipeListener struct {
	*pipes
	addr   raft.ServerAddress
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}

	mu   sync.Mutex
	open []net.Conn
}

func (l *pipeListener) Network() string { return "pipe" }
func (l *pipeListener) String() string  { return string(l.addr) }
func (l *pipeListener) Addr() net.Addr  { return l }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close also closes all connections, because the library leaves idle ones open until the
// reader at the other end closes them.
func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.open {
		_ = c.Close()
	}
	return nil
}

func (l *pipeListener) Dial(_ raft.ServerID, to string, timeout time.Duration) (net.Conn, error) {
	l.pipes.mu.Lock()
	peer := l.listeners[raft.ServerAddress(to)]
	l.pipes.mu.Unlock()
	if peer == nil {
		return nil, rafttest.ErrLost
	}
	here, there := net.Pipe()
	select {
	case peer.conns <- there:
		l.keep(here)
		peer.keep(there)
		return here, nil
	case <-peer.closed:
		return nil, rafttest.ErrLost
	case <-time.After(timeout):
		return nil, rafttest.ErrLost
	}
}

func (l *pipeListener) keep(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = append(l.open, c)
}

// gated is the library's transport, but a test decides which messages it sends.
type gated struct {
	*Transport
	gate *gate
}

type gate struct {
	mu    sync.Mutex
	allow func(from, to raft.ServerAddress, request any) bool
}

func (g *gate) set(allow func(from, to raft.ServerAddress, request any) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.allow = allow
}

func (t gated) refuses(to raft.ServerAddress, q any) error {
	t.gate.mu.Lock()
	allow := t.gate.allow
	t.gate.mu.Unlock()
	if allow != nil && !allow(t.LocalAddr(), to, q) {
		return rafttest.ErrLost
	}
	return nil
}

func (t gated) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if err := t.refuses(to, q); err != nil {
		return err
	}
	return t.Transport.AppendEntries(id, to, q, a)
}

func (t gated) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if err := t.refuses(to, q); err != nil {
		return err
	}
	return t.Transport.RequestVote(id, to, q, a)
}

func (t gated) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	if err := t.refuses(to, q); err != nil {
		return err
	}
	return t.Transport.RequestPreVote(id, to, q, a)
}

// TestHeartbeatsTakeTheSlowPath shows hashicorp/raft#695 on the library's own transport.
// A leader was cut off. It has a long lease, so it still believes that it leads, as if
// its process had been paused before it could check. While its main loop waits, one
// heartbeat of its successor arrives, and then a client's entry. The library alone stores
// the client's entry under the successor's term, and the state machines differ for ever.
// If the "library alone" half fails, the library has been fixed, and the repair can be
// removed.
func TestHeartbeatsTakeTheSlowPath(t *testing.T) {
	tests := []struct {
		name     string
		wrap     func(raft.Transport) raft.Transport
		diverges bool
	}{
		{"library alone", func(t raft.Transport) raft.Transport { return t }, true},
		{"ours", func(t raft.Transport) raft.Transport { return repaired(t) }, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { successorsHeartbeat(t, tt.wrap, tt.diverges) })
		})
	}
}

func successorsHeartbeat(t *testing.T, wrap func(raft.Transport) raft.Transport, diverges bool) {
	gate := &gate{}
	c := newBare(t, func(l *pipeListener) raft.Transport {
		return wrap(gated{NewTransport(libraryOnly(l), nil, testLog()), gate})
	}, func(i int, cfg *raft.Config) {
		if i == 0 {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = 10*time.Second, 10*time.Second, 10*time.Second
		}
	})
	defer func() {
		gate.set(func(_, _ raft.ServerAddress, _ any) bool { return false })
		c.close()
	}()
	nodes, lists := c.nodes, c.lists
	// Make node 0 the leader, because it has the long lease.
	if first := c.lead(-1); first != 0 {
		if err := nodes[first].LeadershipTransferToServer("0", "0").Error(); err != nil {
			t.Fatal(err)
		}
		c.lead(first)
	}
	c.apply(0, "first")
	time.Sleep(time.Second)

	gate.set(func(from, to raft.ServerAddress, _ any) bool { return from != "0" && to != "0" })
	next := c.lead(0)
	for _, s := range []string{"a", "b", "c"} {
		c.apply(next, s)
	}
	if nodes[0].State() != raft.Leader {
		t.Fatal("the old leader knows already: nothing is shown")
	}
	// Of all messages that are sent to node 0, only heartbeats arrive. All that it sends
	// is lost.
	gate.set(func(from, to raft.ServerAddress, q any) bool {
		return from != "0" && (to != "0" || rafttest.IsHeartbeat(q))
	})
	until(t, "it hears its successor", func() bool { return nodes[0].CurrentTerm() == nodes[next].CurrentTerm() })
	for _, s := range []string{"x", "y", "z"} {
		go func() { _ = nodes[0].Apply([]byte(s), time.Second).Error() }()
	}
	time.Sleep(100 * time.Millisecond)
	gate.set(nil)
	time.Sleep(10 * time.Second)
	c.apply(c.lead(-1), "last")
	time.Sleep(time.Second)
	if got := !slices.Equal(lists[0].get(), lists[next].get()); got != diverges {
		t.Errorf("replicas differ: %v, want %v\n%v\n%v", got, diverges, lists[0].get(), lists[next].get())
	}
}

// TestNoHandlerNoPipeline checks the wrapped transport itself, over TCP. A heartbeat must
// reach raft's main loop like any other message, even though raft sets a handler for
// heartbeats.
func TestNoHandlerNoPipeline(t *testing.T) {
	open := func(address func(raft.ServerID) (string, bool)) *Transport {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		tr := NewTransport(libraryOnly(tcpLayer{l}), address, testLog())
		t.Cleanup(func() { _ = tr.Close() })
		return tr
	}
	to := open(nil)
	from := open(func(id raft.ServerID) (string, bool) { return string(to.LocalAddr()), id == "moved" })

	ours := repaired(to)
	ours.SetHeartbeatHandler(func(raft.RPC) { t.Error("a heartbeat took the fast path") })
	for _, id := range []raft.ServerID{"moved", "there"} {
		answered := make(chan error, 1)
		addr := to.LocalAddr()
		if id == "moved" {
			addr = "127.0.0.1:1" // no server listens here
		}
		go func() {
			var a raft.AppendEntriesResponse
			answered <- from.AppendEntries(id, addr, &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{Addr: []byte("x")}, Term: 7,
			}, &a)
		}()
		select {
		case rpc := <-ours.Consumer():
			if !rafttest.IsHeartbeat(rpc.Command) {
				t.Errorf("got %T", rpc.Command)
			}
			rpc.Respond(&raft.AppendEntriesResponse{}, nil)
		case err := <-answered:
			t.Fatalf("%s: not delivered: %v", id, err)
		}
		if err := <-answered; err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
	for name, tr := range map[string]raft.Transport{"wrapped": ours, "bare": from} {
		if _, err := tr.AppendEntriesPipeline("there", to.LocalAddr()); err != raft.ErrPipelineReplicationNotSupported {
			t.Errorf("%s transport pipelines: %v", name, err)
		}
	}
	if _, ok := ours.(raft.WithPreVote); !ok {
		t.Error("pre-vote is lost")
	}
	if _, ok := ours.(raft.WithClose); !ok {
		t.Error("raft cannot close the transport")
	}
}

// If the newer address of a server is wrong, the server must still be reached: the
// address in Raft's configuration is tried in turn.
func TestWrongHintKeepsNobodyAway(t *testing.T) {
	asked := make(map[raft.ServerAddress]int)
	hint := "nowhere"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tr := NewTransport(libraryOnly(tcpLayer{l}), func(raft.ServerID) (string, bool) { return hint, true }, testLog())
	t.Cleanup(func() { _ = tr.Close() })
	call := func(right string) {
		_ = tr.reach("1", "here", func(to raft.ServerAddress) error {
			asked[to]++
			if string(to) != "1@"+right {
				return rafttest.ErrLost
			}
			return nil
		})
	}
	for range 10 {
		call("here")
	}
	if asked["1@nowhere"] != 1 || asked["1@here"] != 9 {
		t.Errorf("asked %v", asked)
	}
	hint = "there" // the server has moved, and the configured address is out of date
	for range 10 {
		call("there")
	}
	if asked["1@here"] != 10 || asked["1@there"] != 9 {
		t.Errorf("asked %v", asked)
	}
}

type tcpLayer struct{ net.Listener }

func (tcpLayer) Dial(_ raft.ServerID, to string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", to, timeout)
}
