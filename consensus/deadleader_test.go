package consensus

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// dies ends a member's process. The others notice that at once.
func (c *cluster) dies(m *member) {
	c.net.Cut(m.addr, c.addrs(m)...)
	for _, other := range c.members {
		if other != m {
			other.node.LeaderLost(m.id, func(context.Context, uint64) bool { return true })
		}
	}
}

// caughtUp waits until every voter has verified its log, as all do soon after a start.
func (c *cluster) caughtUp() {
	for _, m := range c.members {
		until(c.t, "has verified its log", m.node.LogVerified)
	}
}

// replacesAtOnce ends the leader's process. The others must elect another leader in less time
// than a heartbeat timeout, and in one election.
func (c *cluster) replacesAtOnce() {
	m, l := c.leader()
	c.caughtUp()
	for _, f := range c.followers(m) {
		until(c.t, "has the whole log", func() bool { return f.node.LogEnd() == m.node.LogEnd() })
	}
	began := time.Now()
	c.dies(m)
	_, next := c.leader(m)
	if took := time.Since(began); took > 100*time.Millisecond || next.Term() != l.Term()+1 {
		c.t.Errorf("term %d follows term %d after %v", next.Term(), l.Term(), took)
	}
}

// The leader's process dies, and the others know it. They elect another leader in less time
// than a heartbeat timeout, and in one election.
func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 2, nil)
		defer c.close()
		for range 4 {
			c.replacesAtOnce()
			c.net.Heal()
			time.Sleep(2 * time.Second)
		}
	})
}

// behind answers what a voter would have answered one entry ago.
type behind struct{ Asker }

func (b behind) AskVoter(ctx context.Context, to ServerID, addr string, candidate *Candidate) (Voter, error) {
	v, err := b.Asker.AskVoter(ctx, to, addr, candidate)
	v.LogEnd.Index--
	return v, err
}

// The dead leader's last entry reaches the disks only after the voters have asked each other. So
// each of them thinks that it has the longest log. Still they do not all start an election at once.
func TestDeadLeaderIsReplacedByOneOfManyWhoThinkTheyAreFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, func(cfg *Config) { cfg.Asker = behind{cfg.Asker} })
		defer c.close()
		c.replacesAtOnce()
	})
}

// The voter that should start the election first does not notice that the leader is dead.
// The next one takes its turn.
func TestDeadLeaderIsReplacedByTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		m, _ := c.leader()
		c.caughtUp()
		first := c.members[0]
		if first == m {
			first = c.members[1]
		}
		began := time.Now()
		c.net.Cut(m.addr, c.addrs(m)...)
		for _, other := range c.members {
			if other != m && other != first {
				other.node.LeaderLost(m.id, func(context.Context, uint64) bool { return true })
			}
		}
		if _, _ = c.leader(m); time.Since(began) > 500*time.Millisecond {
			t.Errorf("another leads after %v", time.Since(began))
		}
	})
}

// A link breaks, but the leader's host does not refuse connections, or this server follows
// another leader by now, or it does not vote. Then there is no election.
func TestBrokenLinkIsNoProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		m, l := c.leader()
		c.caughtUp()
		dead := func(context.Context, uint64) bool { return true }
		for i, other := range c.members {
			other.node.LeaderLost(m.id, func(context.Context, uint64) bool { return false })
			other.node.LeaderLost(c.members[(i+1)%3].id, func(context.Context, uint64) bool { return c.members[(i+1)%3] != m })
		}
		c.members[3].node.LeaderLost(m.id, dead)
		m.node.LeaderLost(m.id, dead)
		time.Sleep(time.Second)
		if m.side.leadership() != l || m.node.Term() != l.Term() {
			t.Errorf("term %d after %d", m.node.Term(), l.Term())
		}
	})
}

// Votes of servers that have not verified their logs do not count in an election that begins at
// once. Otherwise two leaders could have the same term.
func TestDoubtedVotesReplaceNobodyAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		c.caughtUp()
		var others []*member
		for _, other := range c.members {
			if other != m {
				others = append(others, other)
			}
		}
		// The last one restarts, and no leader has told it anything yet.
		forgetful := others[1]
		if err := forgetful.node.Close(); err != nil {
			t.Fatal(err)
		}
		c.tune = func(cfg *Config) { cfg.LeaderApplied = func() uint64 { return 0 } }
		c.open(forgetful)
		until(t, "follows", func() bool { id, _ := forgetful.node.LeaderAddr(); return id == m.id })
		c.dies(m)
		_, next := c.leader(m)
		if next.Term() <= l.Term()+2 {
			t.Errorf("term %d follows term %d, with the vote of a server that has not verified its log", next.Term(), l.Term())
		}
	})
}

// The leader's host refuses the connections of some voters, and they hear nothing from it. They are
// no majority, so it goes on leading.
func TestRefusedMinorityDeposesNobody(t *testing.T) {
	for _, size := range []struct{ voters, refused int }{{3, 1}, {5, 1}, {5, 2}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, size.voters, 0, nil)
			defer c.close()
			m, l := c.leader()
			c.caughtUp()
			for _, f := range c.followers(m)[:size.refused] {
				c.net.Cut(m.addr, f.addr)
				f.node.LeaderLost(m.id, func(context.Context, uint64) bool { return true })
			}
			time.Sleep(5 * time.Second)
			if m.side.leadership() != l || m.node.Term() != l.Term() {
				t.Errorf("%+v: term %d after term %d", size, m.node.Term(), l.Term())
			}
		})
	}
}

// Each voter is refused once, at different times. That does not add up to a majority.
func TestRefusalsDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		c.caughtUp()
		for _, f := range c.followers(m) {
			f.node.LeaderLost(m.id, func(context.Context, uint64) bool { return true })
			time.Sleep(2 * time.Second)
		}
		if m.side.leadership() != l || m.node.Term() != l.Term() {
			t.Errorf("term %d after term %d", m.node.Term(), l.Term())
		}
	})
}

// Two voters start an election at once. The loser follows the winner as soon as it hears from it, also
// if it needs a snapshot.
func TestLoserOfAFastElectionFollows(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 5, 0, func(cfg *Config) { cfg.TrailingLogs = 2 })
			defer c.close()
			m, l := c.leader()
			c.caughtUp()
			others := c.followers(m)
			loser, winner := others[0], others[1]
			c.net.Cut(m.addr, loser.addr)
			for i := range 10 {
				propose(t, l, acquire(fmt.Sprint("x", i)))
			}
			time.Sleep(600 * time.Millisecond) // until the others have applied all of it
			if snapshot {
				if err := winner.node.raft.Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
			}
			c.net.Cut(m.addr, c.addrs(m)...)
			var both sync.WaitGroup
			both.Go(func() { _ = loser.node.raft.StartElection() })
			both.Go(func() { _ = winner.node.raft.StartElection() })
			both.Wait()
			_, next := c.leader(m)
			time.Sleep(300 * time.Millisecond)
			if next.Term() != l.Term()+1 || loser.node.Elections() == 0 {
				t.Fatalf("not one election with two candidates: term %d follows term %d", next.Term(), l.Term())
			}
			if state := loser.node.State(); state != raft.Follower || loser.node.LogEnd() != winner.node.LogEnd() {
				t.Errorf("snapshot %v: the loser is a %v, and its log ends at %v", snapshot, state, loser.node.LogEnd())
			}
			select {
			case err := <-loser.fatal:
				t.Errorf("the loser stops: %v", err)
			default:
			}
		})
	}
}

// The first voter in the list has a slow disk. It would get all votes, and then keep the cluster waiting.
func TestDeadLeaderIsReplacedByAFastVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := patientCluster(t, 5)
		defer c.closePatient()
		for _, m := range c.members {
			m.setWriteTime(time.Millisecond)
		}
		old, _ := c.leader()
		time.Sleep(2 * time.Second)
		c.followers(old)[0].setWriteTime(time.Second)
		c.replacesAtOnce()
	})
}

// The leader dies while both followers write its last entry. If they took their turns meanwhile, both
// would become candidates when the writes end.
func TestDeadLeaderIsReplacedAfterItsLastWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := patientCluster(t, 3)
		defer c.closePatient()
		old, l := c.leader()
		time.Sleep(2 * time.Second)
		for _, m := range c.followers(old) {
			m.setWriteTime(600 * time.Millisecond)
		}
		go propose(t, l, acquire("last"))
		time.Sleep(10 * time.Millisecond)
		c.dies(old)
		if _, next := c.leader(old); next.Term() != l.Term()+1 {
			t.Errorf("term %d follows term %d", next.Term(), l.Term())
		}
	})
}
