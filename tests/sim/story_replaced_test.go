package sim

import (
	"context"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// toldToStop reports whether the application has heard of a revocation.
func (h *Handle) toldToStop() bool {
	select {
	case <-h.Lock.Revoked():
		return true
	default:
		return false
	}
}

// A drill with production's key stops production, and is disowned at once. All holders are told to stop. One job cannot
// be cancelled: nobody gets its lock before the deadline that it had. Others stop, and keep their minimum times. A
// plain lock and a wait go on.
func TestStoryMistakenDrillUnderAJob(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		const ttl, least = 2 * time.Minute, time.Hour
		ctx := context.Background()
		stubborn := c.lock(c.open(c.Forwarders[0], "stubborn", ttl), "job")
		next := c.queue(ctx, c.open(c.Forwarders[1], "next", ttl), "job")
		cron := c.openLines(c.Leader(), "cron")
		timed := c.lockByLines(cron, line{Name: "nightly", HoldAtLeast: new(int(least.Milliseconds()))})
		obedient, err := c.open(c.Leader(), "obedient", ttl).Lock(ctx, "hourly", raftlock.WithHoldAtLeast(least))
		c.must("lock", err)
		_, err = c.plainTake(ctx, c.Forwarders[0], "curl", "", 10*time.Minute)
		c.must("plain lock", err)
		cut, undo := c.recoverByMistake()
		voters := c.votersBut(cut)
		before := stubborn.Until()

		undo()
		c.awaitStop(voters...)
		c.Wait(3*time.Second, "holders that are told to stop", func() bool { return stubborn.toldToStop() && obedient.toldToStop() })
		deadline := stubborn.Until()
		if why := stubborn.Lock.Wanted().Why; !stubborn.Valid() || deadline < before || why == "" {
			c.Fatal("valid: %t, until %v, which was %v; the reason is %q", stubborn.Valid(), deadline, before, why)
		}
		obedient.StartUnlock()
		timed.unlock("")

		cut.Host.PowerOff()
		_, err = voters[0].Agent().Recovery().Disown(ctx, true)
		c.must("disown", err)
		c.served(voters[0].Agent().ClusterID(), c.Forwarders...)
		if fresh := c.lock(c.open(c.Forwarders[0], "fresh", ttl), "y"); fresh.toldToStop() {
			c.Fatal("a holder after the disown is told to stop")
		}
		time.Sleep(deadline - c.W.Now() - time.Second)
		if !stubborn.Valid() || c.token("job") != stubborn.Token {
			c.Fatal("just before its deadline, the job's lock is valid: %t, and has the token %d", stubborn.Valid(), c.token("job"))
		}
		if c.take(next, 10*time.Second); stubborn.Valid() {
			c.Fatal("the lock has two holders")
		}
		for _, name := range []string{"nightly", "hourly", "x"} {
			if info, taken := c.info(name); !taken || info.Revoked {
				c.Fatal("%s is taken: %t, and revoked: %t", name, taken, info.Revoked)
			}
		}
	}, threeVoters)
}

// A forwarder was away during the recovery, and no old voter is left to tell it. It asks the recovered cluster itself.
func TestStoryLeftForwarderTellsItsHolders(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		away := c.Forwarders[0]
		held := c.lock(c.open(away, "holder", ttlOfRecovery), "x")
		undo := c.W.Net.Isolate(away.Host)
		recovered := c.recoverAt(c.loseVoters())
		time.Sleep(time.Minute)
		if held.toldToStop() {
			c.Fatal("gossip alone has stopped the holder")
		}
		undo()
		c.Wait(10*time.Second, "holder that is told to stop", held.toldToStop)
		_, err := away.Agent().Recovery().Follow(context.Background(), "")
		c.must("follow", err)
		c.served(recovered, away)
	}, threeVoters)
}

// The old cluster has the higher tokens. It restarts within reach of the recovered one, so it never runs Raft again.
func TestStoryHeldBackVoterReportsItsTokens(t *testing.T) {
	for _, follows := range []bool{false, true} {
		story(t, func(c *Cluster) {
			c.Checks.blind()
			cut, undo := c.recoverByMistake()
			c.restoreItself(cut, 0)
			time.Sleep(3 * time.Minute) // a spare host takes the lost vote
			old := c.otherThan(cut)
			for _, m := range c.Members() {
				c.Pool.Hide(m.Host, cut.Host, m != cut)
			}
			c.restoreItself(old, 5e15)
			theirs := c.nextToken(old)
			for _, m := range c.Members() {
				if m != cut {
					m.Host.PowerOff()
				}
			}
			undo()
			c.Pool.Hide(old.Host, cut.Host, false)
			old.Host.Restart()
			if follows { // before the agent has asked by itself
				time.Sleep(2 * time.Second)
				_, err := old.Agent().Recovery().Follow(context.Background(), "")
				c.must("follow", err)
			}
			time.Sleep(10 * time.Second)
			c.tokensAreAbove(cut, theirs)
		}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates, cfg.ReplaceAfter = 3, 1, 30*time.Second })
	}
}
