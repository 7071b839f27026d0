package consensus

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// recorder is the Leader of all leaderships of one server. It records the calls it gets.
type recorder struct {
	id ServerID
	t  testing.TB

	mu      sync.Mutex
	current *Leadership
	terms   []uint64 // the term of each leadership
	deposed []uint64
	events  int
	ousted  func(*Leadership) // may sleep, because no mutex is held during the call
	admit   func(c *command.Command, s *fsm.State, touched bool) *command.Result
}

func (r *recorder) lead(l *Leadership, s *fsm.State) Leader {
	if s.ClusterID() != "c1" {
		r.t.Errorf("%s: established in cluster %q", r.id, s.ClusterID())
	}
	r.mu.Lock()
	if r.current != nil {
		r.t.Errorf("%s: established twice", r.id)
	}
	r.current = l
	r.terms = append(r.terms, l.Term())
	r.mu.Unlock()
	return r
}

func (r *recorder) Admit(c *command.Command, s *fsm.State, touched bool) *command.Result {
	r.mu.Lock()
	admit := r.admit
	r.mu.Unlock()
	if admit == nil {
		return nil
	}
	return admit(c, s, touched)
}

// Overlaps lets plain acquires overlap, and nothing else.
func (r *recorder) Overlaps(c *command.Command) bool { return c.GetPlainAcquire() != nil }

func (r *recorder) Event(fsm.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events++
}

func (r *recorder) Deposed() {
	r.mu.Lock()
	hook, l := r.ousted, r.current
	r.mu.Unlock()
	if l == nil {
		r.t.Errorf("%s: deposed from a leadership it does not have", r.id)
		return
	}
	if hook != nil {
		hook(l)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-l.Done():
	default:
		r.t.Errorf("%s: deposed and not done", r.id)
	}
	r.current = nil
	r.deposed = append(r.deposed, l.Term())
}

func (r *recorder) leadership() *Leadership {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

// member is one server of a cluster.
type member struct {
	id        ServerID
	addr      raft.ServerAddress
	disk      *rafttest.Disk
	snapshots *raft.InmemSnapshotStore
	side      *recorder
	node      *Node
	fatal     chan error
}

// cluster is the cluster that a test controls, in a bubble.
type cluster struct {
	t       testing.TB
	net     *rafttest.Network
	members []*member
	tune    func(*Config)
	// asked, if set, replaces the question for a voter's term.
	asked func(ctx context.Context, from, to ServerID, addr string) (uint64, error)

	mu     sync.Mutex
	hashes map[uint64]uint64 // the state hash at each index
	by     map[uint64]ServerID
}

func newCluster(t testing.TB, voters, standbys int, tune func(*Config)) *cluster {
	c := &cluster{t: t, net: rafttest.NewNetwork(), tune: tune, hashes: make(map[uint64]uint64), by: make(map[uint64]ServerID)}
	var servers []Server
	for i := range voters + standbys {
		m := c.add(fmt.Sprintf("s%d", i))
		servers = append(servers, Server{ID: m.id, Address: string(m.addr), Voter: i < voters})
	}
	if err := c.members[0].node.Bootstrap(servers); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) add(name string) *member {
	m := &member{
		id:        ServerID(name),
		addr:      raft.ServerAddress(name + ":1"),
		disk:      rafttest.NewDisk(),
		snapshots: raft.NewInmemSnapshotStore(),
		side:      &recorder{id: ServerID(name), t: c.t},
		fatal:     make(chan error, 1),
	}
	c.set(func() { c.members = append(c.members, m) })
	c.open(m)
	return m
}

func (c *cluster) config(m *member) Config {
	cfg := DefaultConfig()
	cfg.ServerID, cfg.Address, cfg.ClusterID = m.id, string(m.addr), "c1"
	cfg.Transport = c.net.Listen(m.addr)
	cfg.Logs, cfg.Stable, cfg.Snapshots = m.disk, m.disk, m.snapshots
	cfg.Asker, cfg.Lead = asker{c, m.id}, m.side.lead
	cfg.LeaderApplied = func() uint64 { return c.leaderApplied(m) }
	cfg.Outgrown = func(_ []Server, end LogEnd) bool { return c.hasMore(m, end) }
	cfg.Wall, cfg.FirstTokens = time.Now, TokensFromOne
	cfg.Log = testLog()
	cfg.Fatal = func(err error) { m.fatal <- err }
	cfg.Observe = func(s *fsm.State, _ *raft.Log, o fsm.Outcome) { c.observe(m.id, s.Hash(), o.Index) }
	if c.tune != nil {
		c.tune(&cfg)
	}
	return cfg
}

func testLog() *slog.Logger {
	if os.Getenv("CONSENSUS_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return slog.New(slog.DiscardHandler)
}

func (c *cluster) open(m *member) {
	n, err := Open(c.config(m))
	if err != nil {
		c.t.Fatalf("open %s: %v", m.id, err)
	}
	c.set(func() { m.node = n })
}

func (c *cluster) set(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) nodeOf(id ServerID) (n *Node, addr raft.ServerAddress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.members {
		if m.id == id {
			return m.node, m.addr
		}
	}
	return nil, ""
}

func (c *cluster) close() {
	for _, m := range c.members {
		if err := m.node.Close(); err != nil {
			c.t.Errorf("close %s: %v", m.id, err)
		}
	}
}

func (c *cluster) observe(id ServerID, hash, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.hashes[index]; ok && was != hash {
		c.t.Errorf("replicas differ at index %d: %s has %x, %s has %x", index, c.by[index], was, id, hash)
	}
	c.hashes[index], c.by[index] = hash, id
}

// asker asks questions over the cluster's network.
type asker struct {
	c    *cluster
	from ServerID
}

func (a asker) AskTerm(ctx context.Context, to ServerID, addr string) (uint64, error) {
	a.c.mu.Lock()
	asked := a.c.asked
	a.c.mu.Unlock()
	if asked != nil {
		return asked(ctx, a.from, to, addr)
	}
	return a.c.ask(ctx, a.from, to, addr)
}

func (a asker) AskVoter(ctx context.Context, to ServerID, _ string, candidate *Candidate) (Voter, error) {
	return question(ctx, a.c, a.from, to, func(n *Node) Voter {
		v := Voter{LogEnd: n.LogEnd(), SilentIn: n.SilentIn(), Electing: n.Electing(), DiskDelay: n.DiskDelay()}
		v.Leader, _ = n.LeaderAddr()
		own := n.candidate(0, 0)
		v.Standby = len(own.Members) > 0 && !hasVoter(own.Members, to)
		if candidate != nil {
			v.Log = n.CheckLog(ctx, *candidate)
		}
		return v
	})
}

func (c *cluster) ask(ctx context.Context, from, to ServerID, _ string) (uint64, error) {
	return question(ctx, c, from, to, (*Node).Term)
}

// question asks a member over the network, if the member is open, and returns its answer.
func question[A any](ctx context.Context, c *cluster, from, to ServerID, answer func(*Node) A) (a A, err error) {
	_, here := c.nodeOf(from)
	n, there := c.nodeOf(to)
	var latency time.Duration
	c.net.Change(func() { latency = c.net.Latency })
	time.Sleep(latency)
	if n == nil || n.State() == raft.Shutdown || !c.net.Passes(here, there, nil) {
		<-ctx.Done()
		return a, ctx.Err()
	}
	got := answer(n)
	time.Sleep(latency)
	if !c.net.Passes(there, here, nil) {
		<-ctx.Done()
	}
	return got, ctx.Err() // the answer may have come too late
}

// leaderApplied stands for the index that a leader told m's agent since m was opened.
// Here it is the index that a leader in reach has applied by now; 0 if there is none.
func (c *cluster) leaderApplied(m *member) uint64 {
	for _, other := range c.all() {
		l := other.side.leadership()
		if l != nil && c.net.Passes(m.addr, other.addr, nil) && c.net.Passes(other.addr, m.addr, nil) {
			return l.node.AppliedIndex()
		}
	}
	return 0
}

// hasMore reports whether another voter in m's reach has a newer log than up to end.
func (c *cluster) hasMore(m *member, end LogEnd) bool {
	for _, other := range c.all() {
		if other == m || other.node == nil || other.node.State() == raft.Shutdown || !c.net.Passes(m.addr, other.addr, nil) {
			continue
		}
		servers, err := other.node.Servers()
		if err == nil && other.node.LogEnd().Compare(end) > 0 &&
			slices.ContainsFunc(servers, func(s Server) bool { return s.ID == other.id && s.Voter }) {
			return true
		}
	}
	return false
}

func (c *cluster) all() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

// leader waits for a member with an established leadership, and returns it. If several
// members believe that they lead, it returns the one with the highest term.
func (c *cluster) leader(except ...*member) (*member, *Leadership) {
	c.t.Helper()
	for range 3000 {
		var best *member
		var lead *Leadership
		for _, m := range c.members {
			l := m.side.leadership()
			if l != nil && !slices.Contains(except, m) && (lead == nil || l.Term() > lead.Term()) {
				best, lead = m, l
			}
		}
		if best != nil {
			return best, lead
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("nobody leads")
	return nil, nil
}

// members returns the configuration for the next change.
func members(t testing.TB, l *Leadership) *Configuration {
	t.Helper()
	c, err := l.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) addrs(except *member) (out []raft.ServerAddress) {
	for _, m := range c.members {
		if m != except {
			out = append(out, m.addr)
		}
	}
	return out
}

// followers returns all members except m.
func (c *cluster) followers(m *member) (out []*member) {
	for _, x := range c.members {
		if x != m {
			out = append(out, x)
		}
	}
	return out
}

// until waits, in virtual time, until cond is true.
func until(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for range 6000 {
		if cond() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("never: %s", what)
}

// acquire returns a command that changes the state. Different names make different
// commands.
func acquire(name string) *command.Command {
	return &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o-" + name, Lock: "l-" + name, TtlNanos: uint64(10 * time.Second), Identity: "uid:1",
	}}}
}

type answer struct {
	result *command.Result
	err    error
}

// propose makes one proposal and waits for its answer.
func propose(t testing.TB, l *Leadership, c *command.Command) answer {
	t.Helper()
	ch := make(chan answer, 1)
	if err := l.Propose(Proposal{Command: c, Done: func(r *command.Result, err error) { ch <- answer{r, err} }}); err != nil {
		return answer{nil, err}
	}
	return <-ch
}

// appliedNames reads the committed log of a member. It returns the names in all plain
// acquires, and how often each occurs. It leaves out void entries.
func appliedNames(t testing.TB, m *member) map[string]int {
	t.Helper()
	out := make(map[string]int)
	first, _ := m.disk.FirstIndex()
	for i := first; i <= m.node.CommitIndex(); i++ {
		var l raft.Log
		if err := m.disk.GetLog(i, &l); err != nil {
			t.Fatalf("log %d: %v", i, err)
		}
		var e command.Entry
		if l.Type != raft.LogCommand || proto.Unmarshal(l.Data, &e) != nil || e.Term != l.Term {
			continue
		}
		for _, cmd := range e.Commands {
			if a := cmd.GetPlainAcquire(); a != nil {
				out[a.GetLock()[2:]]++
			}
		}
	}
	return out
}

func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}
