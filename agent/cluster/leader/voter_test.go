package leader

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/agent/cluster/guard"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/local/watch"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// voter is the only voter of a cluster, with the leader that runs on it. It can be stopped and
// started again, which takes an election.
type voter struct {
	t       testing.TB
	cfg     consensus.Config
	net     *rafttest.Network
	clock   func() time.Duration
	changes *watch.Replica
	elected chan *Leader

	node   *consensus.Node
	leader *Leader

	// With readingTakes, work takes time even on a virtual clock. See withTenants.
	readingTakes, skew atomic.Int64
	// nextEntriesTake delays the next call of entries.
	nextEntriesTake atomic.Int64

	holdsExpired atomic.Int64

	mu      sync.Mutex
	audited []guard.Event
	file    []*tenants.Tenant // see edit
}

// edit replaces the tenants file, without ending any login.
func (v *voter) edit(file ...*tenants.Tenant) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.file = file
}

func (v *voter) entries() []*tenants.Tenant {
	time.Sleep(time.Duration(v.nextEntriesTake.Swap(0)))
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.file
}

func (v *voter) audit(e guard.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.audited = append(v.audited, e)
}

func newVoter(t testing.TB) *voter {
	v := &voter{t: t, net: rafttest.NewNetwork(), clock: sinceStart(), changes: watch.NewReplica(), elected: make(chan *Leader, 1)}
	v.edit(tenant("shop"), tenant("bank"))
	disk := rafttest.NewDisk()
	v.cfg = consensus.DefaultConfig()
	v.cfg.FirstTokens = consensus.TokensFromOne
	v.cfg.ServerID, v.cfg.Address, v.cfg.ClusterID = "s", "s:1", "c"
	v.cfg.Logs, v.cfg.Stable, v.cfg.Snapshots = disk, disk, raft.NewInmemSnapshotStore()
	v.cfg.Asker, v.cfg.Changes = struct{ consensus.Asker }{}, v.changes
	v.cfg.Lead = func(l *consensus.Leadership, s *fsm.State) consensus.Leader {
		count := func(holds int) { v.holdsExpired.Add(int64(holds)) }
		x := Start(Config{Leadership: l, Clock: v.clock, Changes: v.changes, Audit: v.audit, Tenants: v.entries, HoldsExpired: count, Log: slog.New(slog.DiscardHandler)}, s)
		v.elected <- x
		return deposable{x}
	}
	v.cfg.LeaderApplied = func() uint64 { return 0 }
	v.cfg.Outgrown = func([]consensus.Server, consensus.LogEnd) bool { return false }
	v.cfg.Wall, v.cfg.Log = time.Now, slog.New(slog.DiscardHandler)
	v.cfg.Fatal = func(err error) { t.Error(err) }
	return v
}

// start starts the server, and returns its leader once it is elected.
func (v *voter) start() *Leader {
	first := v.node == nil
	v.cfg.Transport = v.net.Listen("s:1")
	node, err := consensus.Open(v.cfg)
	if err != nil {
		v.t.Fatal(err)
	}
	v.node = node
	if first {
		if err := node.Bootstrap([]consensus.Server{{ID: "s", Address: "s:1", Voter: true}}); err != nil {
			v.t.Fatal(err)
		}
	}
	v.leader = <-v.elected
	if _, realTime := v.t.(*testing.B); !realTime {
		synctest.Wait() // the node refuses reads until Lead has returned
	}
	return v.leader
}

func (v *voter) stop() {
	if err := v.node.Close(); err != nil {
		v.t.Error(err)
	}
	v.leader.Close()
	v.leader.Wait()
}

// apply puts a command through the log, and returns its result.
func (v *voter) apply(c *command.Command) *command.Result {
	v.t.Helper()
	type answer struct {
		r   *command.Result
		err error
	}
	answered := make(chan answer, 1)
	err := v.leader.leadership.Propose(consensus.Proposal{Command: c, Done: func(r *command.Result, err error) { answered <- answer{r, err} }})
	if err != nil {
		v.t.Fatal(err)
	}
	a := <-answered
	if a.err != nil {
		v.t.Fatal(a.err)
	}
	return a.r
}

// applyAll puts n commands through the log, many in each entry. All must succeed.
func (v *voter) applyAll(n int, commandOf func(i int) *command.Command) {
	var pending sync.WaitGroup
	defer pending.Wait()
	done := func(r *command.Result, err error) {
		if r.GetCode() != command.Code_CODE_OK {
			v.t.Errorf("%v (%v)", r, err)
		}
		pending.Done()
	}
	for i := range n {
		if i%command.EntryCommandsMax == 0 {
			pending.Wait() // the queue is bounded
		}
		pending.Add(1)
		if err := v.leader.leadership.Propose(consensus.Proposal{Command: commandOf(i), Done: done}); err != nil {
			done(nil, err)
		}
	}
}

type deposable struct{ *Leader }

func (d deposable) Deposed() { d.Close() }

func sinceStart() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
