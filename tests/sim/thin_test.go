package sim

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local"
	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// thinHost is a forwarder of which thousands fit into a simulation. It has the program's router, gRPC client and
// sessions, and locks of the Go SDK. It has no port, disk or log, and no checker watches it.
type thinHost struct {
	*local.Half
	host   *Host
	router *route.Router
	client atomic.Pointer[link.Client]
	load   thinLoad

	heldMu sync.Mutex // guards held
	held   []*raftlock.Lock
}

// thinLoad is how many sessions a thin host has, and how many locks each of them holds.
type thinLoad struct{ sessions, locks int }

// addThinHosts adds hosts that hold their locks, and that have no connection but their link, as after a long rest.
// Call stop before the story ends.
func (c *Cluster) addThinHosts(n int, load thinLoad) (hosts []*thinHost, stop func()) {
	c.Checks.blind()
	view := &thinView{}
	for _, m := range c.Members() {
		view.agents = append(view.agents, route.Agent{Address: m.Host.Addr(), ServerID: m.Agent().ServerID(), ClusterID: m.Agent().ClusterID()})
	}
	thin := make([]membership.Member, n)
	for i := range thin {
		thin[i] = membership.Member{Name: fmt.Sprint("thin", i), Forwarder: true}
		view.agents = append(view.agents, route.Agent{Forwarder: true})
	}
	c.Pool.mu.Lock()
	c.Pool.thin = thin
	c.Pool.mu.Unlock()
	var running sync.WaitGroup
	pause := max(outageTTL/9/time.Duration(n), thinJoinEvery, time.Duration(load.sessions*load.locks)*thinLockEvery)
	for _, m := range thin {
		h := &thinHost{host: c.W.AddHost(m.Name), load: load}
		h.start(view, &running)
		hosts = append(hosts, h)
		time.Sleep(pause) // this spreads the heartbeats too
	}
	c.Wait(time.Minute, "locks on each thin host", func() bool { return count(hosts, (*thinHost).holds) == n })
	for _, h := range hosts {
		h.newClient()
	}
	return hosts, func() {
		for _, h := range hosts {
			h.host.PowerOff()
		}
		running.Wait()
	}
}

// The paces at which the leader keeps up with new hosts, and with their locks.
const thinJoinEvery, thinLockEvery = 2 * time.Millisecond, 40 * time.Microsecond

func count(hosts []*thinHost, is func(*thinHost) bool) (n int) {
	for _, h := range hosts {
		if is(h) {
			n++
		}
	}
	return n
}

func (h *thinHost) start(view *thinView, running *sync.WaitGroup) {
	name, ctx, log := h.host.Name, h.host.Context(), slog.New(slog.DiscardHandler)
	incarnation := h.host.w.Rand("agent/"+name).Uint64() | 1
	h.newClient()
	h.Half = local.New(local.Config{Ticked: func() {}, Sessions: session.Config{
		Agent: name, Incarnation: incarnation, Clock: h.host.Clock(), Log: log, Tracer: tracing.Of(nil),
		Metrics: (*telemetry.Instruments)(nil), Report: func(*linkpb.Beat) {},
	}})
	h.router = route.New(route.Config{
		Name: name, Address: h.host.Addr(), ServerID: name, Incarnation: incarnation, Detours: true,
		ClusterID: func() string { return view.agents[0].ClusterID }, Network: thinNetwork{h: h}, Gossip: view, Raft: view,
		Server: func() *linkpb.HelloServer {
			return &linkpb.HelloServer{Id: name, Address: h.host.Addr(), Forwarder: true, Version: command.VersionNewest, VersionFirst: 1}
		},
		Parts: h.Parts(), Sessions: h.Sessions(), InUse: h.InUse, Log: log,
	})
	running.Go(func() { h.Run(ctx) })
	running.Go(func() { _ = h.router.Run(ctx) })
	for i := range h.load.sessions {
		running.Go(func() { h.hold(ctx, running, fmt.Sprint(name, "/", i, "/")) })
	}
}

// newClient makes the host forget its pooled connections. Its link goes on in the old client.
func (h *thinHost) newClient() {
	inc := h.host.network().inc
	client := link.NewClient(link.WithDetours(link.WithConnectTimeout(inc.connectTCP), withHandshake))
	context.AfterFunc(inc.ctx, client.Close)
	h.client.Store(client)
}

// hold opens a session, takes its locks, and keeps them until ctx ends.
func (h *thinHost) hold(ctx context.Context, running *sync.WaitGroup, prefix string) {
	for h.Reach() != api.Reason_REASON_OK && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
	}
	dial := func(context.Context) (raftlock.Stream, error) {
		if ctx.Err() != nil {
			return nil, errExited
		}
		up, down := make(chan *api.SessionRequest, 16), make(chan *api.SessionResponse, 16)
		life, end := context.WithCancel(ctx)
		agent := thinStream[*api.SessionResponse, *api.SessionRequest]{down, up, life, end}
		running.Go(func() { _ = h.Sessions().Serve(ctx, agent, process{&App{m: &Member{Host: h.host}, pid: 1}}) })
		return thinClientStream{thinStream[*api.SessionRequest, *api.SessionResponse]{up, down, life, end}}, nil
	}
	s, err := raftlock.NewSession(ctx, raftlock.WithDialer(dial), raftlock.WithClock(h.host.Clock()), raftlock.WithTTL(outageTTL),
		raftlock.WithLogger(slog.New(slog.DiscardHandler)), raftlock.WithGrace(0))
	if err != nil {
		return
	}
	for i := range h.load.locks {
		running.Go(func() {
			if l, err := s.Lock(ctx, fmt.Sprint(prefix, i)); err == nil {
				h.heldMu.Lock()
				defer h.heldMu.Unlock()
				h.held = append(h.held, l)
			}
		})
	}
	<-ctx.Done()
	_ = s.Close(ctx) // the host is off
}

// holds reports whether the host has all its locks.
func (h *thinHost) holds() bool {
	h.heldMu.Lock()
	defer h.heldMu.Unlock()
	lost := func(l *raftlock.Lock) bool { return !l.Valid() }
	return len(h.held) == h.load.sessions*h.load.locks && !slices.ContainsFunc(h.held, lost)
}

// lockThatEndsBy returns a lock that is lost, or does not last beyond the world's time t. It returns nil if there is none.
func (h *thinHost) lockThatEndsBy(t time.Duration) *raftlock.Lock {
	h.heldMu.Lock()
	defer h.heldMu.Unlock()
	for _, l := range h.held {
		if !l.Valid() || h.host.True(l.Deadline()) <= t {
			return l
		}
	}
	return nil
}

type thinNetwork struct {
	link.Network // the router only asks and dials
	h            *thinHost
}

func (n thinNetwork) Ask(ctx context.Context, addr string, q *linkpb.Question) (*linkpb.Answer, error) {
	return n.h.client.Load().Ask(ctx, addr, q)
}

func (n thinNetwork) Dial(ctx context.Context, addr string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	return n.h.client.Load().Dial(ctx, addr, hello)
}

// thinView is the gossip of all thin hosts, and their Raft server that does not run. It never changes, just as real
// gossip notices no death within a failover.
type thinView struct{ agents []route.Agent }

func (v *thinView) Agents() []route.Agent { return v.agents }

func (v *thinView) Address(serverID string) (string, bool) {
	for _, a := range v.agents {
		if a.ServerID == serverID {
			return a.Address, true
		}
	}
	return "", false
}

func (*thinView) Runs() bool               { return false }
func (*thinView) Term() *linkpb.TermAnswer { return &linkpb.TermAnswer{} }
func (*thinView) OtherMembers() []string   { return nil }
func (*thinView) LeaderLost(_, _ string)   {}

// thinStream is one end of a session's stream. Unlike a Pipe, it leaves nothing in the history.
type thinStream[S, R any] struct {
	out  chan<- S
	in   <-chan R
	life context.Context
	end  context.CancelFunc
}

func (s thinStream[S, R]) Send(m S) error {
	select {
	case s.out <- m:
		return nil
	case <-s.life.Done():
		return io.EOF
	}
}

func (s thinStream[S, R]) Recv() (m R, err error) {
	select {
	case m = <-s.in:
		return m, nil
	case <-s.life.Done():
		return m, io.EOF
	}
}

func (s thinStream[S, R]) Close() { s.end() }

type thinClientStream struct {
	thinStream[*api.SessionRequest, *api.SessionResponse]
}

func (s thinClientStream) Close() error {
	s.end()
	return nil
}
