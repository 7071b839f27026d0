package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// A renewal overtakes its session's expiry, and a handover then keeps that expiry in the queue. Meanwhile
// reads show the renewed lease, and a waiter does not get the lock.
func TestStoryReadWhileAnOvertakenExpiryWaits(t *testing.T) {
	const ttl = time.Second
	ctx := context.Background()
	for name, hold := range map[string]func(*Cluster) (renew func()){
		"a plain renewal": func(c *Cluster) func() {
			r, err := c.plainTake(ctx, c.Forwarders[0], "o", "", ttl)
			c.must("acquire", err)
			return func() { c.plain(c.Forwarders[0], plainRenew("o", plainToken(r), ttl)) }
		},
		"a change of the TTL": func(c *Cluster) func() {
			agent := c.linked("raw")
			at := c.holding(agent, 1, ttl, "x")
			return func() {
				defer agent.Close()
				set := &command.Command_SetTtl{SetTtl: &command.SetTTL{TtlNanos: uint64(ttl)}}
				_, err := agent.Answer(agent.Send(&command.Command{Session: rawSession(1), Attachment: at, Seq: 3, Kind: set})[0], ttl)
				c.must("change of TTL", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				leader, rival := c.Leader(), c.open(c.Forwarders[1], "rival", 10*ttl)
				renew := hold(c)
				began, token := c.W.Now(), c.token("x")
				got := c.queue(ctx, rival, "x")
				time.Sleep(began + ttl*9/10 - c.W.Now())

				leader.Host.Disk.Stall(ttl / 4) // the renewal is committed after the leader deadline
				c.handOverInVain(leader, ttl/10, ttl/2)
				holderDeadline := lease.HolderDeadline(c.W.Now(), ttl)
				renew()

				a, err := c.Forwarders[1].Agent().Plain().Query(ctx, &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x"}}})
				c.must("read", err)
				if left, want := time.Duration(a.Locks[0].GetLeaseLeftNanos()), holderDeadline-c.W.Now(); left < want {
					t.Errorf("a read shows %v of the lease, and the holder may rely on %v", left, want)
				}
				time.Sleep(holderDeadline - c.W.Now())
				if c.token("x") != token {
					c.Fatal("the lock was taken before the holder deadline")
				}
				c.take(got, 3*ttl)
			})
		})
	}
}

// handOverInVain starts a transfer after a delay, to a voter that lags. The leader writes no entry until the
// transfer times out.
func (c *Cluster) handOverInVain(leader *Member, delay, timeout time.Duration) {
	to := c.otherThan(leader)
	to.Host.Disk.Stall(delay + 2*timeout)
	server := consensus.Server{ID: consensus.ServerID(to.Agent().ServerID()), Address: to.Host.Addr()}
	time.AfterFunc(delay, func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = leader.node().Leadership().Transfer(ctx, server)
	})
}
