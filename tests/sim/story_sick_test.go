package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// These stories have hosts that answer, but are slow or short of disk space.

var slownesses = []struct {
	name, says string
	set        func(m *Member, on time.Duration)
}{
	{"disk", "is slow: a write takes", func(m *Member, on time.Duration) { m.Host.Disk.SetDelay(on * time.Second) }},
	{"very slow disk", "the disk of", func(m *Member, on time.Duration) { m.Host.Disk.SetDelay(on * 1900 * time.Millisecond) }},
	{"CPU", "is short of CPU time", func(m *Member, on time.Duration) { m.Host.SetCPUDelay(on * 150 * time.Millisecond) }},
}

// A slow leader hands over within 30 s, although it always has an entry in flight. No lock is lost.
// When the host is repaired and the next leader is slow, that one hands over too.
func TestStorySlowLeaderHandsOver(t *testing.T) {
	for _, slow := range slownesses {
		t.Run(slow.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				held := c.lock(c.open(c.Forwarders[0], "holder", 10*time.Second), "x")
				stop, cancel := context.WithCancel(context.Background())
				defer cancel()
				p := c.paced(c.open(c.Forwarders[0], "a", 10*time.Second), stop)
				for range 2 {
					old := c.Leader()
					slow.set(old, 1)
					time.Sleep(30 * time.Second)
					p.pause()
					time.Sleep(5 * time.Second)
					if took := p.pause(); c.Leader() == old || took > 100*time.Millisecond || !held.Valid() {
						c.Fatal("%s is slow, and %s leads; a lock takes %v; the held one is valid: %t", old.Host, c.Leader().Host, took, held.Valid())
					}
					if slow.name != "very slow disk" { // that one is on the verge of hanging
						c.statusSays(health.SlowVoter, old.Host.Name+" "+slow.says)
					}
					slow.set(old, 0)
					time.Sleep(15 * time.Second)
					c.statusSays("", "")
				}
				cancel()
				<-p.done
			}, asShipped(3))
		})
	}
}

// Nobody moves if no quorum of the others is much faster, or if the leader is slow only for a moment.
func TestStorySlowLeaderStays(t *testing.T) {
	for name, fault := range map[string]func(leader *Member, others []*Member){
		"all are slow": func(leader *Member, others []*Member) {
			for _, m := range append(others, leader) {
				m.Host.Disk.SetDelay(300 * time.Millisecond)
			}
		},
		"one other is slow too": func(leader *Member, others []*Member) {
			leader.Host.Disk.SetDelay(300 * time.Millisecond)
			others[0].Host.Disk.SetDelay(100 * time.Millisecond)
		},
		"one other is down": func(leader *Member, others []*Member) {
			leader.Host.Disk.SetDelay(300 * time.Millisecond)
			others[0].Host.Crash()
		},
		"not slow enough": func(leader *Member, _ []*Member) { leader.Host.Disk.SetDelay(80 * time.Millisecond) },
		"for a moment": func(leader *Member, _ []*Member) {
			leader.Host.Disk.SetDelay(300 * time.Millisecond)
			time.Sleep(7 * time.Second)
			leader.Host.Disk.SetDelay(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				leader, term, others := c.settledLeader()
				fault(leader, others)
				time.Sleep(time.Minute)
				c.mustStillLead(leader, term)
			}, asShipped(3))
		})
	}
}

// The other voters never get the request to start an election. The slow leader goes on leading, and
// hands over when they get it.
func TestStorySlowLeaderWhoseTransferFails(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		leader, term, _ := c.settledLeader()
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		heal := c.cutAll("raft/TimeoutNow", nil)
		leader.Host.Disk.SetDelay(300 * time.Millisecond)
		time.Sleep(time.Minute)
		c.lock(a, "x")
		c.mustStillLead(leader, term)
		heal()
		if _, err := c.transferLeader(c.Forwarders[0], ""); err != nil { // it waits for no back-off
			c.Fatal("transfer-leader: %v", err)
		}
	}, asShipped(3))
}

// The command moves the leadership to each voter in turn. Meanwhile no request is refused.
func TestStoryTransferLeader(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		c.settledLeader()
		at := c.Forwarders[0]
		a := c.open(at, "a", 10*time.Second)
		stop, cancel := context.WithCancel(context.Background())
		defer cancel()
		done := make(chan error, 1)
		a.owned.Go(func() {
			var err error
			for i := 0; err == nil && stop.Err() == nil; i++ {
				if _, err = a.TryLock(context.Background(), fmt.Sprint("try", i)); err == nil {
					_, err = c.plainAPI(at).Acquire(context.Background(), &api.AcquireRequest{Lock: fmt.Sprint("plain", i), Owner: "o", TtlNanos: new(uint64(time.Minute))})
				}
			}
			done <- err
		})
		for _, to := range c.Voters {
			time.Sleep(300 * time.Millisecond)
			from := c.Leader()
			r, err := c.transferLeader(at, to.Host.Name)
			if err != nil || r.From != from.Host.Name || r.To != to.Host.Name || c.Leader() != to {
				c.Fatal("transfer-leader %s: %v, %v", to.Host.Name, r, err)
			}
		}
		cancel()
		c.must("a request during a transfer", <-done)

		leader, term, others := c.settledLeader()
		others[0].Host.Crash()
		time.Sleep(2 * time.Second)
		for name, want := range map[string]string{"nobody": "the voters are", at.Host.Name: "no voter is called", others[0].Host.Name: "does not answer"} {
			if _, err := c.transferLeader(at, name); err == nil || !strings.Contains(err.Error(), want) {
				c.Fatal("transfer-leader %s: %v, want %q", name, err, want)
			}
		}
		c.mustStillLead(leader, term)
	}, asShipped(3))
}

// A voter's replication hangs, and an administrator insists on it. So does a hand-over for a stop,
// because the other follower is being drained. The leader must go on committing.
func TestStoryTransferToAHungVoterTwice(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		c.drain(others[1])
		heal := c.cutAll("raft/AppendEntries", others[0])
		defer heal()
		c.lock(a, "w")
		began := c.W.Now()
		if err := leader.Agent().Raft().HandOver(context.Background()); err == nil {
			c.Fatal("a voter that gets no entries leads")
		}
		if took := c.W.Now() - began; took > 1500*time.Millisecond {
			c.Fatal("the hand-over held up commits for %v: more than one transfer waited for the voter", took)
		}
		for i := range 3 {
			c.lock(a, fmt.Sprint("x", i))
			if _, err := c.transferLeader(c.Forwarders[0], others[0].Host.Name); err == nil {
				c.Fatal("a voter that gets no entries leads")
			}
		}
		c.lock(a, "y")
		c.mustStillLead(leader, term)
	}, asShipped(3))
}

// roomFor makes a disk so small that it has room for a state of about this size.
func roomFor(m *Member, bytes int64) { m.Host.Disk.SetFree(4<<20 + bytes) }

// The state outgrows the disks of a majority. What adds to it is refused before the log, holders
// are served, and service returns with the first releases.
func TestStoryDisksAreFull(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		ctx, at := context.Background(), c.Forwarders[0]
		_, _, others := c.settledLeader()
		a := c.open(at, "a", 10*time.Second)
		mine := c.lock(a, "mine")
		waiter := c.queue(ctx, c.open(at, "waiter", 10*time.Second), "mine")
		roomFor(others[0], 100<<10)
		roomFor(others[1], 200<<10)
		time.Sleep(5 * time.Second)
		held, err := c.fill(100)
		if len(held) < 45 || len(held) > 50 || !strings.Contains(err.Error(), "the cluster is full") {
			c.Fatal("%d locks of 4 KB fit into 200 KiB, and then: %v", len(held), err)
		}
		c.statusSays(health.Full, "the disk of "+others[1].Host.Name+" is nearly full")

		size := c.Leader().node().StateBytes()
		if _, err := a.TryLock(ctx, "more"); err == nil || !strings.Contains(err.Error(), "the cluster is full") {
			c.Fatal("a lock in a full cluster: %v", err)
		}
		if err := c.StartApp(at, "late").Open(ctx, 10*time.Second); err == nil || !strings.Contains(err.Error(), "the cluster is full") {
			c.Fatal("a session in a full cluster: %v", err)
		}
		if now := c.Leader().node().StateBytes(); now > size {
			c.Fatal("refused requests have added %d bytes", now-size)
		}
		renew := &command.PlainRenew{Owner: "o", Lock: "big0", Token: held[0].Token, TtlNanos: uint64(time.Hour)}
		if r := c.plain(at, &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: renew}}); r.Code != command.Code_CODE_OK {
			c.Fatal("a renewal in a full cluster: %v", r)
		}
		if again, err := c.fill(1); err != nil || again[0].Token != held[0].Token {
			c.Fatal("a repeated acquire in a full cluster: %v", err)
		}
		at.Host.Restart() // the sessions resume
		time.Sleep(20 * time.Second)
		if !mine.Valid() {
			c.Fatal("a lock was lost in a full cluster")
		}
		c.must("a release in a full cluster", mine.Unlock(ctx))
		c.take(waiter, time.Second)

		for _, l := range held[:20] {
			c.plain(at, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: l.Lock, Token: l.Token}}})
		}
		c.lock(c.open(at, "after", 10*time.Second), "more")
	}, asShipped(3))
}

// A full cluster stays full while the leadership moves.
func TestStoryNewLeaderOfAFullCluster(t *testing.T) {
	story(t, func(c *Cluster) {
		_, _, others := c.settledLeader()
		for _, m := range c.Voters {
			roomFor(m, 20<<10)
		}
		time.Sleep(5 * time.Second)
		held, _ := c.fill(100)
		for _, to := range others {
			_, err := c.transferLeader(to, to.Host.Name)
			c.must("transfer-leader", err)
			if now, _ := c.fill(100); len(now) > len(held) {
				c.Fatal("a new leader has granted %d more locks", len(now)-len(held))
			}
		}
	}, asShipped(3))
}

// One small disk refuses nothing. If it is the leader's, another voter leads.
func TestStoryOneDiskIsFull(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, _ := c.settledLeader()
		roomFor(leader, 20<<10)
		time.Sleep(5 * time.Second)
		_, err := c.fill(20)
		c.must("a lock", err)
		time.Sleep(15 * time.Second)
		if !slices.Contains(c.votersBut(leader), c.Leader()) {
			c.Fatal("%s has no room for the state, and still leads", leader.Host)
		}
		c.statusSays(health.LowOnSpace, "the disk of "+leader.Host.Name+" is nearly full")
	}, asShipped(3))
}

// The probe for a cloud's health check stays good at the last voter, also after its restart.
func TestStorySurvivorCountsAsStarted(t *testing.T) {
	story(t, func(c *Cluster) {
		survivor, _, others := c.settledLeader()
		crashAll(others)
		time.Sleep(10 * time.Second)
		if a := survivor.Agent(); health.Of(a.OwnStatus()).Ready() || !a.Started() {
			c.Fatal("without a quorum: %v, started: %t", health.Of(a.OwnStatus()), a.Started())
		}
		survivor.Host.Restart()
		time.Sleep(5 * time.Second)
		if survivor.Agent().Started() {
			c.Fatal("an agent counts as started at once")
		}
		c.Wait(time.Minute, "started survivor", survivor.Agent().Started)
		restartAll(others)
		c.Wait(time.Minute, "ready survivor", func() bool {
			v := health.Of(survivor.Agent().OwnStatus())
			if !survivor.Agent().Started() {
				c.Fatal("the survivor does not count as started when the others return: %v", v)
			}
			return v.Ready()
		})
	}, asShipped(3))
}
