package replica

import (
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// idleLink is a link on which the agent says nothing.
type idleLink struct {
	closed chan struct{}
	once   sync.Once
}

func (l *idleLink) Send([]*linkpb.Down) error   { return nil }
func (l *idleLink) Recv() ([]*linkpb.Up, error) { <-l.closed; return nil, io.EOF }
func (l *idleLink) Close()                      { l.once.Do(func() { close(l.closed) }) }

// leadAlone returns the only voter of a cluster, once it leads.
func leadAlone(t *testing.T) *Server {
	began, disk, cfg := time.Now(), rafttest.NewDisk(), consensus.DefaultConfig()
	cfg.ServerID, cfg.Address, cfg.ClusterID = "s", "s:1", "c"
	cfg.Wall, cfg.Log, cfg.Fatal = time.Now, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) }
	s := New(Config{
		Consensus: cfg, Clock: func() time.Duration { return time.Since(began) }, Gossip: noGossip{},
		NameOf: func(id string) string { return id }, FirstVoters: func() int { return 1 },
		Space: func() (hraft.Space, bool) { return hraft.Space{}, false },
	})
	cfg.Logs, cfg.Stable, cfg.Snapshots = disk, disk, raft.NewInmemSnapshotStore()
	cfg.Transport, cfg.Asker = rafttest.NewNetwork().Listen("s:1"), struct{ consensus.Asker }{}
	cfg.Lead, cfg.Changes, cfg.LeaderApplied = s.lead, s.changes, func() uint64 { return 0 }
	cfg.Outgrown = func([]consensus.Server, consensus.LogEnd) bool { return false }
	node, err := consensus.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		s.deposed.Wait()
	})
	if err := node.Bootstrap([]consensus.Server{{ID: "s", Address: "s:1", Voter: true}}); err != nil {
		t.Fatal(err)
	}
	for s.leadingNow() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	return s
}

// allocated returns the bytes that f allocates. It takes the least of a few calls, to leave out the
// runtime's own allocations, and the work that is done once for each membership check.
func allocated(f func()) uint64 {
	least := ^uint64(0)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

func TestLeadersCostDoesNotGrowWithTheAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := leadAlone(t)
		l, linked := s.leadingNow(), 0
		costsWith := func(agents int) map[string]uint64 {
			for ; linked < agents; linked++ {
				name := fmt.Sprint("host-", linked)
				hello := &linkpb.Hello{Agent: name, Incarnation: uint64(linked + 1), Server: &linkpb.HelloServer{Id: name, Forwarder: true}}
				go l.Serve(hello, &idleLink{closed: make(chan struct{})})
			}
			time.Sleep(2 * time.Second) // for a membership check
			synctest.Wait()
			if others := s.Members().Others; len(others) != agents {
				t.Fatalf("the status has %d of %d agents", len(others), agents)
			}
			twoVoters := l.members()
			twoVoters.Servers = append(twoVoters.Servers, &linkpb.RaftServer{ServerId: "host-0", Voter: true})
			return map[string]uint64{
				"a status":                   allocated(func() { s.Members() }),
				"a brief status":             allocated(func() { _, _ = proto.Marshal(s.BriefMembers()) }),
				"the check of voters' links": allocated(func() { s.unlinked(l, []consensus.Server{{ID: "s"}}) }),
				"the review of voters":       allocated(func() { l.voters(twoVoters) }),
			}
		}
		few, many := costsWith(5), costsWith(500)
		for what := range few {
			if many[what] > few[what]+256 {
				t.Errorf("%s allocates %d bytes with 5 agents, and %d with 500", what, few[what], many[what])
			}
		}
	})
}
