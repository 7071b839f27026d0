package membership

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// poolOf returns n agents of this cluster, of which the first dead ones have failed.
func poolOf(n, dead int) (members []Member) {
	for i := range n {
		name := fmt.Sprintf("p%04d", i)
		members = append(members, Member{
			Name: name, ServerID: name, Address: name + ":7950", GossipAddress: name + ":7946", ClusterID: ownCluster, Dead: i < dead,
		})
	}
	return members
}

// outage is what all searching agents share: three voters are away, and answer again from the time back on.
type outage struct {
	before, after []Member // the view without and with them
	back          time.Time
	joins         atomic.Int64
}

// searcher is the gossip and the network of one agent in an outage.
type searcher struct {
	*outage
	learned atomic.Bool // its view shows the voters again
}

func (s *searcher) Members() []Member {
	if s.learned.Load() {
		return s.after
	}
	return s.before
}

func (*searcher) Changed() <-chan struct{} { return nil }

func (s *searcher) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	if time.Now().Before(s.back) {
		return nil, errRefused
	}
	return &linkpb.Answer{Answer: &linkpb.Answer_Founding{Founding: &linkpb.FoundingAnswer{MemberOf: ownCluster}}}, nil
}

func (s *searcher) Join(context.Context, string) error {
	s.joins.Add(1)
	s.learned.Store(true)
	return nil
}

// search runs n agents without a leader until d after the voters' return, and returns the number of their joins.
// If lag is not nil, gossip tells each agent of the return after that time.
func (o *outage) search(t *testing.T, n int, d time.Duration, lag func() time.Duration) int64 {
	var saved []remembered
	for _, m := range o.after[:peersMax] {
		saved = append(saved, remembered{ServerID: m.ServerID, Address: m.Address, Gossip: m.GossipAddress})
	}
	o.back = time.Now().Add(searchInterval)
	ctx, cancel := context.WithDeadline(t.Context(), o.back.Add(d))
	defer cancel()
	var agents sync.WaitGroup
	for i := range n {
		s := &searcher{outage: o}
		if lag != nil {
			time.AfterFunc(searchInterval+lag(), func() { s.learned.Store(true) })
		}
		p := &Peers{known: saved, cfg: PeersConfig{
			Self: Self{ServerID: "self"}, Network: s, Gossip: s, Log: slog.New(slog.DiscardHandler),
			ClusterID: func() string { return ownCluster }, Leader: func() string { return "" },
		}}
		agents.Go(func() {
			time.Sleep(searchInterval * time.Duration(i) / time.Duration(n))
			_ = p.Search(ctx)
		})
	}
	agents.Wait()
	return o.joins.Load()
}

// Gossip's lag of 0.5 to 3 s is a guess.
func TestJoinsWhenTheQuorumReturns(t *testing.T) {
	needs.Long(t)
	for _, n := range []int{1000, 5000} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &outage{before: poolOf(n, 3), after: poolOf(n, 0)}
				joins := o.search(t, n, 3*time.Second, func() time.Duration { return 500*time.Millisecond + rand.N(2500*time.Millisecond) })
				if t.Logf("%d joins", joins); joins > 50 {
					t.Error("want at most 50")
				}
			})
		})
	}
}

// The living agents of a pool of 1,000 were cut off from the voters, and gossip tells them nothing.
func TestLivingAgentsSearch(t *testing.T) {
	for _, row := range []struct {
		living      int
		within      time.Duration
		least, most int64
	}{
		{3, searchInterval + time.Millisecond, 3, 3},
		{smallPoolMax, searchInterval + time.Millisecond, smallPoolMax, smallPoolMax},
		{smallPoolMax + 1, 6 * time.Second, 1, 70},
		{500, 6 * time.Second, 1, 70},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := &outage{before: poolOf(1000, 1000-row.living), after: poolOf(1000, 0)}
			if joins := o.search(t, row.living, row.within, nil); joins < row.least || joins > row.most {
				t.Errorf("%d agents made %d joins in %v, want %d to %d", row.living, joins, row.within, row.least, row.most)
			}
		})
	}
}

// freshPool returns the configuration of an agent among n others, of which none has a cluster.
func freshPool(n int) (Config, *memory) {
	m := newMemory()
	m.view = poolOf(n, 0)
	for i := range m.view {
		m.view[i].ClusterID, m.view[i].Incarnation = "", uint64(i)
	}
	return m.config(), m
}

// Sixteen times the agents would take 256 times as long if each were compared with each.
func TestFirstStartIsLinear(t *testing.T) {
	needs.Long(t)
	fastest := func(n int) time.Duration {
		cfg, _ := freshPool(n)
		b, best := mustNew(t, cfg), time.Hour
		for range 5 {
			began := time.Now()
			for range 16000 / n { // both sizes run equally long, so a busy host disturbs them alike
				b.trackView()
			}
			best = min(best, time.Since(began))
		}
		return best
	}
	if small, large := fastest(1000), fastest(16000); large > 5*small {
		t.Errorf("a view of 16,000 takes %v, and 16 views of 1,000 take %v", large, small)
	}
}

// Every new agent may ask the same member whether the cluster exists.
func TestInquiryDoesNotReadTheView(t *testing.T) {
	cfg, _ := freshPool(1000)
	b, question := mustNew(t, cfg), inquireMessage(ownCluster, "")
	if n := testing.AllocsPerRun(10, func() { b.Answer(question) }); n > 3 {
		t.Errorf("%v allocations for one answer", n)
	}
}

func TestWaitingAgentLogsFewNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cfg, _ := freshPool(1000)
		cfg.Name, cfg.Log = "z", slog.New(slog.NewTextHandler(&log, nil))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = mustNew(t, cfg).Run(ctx)
		if !strings.Contains(log.String(), "have=1001") || log.Len() > 1000 {
			t.Errorf("the log has %d bytes: %.300s", log.Len(), log.String())
		}
	})
}

func TestRestartOfACandidateChangesTheView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, m := freshPool(3)
		b := mustNew(t, cfg)
		b.trackView()
		time.Sleep(time.Second)
		if b.trackView(); time.Since(b.candidatesSince) != time.Second {
			t.Error("the same view counts as a change")
		}
		m.view[1].Incarnation = 99
		if b.trackView(); time.Since(b.candidatesSince) != 0 {
			t.Error("a restart counts as no change")
		}
	})
}
