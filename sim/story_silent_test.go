package sim

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/tests/needs"
)

// silence is what the others notice when the leader's host has lost its power. All times count
// from then.
type silence struct {
	elected time.Duration // until another server leads
	found   time.Duration // until the last agent has linked to it
	pause   time.Duration // the longest time for which an application got no lock
}

// leaderFallsSilent lets an application at each of the other agents lock and unlock all the time,
// while the leader's host loses its power.
func leaderFallsSilent(c *Cluster) (s silence) {
	old := c.Leader()
	stop, cancel := context.WithCancel(context.Background())
	defer cancel()
	var others []*Member
	var paces []*pace
	for _, m := range c.Members() {
		if m != old {
			others = append(others, m)
			paces = append(paces, c.paced(c.open(m, "at-"+m.Host.Name, 10*time.Second), stop))
		}
	}
	time.Sleep(3*time.Second + time.Duration(c.W.Rand("silence").Int64N(int64(time.Second))))
	for _, p := range paces {
		p.pause()
	}
	term := old.Agent().Node().Term()
	old.Host.PowerOff()
	began := c.W.Now()
	follows := func(m *Member) bool {
		_, _, now, linked := m.Agent().LeaderLink()
		return linked && now > term
	}
	for ; s.found == 0; time.Sleep(time.Millisecond) {
		since := c.W.Now() - began
		if s.elected == 0 && c.Leader() != nil {
			s.elected = since
		}
		if !slices.ContainsFunc(others, func(m *Member) bool { return !follows(m) }) {
			s.found = since
		}
		if since > time.Minute {
			c.Fatal("after %v, not all agents have a leader", since)
		}
	}
	time.Sleep(time.Second)
	for _, p := range paces {
		s.pause = max(s.pause, p.pause())
	}
	cancel()
	for _, p := range paces {
		<-p.done
	}
	return s
}

// The leader's host loses its power. No connection breaks, so the others notice only that it is
// silent. An election may fail by chance, so only the median is bounded. RAFTLOCK_SCHEDULES says how
// often this is tried.
func TestStorySilentLeader(t *testing.T) {
	needs.Long(t)
	var all []silence
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_SCHEDULES", 7); seed++ {
		synctest.Test(t, func(t *testing.T) {
			c := NewCluster(New(t, seed), ClusterConfig{Voters: 5, Forwarders: 1, Consensus: func(cfg *consensus.Config) {
				cfg.HeartbeatTimeout, cfg.LeaderLease = 750*time.Millisecond, 750*time.Millisecond // as the program has it
			}})
			defer c.Close()
			c.WaitLeader(2 * time.Minute)
			all = append(all, leaderFallsSilent(c))
		})
	}
	for _, part := range []struct {
		name string
		most time.Duration
		of   func(silence) time.Duration
	}{
		{"until another server leads", 1200 * time.Millisecond, func(s silence) time.Duration { return s.elected }},
		{"from then until all agents have found it", 250 * time.Millisecond, func(s silence) time.Duration { return s.found - s.elected }},
		{"an application gets no lock", 1400 * time.Millisecond, func(s silence) time.Duration { return s.pause }},
	} {
		var times []time.Duration
		for _, s := range all {
			times = append(times, part.of(s).Round(time.Millisecond))
		}
		slices.Sort(times)
		median, worst := times[len(times)/2], times[len(times)-1]
		t.Logf("%s: median %v, worst %v", part.name, median, worst)
		if median > part.most {
			t.Errorf("%s: %v, not %v", part.name, median, part.most)
		}
	}
}
