package recovery

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// neighbours are agents of other clusters. Each answers that it reaches a leader, unless its name is "leaderless".
// The one named "moved" answers for an unrelated cluster.
type neighbours struct {
	alone
	members []membership.Member

	mu    sync.Mutex // guards asked
	asked []string
}

func (n *neighbours) Members() []membership.Member { return n.members }

func (n *neighbours) Ask(_ context.Context, address string, _ *linkpb.Question) (*linkpb.Answer, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked = append(n.asked, address)
	m := n.members[slices.IndexFunc(n.members, func(m membership.Member) bool { return m.Address == address })]
	if m.Name == "moved" {
		m.ClusterID = "other"
	}
	found := &linkpb.RecoveryAnswer{Leader: m.Name != "leaderless"}
	return &linkpb.Answer{ClusterId: m.ClusterID, ServerId: m.ServerID, Answer: &linkpb.Answer_Recovery{Recovery: found}}, nil
}

func voterIn(clusterID, name string) membership.Member {
	return membership.Member{Name: name, Address: name, ServerID: name, ClusterID: clusterID}
}

func TestRivalsAndTheirSides(t *testing.T) {
	const parent, child, sibling, grandchild = "f00d", "f00d-1-aa", "f00d-1-bb", "f00d-2-cc"
	for _, c := range []struct {
		own    string
		others []string
		want   string
	}{
		{parent, []string{child}, "this host is in the old cluster f00d, and the recovered cluster f00d-1-aa has"},
		{child, []string{parent}, "this host is in the recovered cluster f00d-1-aa, and the old cluster f00d has"},
		{grandchild, []string{parent}, "this host is in the recovered cluster f00d-2-cc, and the old cluster f00d has"},
		{child, []string{parent, grandchild}, "this host is in the old cluster f00d-1-aa, and the recovered cluster f00d-2-cc has"},
		{child, []string{parent, sibling}, "cluster f00d-1-bb, from another recovery, has"},
		{"f00d-9-aa", []string{"f00d-10-bb", "f00d-8-cc"}, "this host is in the old cluster f00d-9-aa, and the recovered cluster f00d-10-bb has"},
		{child, []string{child, "beef", "beef-1-aa", ""}, ""},
	} {
		r, n := recoveryOn(t, voterOf(t, "old", oldServer)), &neighbours{}
		for _, id := range c.others {
			n.members = append(n.members, voterIn(id, "voter of "+id))
		}
		r.cfg.Gossip, r.cfg.Network, r.cfg.ClusterID = n, n, func() string { return c.own }
		rival := r.findRival(t.Context(), r.relatives())
		if old := strings.Contains(c.want, "this host is in the old cluster") || slices.Contains(c.others, sibling); r.Stopped() != old {
			t.Errorf("beside %q, cluster %s stops: %t, want %t", c.others, c.own, r.Stopped(), old)
		}
		r.known = nil // like an agent that has only heard of the rival from its leader
		r.HearRival(rival)
		if got := finding.Sentence(r.RivalProblem()); got != "" {
			t.Errorf("without a leader, an agent of %s says %q, want nothing", c.own, got)
		}
		r.cfg.Reached = func() bool { return true }
		if got := finding.Sentence(r.RivalProblem()); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("beside %q, an agent of %s says %q, want %q", c.others, c.own, got, c.want)
		}
	}
}

func TestOnlyLivingRaftMembersAreAskedForARival(t *testing.T) {
	const child = "old-1-aa"
	dead, forwarder, waiting := voterIn(child, "dead"), voterIn(child, "forwarder"), voterIn(child, "waiting")
	dead.Dead, forwarder.NoRaft, waiting.ServerID = true, true, ""
	n := &neighbours{members: []membership.Member{
		dead, forwarder, waiting, voterIn("old", "own"), voterIn("other", "unrelated"), voterIn(child, "leaderless"), voterIn(child, "moved"),
	}}
	r := recoveryOn(t, voterOf(t, "old", oldServer))
	r.cfg.Gossip, r.cfg.Network = n, n
	rival := r.findRival(t.Context(), r.relatives())
	if want := []string{"leaderless", "moved"}; rival != "" || !slices.Equal(slices.Sorted(slices.Values(n.asked)), want) {
		t.Errorf("it asks %q, and finds the rival %q; want %q, and none", n.asked, rival, want)
	}
}

// A rival that comes and goes costs the log no more errors than one that stays.
func TestRivalIsLoggedOnceAMinute(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	for second, wantEnds := range map[string]int{"old-1-aa": 1, "": 3} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			r := recoveryOn(t, d)
			r.cfg.Reached, r.cfg.Log = func() bool { return true }, slog.New(slog.NewTextHandler(&log, nil))
			ctx, cancel := context.WithCancel(t.Context())
			var watching sync.WaitGroup
			watching.Go(func() { _ = r.WatchRivals(ctx) })
			for range 8 {
				r.HearRival("old-1-aa")
				time.Sleep(10 * time.Second)
				r.HearRival(second)
				time.Sleep(10 * time.Second)
			}
			r.HearRival("")
			time.Sleep(time.Hour)
			cancel()
			watching.Wait()
			errs, ends := strings.Count(log.String(), "this host is in the old cluster"), strings.Count(log.String(), "has lost its leader")
			if errs != 3 || ends != wantEnds {
				t.Errorf("in 160 s, the log has %d errors and %d ends, want 3 and %d:\n%s", errs, ends, wantEnds, &log)
			}
		})
	}
}

// A failover must not end the notice, and a leader that is elected after an outage must not repeat an old one.
func TestNextLeaderRepeatsARecentRival(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	synctest.Test(t, func(t *testing.T) {
		const rival = "old-1-aa"
		r, began := recoveryOn(t, d), time.Now()
		r.cfg.Clock = func() time.Duration { return time.Since(began) }
		r.cfg.Reached = func() bool { return time.Since(began) < time.Minute }
		r.HearRival(rival)
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { _ = r.Watch(ctx) })
		watching.Go(func() { _ = r.WatchRivals(ctx) })
		time.Sleep(time.Minute + 3*time.Second)
		afterFailover := r.RivalFound()
		time.Sleep(10 * time.Second)
		if afterOutage := r.RivalFound(); afterFailover != rival || afterOutage != "" {
			t.Errorf("it would report %q after a failover and %q after an outage, want %q and nothing", afterFailover, afterOutage, rival)
		}
		cancel()
		watching.Wait()
	})
}
