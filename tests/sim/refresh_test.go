package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// readyWithin is how long a new agent may take to become ready with default settings: an election,
// ten seconds for a silent voter, and Raft's back-off towards a voter that was away.
const readyWithin = 25 * time.Second

// byDefault is a cluster of three voters and a forwarder, with the default of --replace-after.
func byDefault(cfg *ClusterConfig) {
	cfg.Voters, cfg.Forwarders, cfg.ReplaceAfter, cfg.ReplaceSooner = 3, 1, 10*time.Minute, true
}

// ready reports whether /readyz of the member's agent would answer 200.
func (m *Member) ready() bool {
	a := m.Agent()
	_, draining := a.Sessions().Draining()
	return m.Host.Up() && a.Sessions().LeaderAnswered() && a.Behind() == 0 && a.Starting() == "" && !draining
}

// terminate stops an agent as SIGTERM does.
func (m *Member) terminate() {
	_ = m.Agent().HandOver(context.Background()) // if it fails, there is an election
	m.Host.Crash()
}

// startEmpty starts a host that is down with an empty disk, and perhaps as another host.
func (m *Member) startEmpty(newName, newAddress bool) {
	if newName {
		m.name = fmt.Sprintf("%s-%d", m.Host.Name, m.Host.Incarnation())
	}
	if newAddress {
		m.c.W.NewAddr(m.Host)
	}
	m.blank.Store(true)
	m.Host.Disk.Wipe()
	m.Host.Restart()
}

// TestRefresh stops a host, starts another one, waits until that is ready, and so on. The cluster
// must keep its majority, and a lock on a host that stays. If there are more hosts than voters, each
// new host has started before an old one stops. It runs RAFTLOCK_REFRESHES clusters. The first seed
// is RAFTLOCK_SEED.
func TestRefresh(t *testing.T) {
	needs.Only(t, "search")
	needs.Long(t)
	t.Parallel()
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_REFRESHES", 4); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { refresh(t, New(t, seed)) })
		})
	}
}

func refresh(t *testing.T, w *World) {
	var cfg ClusterConfig
	byDefault(&cfg)
	rng := w.Rand("refresh")
	cfg.Voters, cfg.Candidates, cfg.Zones = one(rng, []int{3, 3, 5}), 1+rng.IntN(5), one(rng, []int{0, 0, 3})
	c := NewCluster(w, cfg)
	defer c.Close()
	down := []*Member{c.Candidates[0]}
	down[0].Host.Lose()
	up := slices.Concat(c.Voters, c.Candidates[1:])
	c.waitReady(2*time.Minute, up...)
	held := c.lock(c.open(c.Forwarders[0], "holder", 10*time.Second), "x")
	pauses := []time.Duration{0, 0, 0, 50 * time.Millisecond, time.Second, 15 * time.Second}
	var longest time.Duration
	for range 12 {
		old := one(rng, up)
		if l := c.Leader(); l != nil && rng.IntN(3) == 0 {
			old = l
		}
		if rng.IntN(2) == 0 {
			old.terminate()
		} else {
			old.Host.Lose()
		}
		up, down = slices.DeleteFunc(up, func(m *Member) bool { return m == old }), append(down, old)
		time.Sleep(one(rng, pauses))

		next, began := one(rng, down), w.Now()
		if rng.IntN(5) == 0 {
			next.Host.Restart()
		} else {
			next.startEmpty(rng.IntN(3) > 0, rng.IntN(3) > 0)
		}
		up, down = append(up, next), slices.DeleteFunc(down, func(m *Member) bool { return m == next })
		c.waitReady(readyWithin, next)
		longest = max(longest, w.Now()-began)
		if spare := c.spareVoters(); spare < 1 {
			c.Fatal("%s is ready, and %d more voters may stop", next.Host.Name, spare)
		}
		time.Sleep(one(rng, pauses))
	}
	if c.WaitLeader(time.Minute); !held.Valid() || c.token("x") != held.Token {
		c.Fatal("the lock is lost")
	}
	t.Logf("%d voters, %d hosts: the longest start took %v", cfg.Voters, len(up), longest)
}
