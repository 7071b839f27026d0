package sim

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// backup is the stream of a SaveSnapshot.
type backup struct {
	grpc.ServerStream
	size uint64
	file bytes.Buffer
}

func (b *backup) Context() context.Context { return context.Background() }

func (b *backup) Send(r *api.SaveSnapshotResponse) error {
	b.size += r.Size
	_, err := b.file.Write(r.Part)
	return err
}

// A backup can be saved at every agent, whatever its role. It has the lock that was acquired
// just before, although the agent's own replica may not have it yet. Without a quorum only
// a stale backup can be saved.
func TestStorySnapshot(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx := context.Background()
		first := c.plainAPI(c.Forwarders[0])
		save := func(at *Member, stale bool) (*fsm.View, error) {
			b := &backup{}
			err := service.NewAdmin(c.plainAPI(at)).SaveSnapshot(&api.SaveSnapshotRequest{Stale: stale}, b)
			if err != nil {
				return nil, err
			}
			if b.size != uint64(b.file.Len()) {
				c.Fatal("%d bytes were announced, and %d came", b.size, b.file.Len())
			}
			s, err := fsm.Restore(&b.file)
			c.must("restore", err)
			return s.View(), nil
		}
		for _, m := range append([]*Member{c.Forwarders[0]}, c.Voters...) {
			p := plainFor("o", time.Minute, 0)
			p.Lock = m.Host.Name
			r, err := first.Acquire(ctx, p)
			c.must("acquire", err)
			v, err := save(m, false)
			c.must("save at "+m.Host.Name, err)
			if l, _ := v.Get(p.Lock); l.Holder.GetToken() != r.Lock.Token {
				c.Fatal("the backup of %s has %v", m.Host.Name, l)
			}
		}
		time.Sleep(time.Second) // until every replica has all locks
		powerOffAll(c.Voters[:3])
		_, err := save(c.Forwarders[0], false)
		c.refusedFor("without a quorum", err, "NO_QUORUM", "no")
		for _, m := range []*Member{c.Forwarders[0], c.Voters[4]} {
			v, err := save(m, true)
			c.must("save a stale one at "+m.Host.Name, err)
			if _, held := v.Get(c.Voters[4].Host.Name); !held {
				c.Fatal("the stale backup of %s lacks a lock", m.Host.Name)
			}
		}
		powerOffAll(c.Voters[3:])
		_, err = save(c.Forwarders[0], true)
		c.refusedFor("nobody is left", err, "NO_QUORUM", "no")
	})
}

// All hosts are new, and have founded a cluster by themselves. A backup of the lost cluster is
// restored in it, on any host. All hosts follow. The new cluster has the locks of the backup,
// and begins only when the last lease of the one that was given up has ended.
func TestStoryRestore(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		ctx := context.Background()
		kept, err := c.plainAPI(c.Forwarders[0]).Acquire(ctx, plainFor("o", 5*time.Minute, 0))
		c.must("acquire", err)
		var b backup
		c.must("save", service.NewAdmin(c.plainAPI(c.Forwarders[0])).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
		held := c.lock(c.open(c.Forwarders[1], "later", 5*time.Minute), "y")

		old := c.Leader().Agent().ClusterID()
		at := c.Voters[0]
		c.Wait(10*time.Second, "the two locks that are given up", func() bool {
			report, err := at.Agent().Recovery().LookToRestore(ctx, recovery.Options{})
			return err == nil && report.LocksHeld == 2
		})
		result, err := at.Agent().Recovery().Restore(ctx, &b.file, recovery.Options{})
		c.must("restore", err)
		if len(result.Followers) != len(c.Members())-1 || len(result.LeftBehind) != 0 {
			c.Fatal("%v follow, %v do not", result.Followers, result.LeftBehind)
		}
		c.Wait(6*time.Minute, "leader of the new cluster", func() bool {
			l := c.Leader()
			return l != nil && l.Agent().ClusterID() == result.ClusterID
		})
		if held.Valid() {
			c.Fatal("the new cluster works while a lock of the old one is valid")
		}
		next := c.lock(c.open(c.Forwarders[1], "next", ttlOfRecovery), "y")
		if id := at.Agent().ClusterID(); id == old || id != result.ClusterID || next.Token < held.Token+1<<40 || c.token("x") != kept.Lock.Token {
			c.Fatal("cluster %s after %s; tokens %d after %d; x has %d", id, old, next.Token, held.Token, c.token("x"))
		}
	})
}

// Two administrators restore a backup on two hosts at the same time. One of them is refused, and
// the hosts that follow belong to one cluster, which works. So it is if the majority is lost, too.
func TestStoryTwoRestores(t *testing.T) {
	for name, lost := range map[string]int{"it works": 0, "the majority is lost": 3} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				c.Checks.blind()
				var b backup
				c.must("save", service.NewAdmin(c.plainAPI(c.Forwarders[0])).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
				if lost > 0 {
					powerOffAll(c.Voters[5-lost:])
					c.leaderless()
				}
				made := make(chan *recovery.Result, 2)
				for _, m := range c.Voters[:2] {
					go func() {
						result, _ := m.Agent().Recovery().Restore(context.Background(), bytes.NewReader(b.file.Bytes()), recovery.Options{Now: true})
						made <- result
					}()
				}
				result, other := <-made, <-made
				if result == nil {
					result, other = other, result
				}
				if result == nil || other != nil {
					c.Fatal("the clusters %v and %v are made", result, other)
				}
				c.Wait(time.Minute, "new cluster with all other hosts", func() bool {
					n := lost
					for _, m := range c.Members() {
						if a := m.Agent(); m.Host.Up() && a.ClusterID() == result.ClusterID && a.Reach() == api.Reason_REASON_OK {
							n++
						}
					}
					return n >= len(c.Members())
				})
			})
		})
	}
}

// While a backup is restored, the disk of that host fills up, and its agent ends. The other hosts
// have followed by then. There is no leader at all until the command is typed again, and then one
// cluster has all hosts.
func TestStoryRestoreThatIsCutOff(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		ctx := context.Background()
		var b backup
		c.must("save", service.NewAdmin(c.plainAPI(c.Forwarders[0])).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
		at := c.Voters[0]
		old, disk := at.Agent().ClusterID(), at.Host.Disk.KV()
		go func() {
			for rec := ""; !strings.Contains(rec, "begun"); time.Sleep(50 * time.Microsecond) {
				data, _ := disk.Load("recovery")
				rec = string(data)
			}
			at.Host.Disk.Full(true)
		}()
		if _, err := at.Agent().Recovery().Restore(ctx, bytes.NewReader(b.file.Bytes()), recovery.Options{Now: true}); err == nil {
			c.Fatal("it is restored on a full disk")
		}
		at.Host.Disk.Full(false)
		c.Wait(time.Minute, "host that says what to do", func() bool {
			return at.Agent().ClusterID() == old && strings.Contains(report.Doing(at.Agent().Problems()), "run the command again")
		})
		time.Sleep(time.Minute)
		if l := c.Leader(); l != nil {
			c.Fatal("%s leads cluster %s", l.Host.Name, l.Agent().ClusterID())
		}
		result, err := at.Agent().Recovery().Restore(ctx, &b.file, recovery.Options{Now: true})
		c.must("restore", err)
		c.waitVoters(5, 2*time.Minute)
		for _, m := range c.Members() {
			if id := m.Agent().ClusterID(); id != result.ClusterID {
				c.Fatal("%s belongs to cluster %s, not to %s", m.Host.Name, id, result.ClusterID)
			}
		}
	})
}

// A backup is restored, all hosts lose their power, which makes the tokens leap, and the same
// backup is restored again. The tokens rise all the same, so that guards accept them.
func TestStoryRestoreAgain(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		ctx := context.Background()
		var b backup
		c.must("save", service.NewAdmin(c.plainAPI(c.Forwarders[0])).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
		restore := func() {
			result, err := c.Voters[0].Agent().Recovery().Restore(ctx, bytes.NewReader(b.file.Bytes()), recovery.Options{Now: true})
			c.must("restore", err)
			c.Wait(time.Minute, "leader of the new cluster", func() bool {
				l := c.Leader()
				return l != nil && l.Agent().ClusterID() == result.ClusterID
			})
			c.waitVoters(5, 2*time.Minute)
		}
		last := uint64(0)
		grant := func(when string) {
			next := c.lock(c.open(c.Forwarders[1], when, time.Minute), when).Token
			if next <= last {
				c.Fatal("%s: token %d after %d", when, next, last)
			}
			last = next
		}
		restore()
		grant("restored")
		powerOffAll(c.Members())
		restartAll(c.Members())
		c.WaitLeader(time.Minute)
		c.waitVoters(5, time.Minute)
		before := last
		grant("restarted")
		if last < before+1<<21 { // the shortest jump: one second of the clock
			c.Fatal("the tokens do not leap: %d after %d", last, before)
		}
		restore()
		grant("restored again")
	})
}

// The tokens of a lost cluster were higher than any copy knows. The administrator names the highest
// one that a resource has seen, to a restore and to a recovery.
func TestStoryTokensAbove(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		ctx := context.Background()
		var b backup
		c.must("save", service.NewAdmin(c.plainAPI(c.Forwarders[0])).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
		wantAbove := func(seen uint64, result *recovery.Result, err error) {
			c.must("make a new cluster", err)
			c.served(result.ClusterID, c.Forwarders...)
			name := result.ClusterID
			if next := c.lock(c.open(c.Forwarders[1], name, time.Minute), name).Token; next <= result.TokensAbove || result.TokensAbove < seen {
				c.Fatal("token %d, which was to be above %d and %d", next, result.TokensAbove, seen)
			}
		}
		result, err := c.Voters[0].Agent().Recovery().Restore(ctx, &b.file, recovery.Options{Now: true, Above: 5e15})
		wantAbove(5e15, result, err)
		c.waitVoters(5, 2*time.Minute)
		result, err = c.loseVoters().Agent().Recovery().Recover(ctx, recovery.Options{Now: true, Above: 6e15})
		wantAbove(6e15, result, err)
	})
}
