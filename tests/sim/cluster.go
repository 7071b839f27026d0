package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/tenant"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// ClusterConfig says how many agents a Cluster has, and how they are set up.
type ClusterConfig struct {
	// Voters is the number of agents that found the cluster (--expect). Forwarders is the
	// number of further agents, which never vote. Candidates is the number of agents that
	// do not found the cluster, and may become members of Raft later.
	Voters, Forwarders, Candidates int
	// ReplaceAfter is how long a voter must be away before the leader replaces it; 0: never.
	ReplaceAfter time.Duration
	// ReplaceSooner means that ReplaceAfter is only the default. See agent.Config.
	ReplaceSooner bool
	// Zones is the number of zones over which the hosts are spread; 0: they have none.
	Zones int
	// PreferLeader names the hosts whose agents have --prefer-leader.
	PreferLeader []string
	// DelayLeast and DelayMost are the usual delay of a message in one direction; 0: that of a LAN.
	DelayLeast, DelayMost time.Duration
	// TCP runs the real transports on simulated connections, whose handshakes take round trips (tcp.go).
	TCP bool
	// Cores is how many cores each agent has, if TCP is set (cpu.go). With 0, work takes no time.
	Cores int
	// RealJournal gives the journal its real size, so that moving its entries takes no more syncs than on a real host.
	RealJournal bool
	// Tenants is the text of the tenants file, or empty if there is none.
	Tenants string
	// Sidecars is the number of the honest tenant's sidecars. Tenants must list that tenant.
	Sidecars int
	// Patient gives the first voter longer timers than the others.
	Patient bool
	// QueueMax limits the leader's queue of proposals; 0: the default.
	QueueMax int
	// Old, unless it is 0, is the highest cluster version of an older program with which all agents begin. See Member.Upgrade.
	Old uint32
	// NoDetours switches detours off.
	NoDetours bool
	// Disasters means that restored disks may lose committed entries (disaster.go).
	Disasters bool
	// CheckEvery is the number of log entries after which the whole state is checked. 0
	// and 1 mean after each entry. Tests with a large state use more, to save time.
	CheckEvery uint64
	// Consensus, if not nil, can change the Raft configuration of every agent.
	Consensus func(*consensus.Config)
	// Agent and Sidecar, if not nil, can change any setting of an agent or a tenant's sidecar at its start.
	Agent   func(*agent.Config)
	Sidecar func(*tenant.Config)
	// Traces records the spans of every agent and application. If it is nil, there are
	// none.
	Traces trace.TracerProvider
}

// Cluster is a World in which every host runs the agent that we ship.
type Cluster struct {
	W    *World
	Pool *Pool
	cfg  ClusterConfig

	Voters, Forwarders, Candidates []*Member
	// Sidecars are not among the Members, and have no Agent.
	Sidecars []*Member
	Checks   *Checks

	mu   sync.Mutex // guards apps
	apps []*App

	logLines atomic.Int64 // of all agents
	luck     luck
}

// Member is the agent of one host, in all its incarnations.
type Member struct {
	Host *Host
	c    *Cluster
	name string // of the agent: that of the host, unless a story changes it
	zone string
	// old: the agent's program knows no cluster version above ClusterConfig.Old.
	old atomic.Bool
	// blank: the disk was wiped, and no agent has started on it yet.
	blank atomic.Bool
	// applyDelay: see SetApplyDelay.
	applyDelay atomic.Int64
	capacity   atomic.Int64 // see SetCapacity
	// registry has the tenants file of the current agent.
	registry atomic.Pointer[tenants.Registry]

	mu    sync.Mutex // guards the rest
	agent localHalf
	done  chan struct{} // closed when the newest incarnation's Run has returned
}

// localHalf is what an agent and a tenant's sidecar have in common.
type localHalf interface {
	Run(context.Context) error
	Sessions() *session.Host
	Plain() *plain.Client
}

// NewCluster makes the hosts and starts all agents. Use WaitLeader to wait for a leader.
func NewCluster(w *World, cfg ClusterConfig) *Cluster {
	c := &Cluster{W: w, cfg: cfg, Pool: newPool()}
	c.Checks = w.checks.of(c)
	if cfg.DelayLeast > 0 {
		c.usualDelay()
	}
	for i := range cfg.Voters {
		c.Voters = append(c.Voters, c.addMember(fmt.Sprintf("v%d", i+1)))
	}
	for i := range cfg.Forwarders {
		c.Forwarders = append(c.Forwarders, c.addMember(fmt.Sprintf("f%d", i+1)))
	}
	for i := range cfg.Candidates {
		c.Candidates = append(c.Candidates, c.addMember(fmt.Sprintf("c%d", i+1)))
	}
	for i := range cfg.Sidecars {
		c.Sidecars = append(c.Sidecars, c.addSidecar(fmt.Sprintf("t%d", i+1)))
	}
	w.OnRestart(func(h *Host) {
		c.Checks.disturb(0)
		for _, m := range c.all() {
			if m.Host == h {
				m.start()
			}
		}
	})
	w.OnKillApp(func(f *Frame) {
		// The kind of a stream's frame is "NAME/..." to the agent, and "NAME-down/..."
		// from it.
		name, _, _ := strings.Cut(f.Kind, "/")
		for _, a := range c.Apps() {
			if a.Name == strings.TrimSuffix(name, "-down") {
				a.Kill()
			}
		}
	})
	for _, m := range c.all() {
		m.start()
	}
	return c
}

// usualDelay gives the network the delay that the cluster has without a fault.
func (c *Cluster) usualDelay() {
	c.W.Net.SetDelay(cmp.Or(c.cfg.DelayLeast, DelayLeast), cmp.Or(c.cfg.DelayMost, DelayMost))
}

func (c *Cluster) addMember(name string) *Member {
	done := make(chan struct{})
	close(done)
	m := &Member{Host: c.W.AddHost(name), c: c, name: name, done: done}
	if c.cfg.Zones > 0 {
		m.zone = fmt.Sprintf("zone%d", m.Host.index%c.cfg.Zones+1)
	}
	m.old.Store(c.cfg.Old != 0)
	return m
}

// Members returns all agents: first those that found the cluster, then the forwarders, then
// the candidates.
func (c *Cluster) Members() []*Member { return slices.Concat(c.Voters, c.Forwarders, c.Candidates) }

// all returns the members and the tenant's sidecars.
func (c *Cluster) all() []*Member { return append(c.Members(), c.Sidecars...) }

// Agent returns the member's current agent. If the host has crashed, it is the dead one.
func (m *Member) Agent() *agent.Agent {
	a, _ := m.local().(*agent.Agent)
	return a
}

// local is like Agent, but also returns a tenant's sidecar.
func (m *Member) local() localHalf {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.agent
}

// node returns the member's current Raft replica, or nil.
func (m *Member) node() *consensus.Node {
	if a := m.Agent(); a != nil {
		return a.Node()
	}
	return nil
}

// forwards reports whether the member is a forwarder, which never votes.
func (m *Member) forwards() bool {
	for _, f := range m.c.Forwarders {
		if f == m {
			return true
		}
	}
	return false
}

// start builds the agent of the host's current incarnation and runs it.
func (m *Member) start() {
	h, c := m.Host, m.c
	if slices.Contains(c.Sidecars, m) {
		m.startSidecar()
		return
	}
	// The host may restart whenever this agent waits for the disk. So the agent gets only what belongs to inc.
	inc := h.network().inc
	ctx := inc.ctx
	rng := c.W.Rand(fmt.Sprintf("agent/%s/%d", h.Name, inc.number))
	incarnation := rng.Uint64() | 1
	data := dataDir{h.Disk.KV()}
	seat := c.Pool.of(h, m.name, incarnation, m.forwards())
	half := journalHalf
	if c.cfg.RealJournal {
		half = realJournalHalf
	}
	cfg := agent.Config{
		Name: m.name, Address: h.Addr(), Incarnation: incarnation,
		Clock: h.Clock(), Wall: h.Wall, Rand: randReader{rng},
		Network: m.network(), Detours: !m.c.cfg.NoDetours, Gossip: seat, Store: data,
		Open:      func() (*hraft.Stores, error) { return data.v.stores(half) },
		Transport: func(server raft.ServerID) raft.Transport { return inc.transportVia(server, seat.Address) },
		Bootstrap: membership.DefaultConfig(),
		Consensus: consensus.DefaultConfig(),
		Log:       c.logger(h),
		Gone:      m.gone,
		Zone:      m.zone,
		Host:      h.vitals(),

		ReplaceAfter: c.cfg.ReplaceAfter, ReplaceSooner: c.cfg.ReplaceSooner,
		PreferLeader: slices.Contains(c.cfg.PreferLeader, h.Name),

		TracerProvider: c.cfg.Traces,
	}
	if c.cfg.Tenants != "" {
		cfg.Tenants = &agent.TenantPort{Registry: tenants.NewRegistry(tenants.Config{Store: data, Wall: time.Now, Log: cfg.Log}), Address: h.Addr()}
		m.registry.Store(cfg.Tenants.Registry)
		if err := cfg.Tenants.Registry.Load(c.cfg.Tenants); err != nil {
			c.W.Fail("the tenants file: %v", err)
		}
	}
	cfg.Bootstrap.Expect, cfg.Bootstrap.Forwarder = c.cfg.Voters, m.forwards()
	if c.cfg.Old != 0 {
		cfg.Bootstrap.Version = c.cfg.Old
	}
	if c.cfg.Candidates > 0 {
		for _, v := range c.Voters {
			cfg.Bootstrap.Initial = append(cfg.Bootstrap.Initial, v.Host.Name)
		}
	}
	observe, token := c.Checks.observer(h), new(atomic.Uint64)
	cfg.Consensus.Observe = func(s *fsm.State, l *raft.Log, o fsm.Outcome) {
		token.Store(s.Token())
		observe(s, l, o)
	}
	cfg.Consensus.Random = c.luck.random(h, c.W.Rand(fmt.Sprintf("luck/%s/%d", h.Name, inc.number)), token.Load)
	cfg.Consensus.Confirmed = c.Checks.confirmed(h)
	cfg.Consensus.BeforeApply = m.delayApply(ctx)
	if c.cfg.Consensus != nil {
		c.cfg.Consensus(&cfg.Consensus)
	}
	if c.cfg.Patient && m == c.Voters[0] {
		setTimers(&cfg.Consensus, patientTimeout)
	}
	cfg.Consensus.QueueMax = cmp.Or(c.cfg.QueueMax, cfg.Consensus.QueueMax)
	if c.cfg.Agent != nil {
		c.cfg.Agent(&cfg)
	}
	err := recovery.Finish(data)
	var a *agent.Agent
	if err == nil {
		a, err = m.newAgent(inc, cfg)
	}
	if err != nil {
		if !errors.Is(err, ErrIO) && !errors.Is(err, ErrNoSpace) && ctx.Err() == nil {
			c.W.Fail("%s: new agent: %v", h.Name, err)
		}
		m.supervise(ctx, err)
		return
	}
	m.run(ctx, a)
}

// run runs a new agent until ctx ends, which is that of the host's incarnation.
func (m *Member) run(ctx context.Context, a localHalf) {
	done := make(chan struct{})
	m.mu.Lock()
	before := m.done
	m.done = done
	if ctx.Err() == nil { // otherwise a newer incarnation may be running already
		m.blank.Store(false)
		m.agent = a
		handler, _ := a.(link.Handler) // a sidecar has no port
		m.Host.Serve(handler)
	}
	m.mu.Unlock()
	go func() {
		defer close(done)
		err := a.Run(ctx)
		<-before // an older incarnation may still be ending
		if err != nil {
			m.supervise(ctx, err)
		}
	}()
}

// supervise does what the agent's supervisor (systemd, for example) does when the agent
// exits by itself because of an error: it starts the agent again.
func (m *Member) supervise(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	m.c.W.Logf("%s: agent stopped: %v", m.Host.Name, err)
	m.c.Checks.count("fail-stops")
	m.c.Checks.disturb(0)
	m.Host.Crash()
	m.Host.RestartAfter(time.Second)
}

// logger returns a logger that writes an agent's log into the history.
func (c *Cluster) logger(h *Host) *slog.Logger {
	return slog.New(watchful{c, h, nil, slog.NewTextHandler(historyWriter{c.W, h}, &slog.HandlerOptions{
		Level: slog.LevelInfo,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})})
}

// watchful reads the agents' logs for the checkers. From three messages they learn which host
// leads a term ("serving as leader"), that an agent has a link ("connected to leader"), and that a
// leader is about to change the members of Raft ("changing Raft membership"). Detours and
// forgotten links are counted.
type watchful struct {
	c    *Cluster
	h    *Host
	with map[string]string // what the logger adds to each message
	slog.Handler
}

func (l watchful) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := maps.Clone(l.with)
	if with == nil {
		with = make(map[string]string)
	}
	for _, a := range attrs {
		with[a.Key] = a.Value.String()
	}
	return watchful{l.c, l.h, with, l.Handler.WithAttrs(attrs)}
}

func (l watchful) Handle(ctx context.Context, r slog.Record) error {
	l.c.logLines.Add(1)
	switch r.Message {
	case "serving as leader":
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "term" {
				l.c.W.Leader(a.Value.Uint64(), l.h)
			}
			return true
		})
	case "the leader does not answer directly: taking a detour":
		l.c.Checks.count("detours")
	case "the link is silent, but the leader answers on another connection; reconnecting":
		l.c.Checks.count("forgotten links")
	case "connected to leader":
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "term" {
				l.c.Checks.linked(l.h, a.Value.Uint64())
			}
			return true
		})
	}
	err := l.Handler.Handle(ctx, r)
	if r.Message == "changing Raft membership" {
		l.c.Checks.rearranges(l.h, l.with["change"], l.with[key.Node])
	}
	return err
}

type historyWriter struct {
	w *World
	h *Host
}

func (w historyWriter) Write(p []byte) (int, error) {
	w.w.Logf("%s: %s", w.h.Name, p)
	return len(p), nil
}

// randReader reads random bytes from a seeded generator.
type randReader struct{ r *rand.Rand }

func (r randReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r.r.Uint32())
	}
	return len(p), nil
}

var _ io.Reader = randReader{}

// Leader returns the leader, or nil. If several members think that they lead, it is the
// one whose leadership has the highest term. A deposed leader may already be in its successor's term.
func (c *Cluster) Leader() *Member {
	m, _ := c.leadership()
	return m
}

// leadership is like Leader, and also returns that member's leadership.
func (c *Cluster) leadership() (best *Member, of *leader.Leader) {
	var term uint64
	for _, m := range c.Members() {
		a := m.Agent()
		if a == nil || !m.Host.Up() {
			continue
		}
		if l := a.Raft().Leader(); l != nil && a.Node() != nil && l.Term() > term {
			best, of, term = m, l, l.Term()
		}
	}
	return best, of
}

// WaitLeader waits, in virtual time, until there is a leader. If the time is up, it ends
// the test.
func (c *Cluster) WaitLeader(within time.Duration) *Member {
	var l *Member
	c.Wait(within, "a leader", func() bool { l = c.Leader(); return l != nil })
	return l
}

// Wait waits, in virtual time, until cond is true. If the time is up, it ends the test
// with an error that names what.
func (c *Cluster) Wait(within time.Duration, what string, cond func() bool) {
	end := c.W.Now() + within
	for !cond() {
		if c.W.Now() > end {
			c.Fatal("no %s within %v", what, within)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Fatal fails the test, prints the seed and the history, and ends the test. Call it only
// from the test's own goroutine.
func (c *Cluster) Fatal(format string, args ...any) {
	c.W.Fail(format, args...)
	c.W.tb.FailNow()
}

// StopChecking turns the checkers off, for a test in which a recovery forks the log.
func (c *Cluster) StopChecking() { c.Checks.blind() }

// Close ends the applications, then the agents, and then the world.
func (c *Cluster) Close() {
	c.Checks.end()
	c.W.OnFrame(nil)
	c.W.Net.Heal()
	for _, a := range c.Apps() {
		a.Kill()
		a.wait()
	}
	c.W.StayDown()
	for _, m := range c.all() {
		m.Host.PowerOff()
	}
	for _, m := range c.all() {
		m.mu.Lock()
		done := m.done
		m.mu.Unlock()
		<-done
	}
	c.W.Close()
}

// Inspect calls f with the state of m's replica. It returns false, and does not call f,
// if m has no replica or is down.
func (m *Member) Inspect(f func(*fsm.State)) bool {
	node := m.node()
	if node == nil || !m.Host.Up() {
		return false
	}
	node.Inspect(f)
	return true
}
