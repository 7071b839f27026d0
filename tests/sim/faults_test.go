package sim

import (
	"bytes"
	"context"
	"runtime"
	"testing"
	"time"
)

// The disks of all followers hang, and two faults tell the leader to hand over. Neither transfer may stay blocked in the
// library: if the leadership ended then, its goroutines would be left for ever, and the run would end in a deadlock.
func TestTransfersToHungVotersEnd(t *testing.T) {
	const transferTime = 1200 * time.Millisecond // a little more than the library allows
	story(t, func(c *Cluster) {
		leader := c.Leader()
		a := c.open(leader, "a", time.Minute)
		for _, m := range c.votersBut(leader) {
			m.Host.Disk.Stall(3 * transferTime)
		}
		ctx, cancel := context.WithCancel(context.Background())
		a.owned.Go(func() { _, _ = a.Lock(ctx, "x") })
		time.Sleep(100 * time.Millisecond)
		x := &strike{s: &Schedule{c: c, peace: ctx}}
		for range 2 {
			x.transfer(leader)
			time.Sleep(transferTime)
		}
		stacks := make([]byte, 1<<24)
		if bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("raft.(*Raft).leadershipTransfer(")) {
			c.W.Fail("a transfer is blocked")
		}
		cancel()
		time.Sleep(5 * time.Second) // until the disks work again, and all calls have ended
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}

// A fault waits until it may lose a host, which can take a minute. The checkers must count from the loss.
func TestLateLossEndsTheCalm(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.judgeCalm()
		time.Sleep(calmGrace + time.Second)
		same(t, "calm before the loss", c.Checks.calmFor(), time.Second)
		x := &strike{s: &Schedule{c: c}}
		x.loses(c.anyFollower())
		same(t, "calm after the loss", c.Checks.calmFor(), 0)
	})
}
