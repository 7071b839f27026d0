package membership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// recovered is the network of a new host. It sees an agent of a cluster, and one of the cluster
// that was made from it. The first one answers as given, or not at all.
type recovered struct{ old *linkpb.RecoveryAnswer }

func (n recovered) Ask(_ context.Context, at string, q *linkpb.Question) (*linkpb.Answer, error) {
	switch {
	case at == "at-new" && q.GetFounding().GetInquire() != nil:
		yes := &linkpb.FoundingAnswer{Ok: true, Standing: linkpb.FoundingAnswer_STANDING_COMPLETE}
		return &linkpb.Answer{ServerId: "new", Agent: "new", Answer: &linkpb.Answer_Founding{Founding: yes}}, nil
	case at == "at-old" && q.GetFounding().GetInquire() != nil:
		yes := &linkpb.FoundingAnswer{Ok: true, Standing: linkpb.FoundingAnswer_STANDING_COMPLETE}
		return &linkpb.Answer{ServerId: "old", Agent: "old", Answer: &linkpb.Answer_Founding{Founding: yes}}, nil
	case at == "at-old" && q.GetRecovery().GetSurvey() != nil && n.old != nil:
		return &linkpb.Answer{ServerId: "old", Agent: "old", Answer: &linkpb.Answer_Recovery{Recovery: n.old}}, nil
	}
	return nil, errRefused
}

// A new agent joins a recovered cluster only if the old one is surely lost.
func TestRecoveryByMistakeIsNotJoined(t *testing.T) {
	const parent, child = "6f1c0ffee0ddf00d6f1c0ffee0ddf00d", "6f1c0ffee0ddf00d6f1c0ffee0ddf00d-1-9c41d7e0"
	for _, c := range []struct {
		name  string
		old   *linkpb.RecoveryAnswer
		dead  bool
		id    string
		joins string
	}{
		{"the old one has a leader", &linkpb.RecoveryAnswer{Leader: true}, false, "old", ""},
		{"it had one a moment ago", &linkpb.RecoveryAnswer{LeaderlessNanos: uint64(3 * time.Second)}, false, "old", ""},
		{"it has had none for long", &linkpb.RecoveryAnswer{LeaderlessNanos: uint64(time.Minute)}, false, "old", child},
		{"its voter waits for an administrator", &linkpb.RecoveryAnswer{LeaderlessNanos: uint64(time.Minute)}, false, "", child},
		{"its agent lives, but does not answer", nil, false, "old", ""},
		{"its agent is dead", nil, true, "old", child},
		{"gossip does not reach its agent, which has a leader", &linkpb.RecoveryAnswer{Leader: true}, true, "old", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMemory()
				m.view = []Member{
					{Name: "new", ServerID: "new", Address: "at-new", ClusterID: child},
					{Name: "old", ServerID: c.id, Address: "at-old", ClusterID: parent, Dead: c.dead},
				}
				cfg := m.config()
				cfg.Ask = recovered{c.old}
				b := mustNew(t, cfg)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, _ = b.Run(ctx)
				if got := b.ClusterID(); got != c.joins {
					t.Errorf("joins %q, want %q; it says %q", got, c.joins, b.Status().Doing)
				}
			})
		})
	}
}

// Gossip lists a crashed agent for a day. Its cluster keeps no new agent out of one that works.
func TestEndedClusterIsIgnored(t *testing.T) {
	const kept = "6f1c0ffee0ddf00d6f1c0ffee0ddf00d"
	works, leaderless := &linkpb.RecoveryAnswer{Leader: true}, &linkpb.RecoveryAnswer{LeaderlessNanos: uint64(time.Minute)}
	for _, c := range []struct {
		name, other string
		dead        bool
		kept        *linkpb.RecoveryAnswer
		joins       string
	}{
		{"another cluster lives", "beef", false, works, ""},
		{"it has crashed", "beef", true, works, kept},
		{"a recovered cluster has crashed", kept + "-1-9c41d7e0", true, works, kept},
		{"it has crashed, and the old one is lost", kept + "-1-9c41d7e0", true, leaderless, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMemory()
				m.view = []Member{
					{Name: "old", ServerID: "old", Address: "at-old", ClusterID: kept},
					{Name: "other", ServerID: "other", Address: "at-other", ClusterID: c.other, Dead: c.dead},
				}
				cfg := m.config()
				cfg.Ask = recovered{c.kept}
				b := mustNew(t, cfg)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, _ = b.Run(ctx)
				if got := b.ClusterID(); got != c.joins {
					t.Fatalf("joins %q, want %q; it says %q", got, c.joins, b.Status().Doing)
				}
				if c.joins != "" {
					_ = b.Watch(ctx)
					if got := b.Status().Clusters; len(got) != 1 {
						t.Errorf("as a member, it reports the clusters %q", got)
					}
				}
			})
		})
	}
}

// growing is a view that has one more of the members each second.
type growing struct {
	began   time.Time
	members []Member
}

func (g growing) Members() []Member {
	return g.members[:min(len(g.members), 1+int(time.Since(g.began)/time.Second))]
}
func (growing) Changed() <-chan struct{} { return nil }

// A new agent is started together with the voters of a cluster that was recovered. It sees them
// first, and a moment later the new cluster. That is the one that it joins.
func TestGivenUpClusterIsSeenFirst(t *testing.T) {
	const parent, child = "6f1c0ffee0ddf00d6f1c0ffee0ddf00d", "6f1c0ffee0ddf00d6f1c0ffee0ddf00d-1-9c41d7e0"
	synctest.Test(t, func(t *testing.T) {
		cfg := newMemory().config()
		cfg.Ask = recovered{&linkpb.RecoveryAnswer{LeaderlessNanos: uint64(time.Minute)}}
		cfg.View = growing{time.Now(), []Member{
			{Name: "old", ServerID: "old", Address: "at-old", ClusterID: parent}, {Name: "new", ServerID: "new", Address: "at-new", ClusterID: child},
		}}
		b := mustNew(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, _ = b.Run(ctx)
		if got := b.ClusterID(); got != child {
			t.Errorf("joins %q", got)
		}
	})
}
