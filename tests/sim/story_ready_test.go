package sim

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"
)

// withSpareHost runs a story on three voters that are ready, and a host that has not started yet.
func withSpareHost(t *testing.T, f func(c *Cluster, spare *Member), tunes ...func(*ClusterConfig)) {
	t.Helper()
	story(t, func(c *Cluster) {
		c.Candidates[0].Host.Lose()
		c.waitReady(time.Minute, c.Voters...)
		time.Sleep(5 * time.Second)
		f(c, c.Candidates[0])
	}, append([]func(*ClusterConfig){byDefault, func(cfg *ClusterConfig) { cfg.Candidates = 1 }}, tunes...)...)
}

// A voter is switched off, and a new host starts before the leader has noticed. The new agent is
// ready only when it has the vote. How soon the leader notices depends on the moment within its
// period of one second.
func TestStoryNewAgentWaitsForAVoterThatWasSwitchedOff(t *testing.T) {
	for moment := time.Duration(0); moment < time.Second; moment += 200 * time.Millisecond {
		t.Run(moment.String(), func(t *testing.T) {
			withSpareHost(t, func(c *Cluster, m *Member) {
				time.Sleep(moment)
				old := c.otherThan(c.Leader())
				old.Host.Lose()
				m.startEmpty(true, true)
				c.waitReady(15*time.Second, m)
				if voters, _ := c.roles(); len(voters) != 3 || !voters[m.Host.Name] || voters[old.Host.Name] {
					c.Fatal("%s is ready, and the voters are %v", m.Host.Name, voters)
				}
			})
		})
	}
}

// A voter's disk is wiped. Its old server is removed before the new one can be added, and the agent
// is not ready in between. Then its vote counts fully, so the next election is a fast one.
func TestStoryWipedVoterIsReadyWhenItVotes(t *testing.T) {
	withSpareHost(t, func(c *Cluster, _ *Member) {
		for _, m := range slices.Repeat(c.Voters, 3) {
			m.Host.Crash()
			m.startEmpty(false, false)
			c.waitReady(15*time.Second, m)
			if voters, _ := c.roles(); len(voters) != 3 || !voters[m.Host.Name] || !m.node().LogVerified() {
				c.Fatal("%s is ready, and the voters are %v; it has verified its log: %t", m.Host.Name, voters, m.node() != nil && m.node().LogVerified())
			}
		}
	})
}

// A voter is switched off, and a new host gets its address. The leader may still have the link of the
// old agent, because nothing has closed it. The new agent waits for its vote all the same.
func TestStoryNewAgentAtTheAddressOfAVoterThatWasSwitchedOff(t *testing.T) {
	for _, pause := range []time.Duration{3 * time.Second, 6 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			withSpareHost(t, func(c *Cluster, _ *Member) {
				m := c.otherThan(c.Leader())
				m.Host.Lose()
				time.Sleep(pause)
				m.startEmpty(true, false)
				c.waitReady(readyWithin, m)
				if spare := c.spareVoters(); spare < 1 {
					c.Fatal("%s is ready, and %d more voters may stop", m.Host.Name, spare)
				}
			})
		})
	}
}

// A voter was away for so long that Raft seldom tries to reach it. When it is back, it is ready only
// when the leader counts it again, and it keeps its vote.
func TestStoryRestartedVoterIsReadyWhenItCounts(t *testing.T) {
	for name, after := range map[string]time.Duration{"by default": 10 * time.Minute, "with replacements off": 0} {
		t.Run(name, func(t *testing.T) {
			withSpareHost(t, func(c *Cluster, standby *Member) {
				standby.startEmpty(true, true)
				c.waitReady(readyWithin, standby)
				m := c.otherThan(c.Leader())
				m.Host.PowerOff()
				time.Sleep(time.Minute)
				c.lock(c.open(c.Forwarders[0], "a", 10*time.Second), "x")
				entry := c.Leader().node().CommitIndex()
				m.Host.Restart()
				c.waitReady(readyWithin, m)
				if end := m.node().LogEnd().Index; end <= entry || !c.isVoter(m) {
					c.Fatal("%s is ready, and has %d of more than %d entries; it votes: %t", m.Host.Name, end, entry, c.isVoter(m))
				}
			}, func(cfg *ClusterConfig) { cfg.ReplaceAfter = after })
		})
	}
}

// All agents are restarted in turn, twice: each as soon as the one before is ready, and then without
// waiting. No vote moves, although standbys could take it.
func TestStoryPromptRollingRestartMovesNoVote(t *testing.T) {
	story(t, func(c *Cluster) {
		c.waitReady(time.Minute, c.Members()...)
		time.Sleep(10 * time.Second)
		before, _ := c.roles()
		for _, waits := range []bool{true, false} {
			for _, m := range c.Members() {
				m.terminate()
				time.Sleep(3 * time.Second)
				m.Host.Restart()
				if waits {
					c.waitReady(readyWithin, m)
				}
			}
			c.waitReady(readyWithin, c.Members()...)
			if voters, _ := c.roles(); !maps.Equal(voters, before) {
				c.Fatal("the voters were %v, and are %v", before, voters)
			}
		}
	}, byDefault, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates = 5, 2 })
}

// An administrator has set --replace-after. A dead voter keeps its vote for that long, and the new
// agent waits.
func TestStoryNewAgentWaitsForReplaceAfter(t *testing.T) {
	withSpareHost(t, func(c *Cluster, m *Member) {
		old := c.otherThan(c.Leader())
		old.Host.Lose()
		m.startEmpty(true, true)
		time.Sleep(110 * time.Second)
		if m.ready() || !c.isVoter(old) {
			c.Fatal("%s is ready: %t; %s votes: %t", m.Host.Name, m.ready(), old.Host.Name, c.isVoter(old))
		}
		c.waitReady(15*time.Second, m)
	}, func(cfg *ClusterConfig) { cfg.ReplaceAfter, cfg.ReplaceSooner = 2*time.Minute, false })
}

// A voter is dead. Agents that cannot repair that do not wait for it, and agents that were ready
// stay ready.
func TestStoryAgentsThatNeedNotWait(t *testing.T) {
	for name, c := range map[string]struct {
		after time.Duration
		start func(c *Cluster, spare *Member) *Member
	}{
		"a forwarder":                     {10 * time.Minute, func(c *Cluster, _ *Member) *Member { return c.Forwarders[0] }},
		"no agent can take the vote":      {10 * time.Minute, func(c *Cluster, _ *Member) *Member { return c.Leader() }},
		"voters are never to be replaced": {0, func(_ *Cluster, spare *Member) *Member { return spare }},
	} {
		after, start := c.after, c.start
		t.Run(name, func(t *testing.T) {
			withSpareHost(t, func(c *Cluster, spare *Member) {
				old := c.otherThan(c.Leader())
				old.Host.Lose()
				time.Sleep(5 * time.Second)
				for _, m := range c.Voters {
					if m != old && !m.ready() {
						c.Fatal("%s is not ready any more", m.Host.Name)
					}
				}
				m := start(c, spare)
				m.Host.Restart()
				c.waitReady(15*time.Second, m)
				if !c.isVoter(old) {
					c.Fatal("%s was removed", old.Host.Name)
				}
			}, func(cfg *ClusterConfig) { cfg.Voters, cfg.ReplaceAfter = 5, after })
		})
	}
}

// The old host is drained as soon as the new one is ready. The drain ends only when the vote has
// moved, also if the leadership has to move first.
func TestStoryDrainWaitsForANewHost(t *testing.T) {
	for name, leads := range map[string]bool{"a follower": false, "the leader": true} {
		t.Run(name, func(t *testing.T) {
			withSpareHost(t, func(c *Cluster, m *Member) {
				old := c.Leader()
				if !leads {
					old = c.otherThan(old)
				}
				old.Agent().Sessions().Leave()
				m.startEmpty(true, true)
				c.Wait(time.Minute, "link of the new agent", m.Agent().Sessions().LeaderAnswered)
				time.Sleep(time.Second) // the leader's next look
				c.Wait(time.Minute, "end of the drain", func() bool { return c.drain(old).Ready })
				if c.isVoter(old) {
					c.Fatal("%s can be stopped, and still votes", old.Host.Name)
				}
			})
		})
	}
}

// All hosts are drained at the same time, and each is rebooted when its drain has ended. Only one at
// a time refuses locks, and that one is not ready.
func TestStoryAllHostsAreDrainedAtOnce(t *testing.T) {
	story(t, func(c *Cluster) {
		c.waitReady(time.Minute, c.Voters...)
		waiting := make(map[*Member]bool)
		for _, m := range c.Voters {
			waiting[m] = true
			m.Agent().Sessions().Leave()
		}
		for len(waiting) > 0 {
			var first *Member
			c.Wait(time.Minute, "host that can be stopped", func() bool {
				for _, m := range c.Voters {
					if waiting[m] && c.drain(m).Ready {
						first = m
					}
				}
				return first != nil
			})
			delete(waiting, first)
			for m := range waiting {
				if r := c.drain(m); r.Ready || !r.WaitsForTurn || first.ready() {
					c.Fatal("it is the turn of %s, which is ready: %t; %s says %v", first.Host.Name, first.ready(), m.Host.Name, r)
				}
				c.waitReady(readyWithin, m)
				a := c.open(m, m.Host.Name+"-after-"+first.Host.Name, ttlOfMembers)
				c.must("release x", c.lock(a, "x").Unlock(context.Background()))
			}
			first.terminate()
			time.Sleep(5 * time.Second)
			first.Host.Restart()
		}
	}, byDefault)
}
