package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// The leader's host loses its power, so the others notice only that it is silent. They elect
// another leader as soon as they call it silent, and in one election. Once in a thousand times, a
// voter whose own timeout ends starts an election at the same moment, and the votes split. So one
// of the six times may differ.
func TestSilentLeaderIsReplacedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 2, nil)
		defer c.close()
		var late []time.Duration
		for range 6 {
			m, l := c.leader()
			c.caughtUp()
			began := time.Now()
			c.net.Cut(m.addr, c.addrs(m)...)
			_, next := c.leader(m)
			if took := time.Since(began); took > m.node.silentAfter()+250*time.Millisecond || next.Term() != l.Term()+1 {
				late = append(late, took)
			}
			c.net.Heal()
			time.Sleep(3 * time.Second)
		}
		if len(late) > 1 {
			t.Errorf("not in one election, or too late: after %v", late)
		}
	})
}

// Two of five voters hear nothing from the leader, and the others do. Then it goes on leading.
func TestLeaderIsSilentOnlyForSome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		m, l := c.leader()
		c.caughtUp()
		others := c.followers(m)
		for range 10 {
			c.net.Cut(m.addr, others[0].addr, others[1].addr)
			time.Sleep(2 * time.Second)
			c.net.Heal()
			time.Sleep(2 * time.Second)
		}
		if m.side.leadership() != l || m.node.Term() != l.Term() {
			t.Errorf("term %d after term %d", m.node.Term(), l.Term())
		}
	})
}

// The leader falls silent while both followers write. If they took their turns meanwhile, both would become
// candidates when the writes end.
func TestSilentLeaderIsNotReplacedDuringAWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 3)
		defer c.closePatient()
		old, l := c.leader()
		time.Sleep(2 * time.Second)
		for _, m := range c.followers(old) {
			m.setWriteTime(3 * time.Second)
		}
		go propose(t, l, acquire("last"))
		time.Sleep(10 * time.Millisecond)
		c.net.Cut(old.addr, c.addrs(old)...)
		time.Sleep(2900 * time.Millisecond)
		for _, m := range c.followers(old) {
			if !m.node.leaderIsSilent() || m.node.leaderDied.Load() != 0 {
				t.Errorf("%s hears the leader, or has taken its turn", m.id)
			}
		}
	})
}
