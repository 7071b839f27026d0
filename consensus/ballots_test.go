package consensus

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// patientCluster is a cluster whose messages have the real transport's timeout, and whose nodes know their disks' delay.
func patientCluster(t *testing.T, voters int) *cluster {
	c := newCluster(t, voters, 0, func(cfg *Config) {
		disk := cfg.Logs.(interface{ WriteTime() time.Duration })
		cfg.Observe, cfg.DiskDelay = nil, func() time.Duration { return disk.WriteTime() / 2 } // a write stands for a transaction
	})
	c.net.Change(func() { c.net.Timeout = 10 * time.Second })
	return c
}

// closePatient is close for a patientCluster. A node waits for its messages, of which each could take long.
func (c *cluster) closePatient() {
	c.net.Change(func() { c.net.Timeout = 100 * time.Millisecond })
	for _, m := range c.members {
		m.setWriteTime(0)
	}
	time.Sleep(10 * time.Second)
	c.close()
}

func (m *member) setWriteTime(d time.Duration) { m.disk.Change(func() { m.disk.Delay = d }) }

// delayVotes delays the answers to requests for votes and pre-votes.
func (c *cluster) delayVotes(delay func(to raft.ServerAddress, preVote bool) time.Duration) {
	c.net.Change(func() {
		c.net.Reply = func(_, to raft.ServerAddress, q any) {
			switch q.(type) {
			case *raft.RequestPreVoteRequest:
				time.Sleep(delay(to, true))
			case *raft.RequestVoteRequest:
				time.Sleep(delay(to, false))
			}
		}
	})
}

// onlyCandidate prevents early elections, lets nobody else ask for pre-votes, and counts the member's own ballots.
func (c *cluster) onlyCandidate(m *member) (ballots *atomic.Int64) {
	ballots = new(atomic.Int64)
	var last atomic.Pointer[raft.RequestPreVoteRequest]
	c.net.Change(func() {
		c.net.Allow = func(from, _ raft.ServerAddress, request any) bool {
			q, preVote := request.(*raft.RequestPreVoteRequest)
			if preVote && from == m.addr && last.Swap(q) != q {
				ballots.Add(1)
			}
			_, early := request.(*raft.TimeoutNowRequest)
			return !early && (!preVote || from == m.addr)
		}
	})
	return ballots
}

// The answers are slow for a reason that no disk shows. The extra time ends when a leader is elected, or when
// it was not needed for long. A ballot that gets no answer then ends as soon as ever.
func TestElectionThatLackedTimeGetsMore(t *testing.T) {
	for _, elected := range []bool{true, false} {
		bubble(t, func(t *testing.T) {
			c := patientCluster(t, 3)
			defer c.closePatient()
			old, _ := c.leader()
			time.Sleep(2 * time.Second)
			candidate, voter := c.followers(old)[0], c.followers(old)[1]
			ballots := c.onlyCandidate(candidate)
			c.delayVotes(func(raft.ServerAddress, bool) time.Duration { return 3 * time.Second })
			c.stop(old)
			if elected {
				c.leader(old)
				time.Sleep(2 * time.Second)
				c.net.Cut(voter.addr, candidate.addr)
			} else {
				until(t, "a late answer", func() bool { return candidate.node.ballots.extraTime(voter.id) > 0 })
				c.net.Cut(voter.addr, candidate.addr)
				time.Sleep((lateTimeouts + 5) * time.Second)
			}
			ballots.Store(0)
			time.Sleep(20 * time.Second)
			if n := ballots.Load(); n < 8 {
				t.Errorf("elected %t: %d ballots in 20 s", elected, n)
			}
		})
	}
}

// A disk that hangs must not keep a ballot open for ever.
func TestBallotHasABound(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 3)
		defer c.closePatient()
		old, _ := c.leader()
		time.Sleep(2 * time.Second)
		candidate := c.followers(old)[0]
		ballots := c.onlyCandidate(candidate)
		release := make(chan struct{})
		defer close(release)
		candidate.disk.Change(func() { candidate.disk.Hold = release })
		c.stop(old)
		until(t, "the candidate writes its vote", candidate.node.raft.StoresOwnVote)
		before := ballots.Load()
		time.Sleep(ballotTimeouts * time.Second)
		if ballots.Load() != before {
			t.Error("it has not waited for its disk")
		}
		time.Sleep(2 * time.Second)
		if ballots.Load() == before {
			t.Error("it waits for ever")
		}
	})
}

// Of five voters, two are gone, and one has a slow disk. Each of the other two votes for the other at once,
// and then times out long before the slow one has voted.
func TestFastVoterDoesNotCancelASlowElection(t *testing.T) {
	for range 5 {
		bubble(t, func(t *testing.T) {
			c := patientCluster(t, 5)
			defer c.closePatient()
			old, l := c.leader()
			time.Sleep(2 * time.Second)
			f := c.followers(old)
			f[0].setWriteTime(1600 * time.Millisecond)
			c.net.Change(func() {
				c.net.Latency = 4 * time.Millisecond
				c.net.Allow = func(from, _ raft.ServerAddress, q any) bool {
					_, preVote := q.(*raft.RequestPreVoteRequest)
					_, early := q.(*raft.TimeoutNowRequest)
					return !early && (!preVote || from != f[0].addr)
				}
			})
			c.stop(f[1])
			c.stop(old)
			// The first ballot that gets a fast vote must win. An earlier one may have split.
			until(t, "a fast vote", func() bool {
				term := f[2].node.Term()
				return term > l.Term() && term == f[3].node.Term() && (f[2].node.State() == raft.Follower) != (f[3].node.State() == raft.Follower)
			})
			term := f[2].node.Term()
			time.Sleep(20 * time.Second)
			if _, next := c.leader(old); next.Term() != term {
				t.Errorf("term %d follows the ballot of term %d", next.Term(), term)
			}
		})
	}
}

// Raft counts a restored voter's pre-vote, although the one that completes the majority comes much later.
func TestSlowBallotWithAnUnverifiedVoteUsesAnUnusedTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 5)
		defer c.closePatient()
		old, l := c.leader()
		time.Sleep(2 * time.Second)
		f := c.followers(old)
		candidate, restored, late := f[0], f[1], f[2]
		backup := restored.image(t)
		c.onlyCandidate(candidate)
		c.delayVotes(func(to raft.ServerAddress, preVote bool) time.Duration {
			if preVote && to == late.addr {
				return 3 * time.Second
			}
			return 0
		})
		c.stop(f[3])
		c.stop(old)
		c.stop(restored)
		c.restore(restored, backup)
		if _, next := c.leader(old); next.Term() < l.Term()+1<<30 {
			t.Errorf("term %d follows term %d", next.Term(), l.Term())
		}
	})
}

// Verified voters win the pre-vote, so the term is an ordinary one. A restored voter then votes sooner than
// one of them. It may have voted in that term before.
func TestUnverifiedVoteDoesNotCountInAnOrdinaryTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 5)
		defer c.closePatient()
		old, l := c.leader()
		time.Sleep(2 * time.Second)
		f := c.followers(old)
		candidate, restored, slow := f[0], f[1], f[2]
		backup := restored.image(t)
		c.onlyCandidate(candidate)
		c.delayVotes(func(to raft.ServerAddress, preVote bool) time.Duration {
			if preVote && to == restored.addr {
				return 5 * time.Second
			}
			return 0
		})
		slow.setWriteTime(time.Second)
		c.stop(old)
		c.stop(restored)
		c.restore(restored, backup)
		_, next := c.leader(old)
		if voted, _ := slow.disk.GetUint64([]byte("LastVoteTerm")); next.Term() < l.Term()+1<<30 && voted != next.Term() {
			t.Errorf("an unverified vote has decided term %d, which follows term %d", next.Term(), l.Term())
		}
	})
}

// forgetEntry commits the lock "kept" on three of five voters. It then stops the leader, and restores the first follower
// from an earlier backup. It returns the old leader, and the one server that still has the entry.
func (c *cluster) forgetEntry(t *testing.T) (old, remembers *member) {
	old, l := c.leader()
	f := c.followers(old)
	restored, remembers := f[0], f[1]
	time.Sleep(2 * time.Second)
	backup := restored.image(t)
	for _, m := range f[2:] {
		c.net.Cut(m.addr, c.addrs(m)...)
	}
	mustPropose(t, l, "kept")
	c.net.Change(func() { c.net.Timeout = 100 * time.Millisecond }) // or stopping would wait for the lost messages
	time.Sleep(10 * time.Second)
	c.stop(restored)
	c.stop(old)
	c.net.Change(func() { c.net.Timeout = 10 * time.Second })
	c.net.Heal()
	c.restore(restored, backup)
	return old, remembers
}

// Five voters have slow disks. The leader is gone, and only one other server has the last entry, because a
// third was restored. That server needs several tries, which take longer than ten election timeouts.
func TestLongerLogGetsItsTriesOnSlowDisks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 5)
		defer c.closePatient()
		old, remembers := c.forgetEntry(t)
		f := c.followers(old)
		restored := f[0]
		for _, m := range f {
			m.setWriteTime(800 * time.Millisecond)
		}
		var tries atomic.Int64 // the first five ballots for votes lose their requests
		var last atomic.Pointer[raft.RequestVoteRequest]
		c.net.Change(func() {
			c.net.Allow = func(from, _ raft.ServerAddress, request any) bool {
				q, vote := request.(*raft.RequestVoteRequest)
				if vote && from == remembers.addr && last.Swap(q) != q {
					tries.Add(1)
				}
				return !vote || from != remembers.addr || tries.Load() > 5
			}
		})
		until(t, "a leader or the last try", func() bool {
			return tries.Load() > 5 || f[2].side.leadership() != nil || f[3].side.leadership() != nil || restored.side.leadership() != nil
		})
		if m, _ := c.leader(old); !has(t, m, "kept") {
			t.Errorf("%s leads without an entry that was committed, after %d tries of %s", m.id, tries.Load(), remembers.id)
		}
	})
}

// The real store makes one write at a time, so any other would delay the vote.
func TestAppliedIndexIsNotStoredDuringAVote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 3)
		defer c.closePatient()
		old, l := c.leader()
		time.Sleep(2 * time.Second)
		voter := c.followers(old)[1]
		noted := voter.node.notedApplied()
		for i := 0; voter.node.AppliedIndex() <= noted; i++ { // until there is something to store
			mustPropose(t, l, fmt.Sprint(i))
			noted = voter.node.notedApplied()
		}
		voter.setWriteTime(3 * time.Second)
		c.dies(old)
		time.Sleep(5 * time.Second)
		if !voter.node.raft.Voting() || voter.node.notedApplied() != noted {
			t.Errorf("it votes: %t; the stored index went from %d to %d", voter.node.raft.Voting(), noted, voter.node.notedApplied())
		}
	})
}
