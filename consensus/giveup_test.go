package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// TestStalledDisk: with our code, a leader whose disk hangs answers its proposals and
// then sends nothing more. Another server becomes the leader. When the disk works again,
// the old leader follows.
func TestStalledDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		start := time.Now()
		queued := make(chan answer, 1)
		go func() {
			time.Sleep(time.Second)
			queued <- propose(t, l, acquire("behind"))
		}()
		a := propose(t, l, acquire("stuck"))
		if !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		if b := <-queued; !errors.Is(b.err, ErrNotLeading) {
			t.Errorf("behind it: %v", b.err)
		}
		if took := time.Since(start); took > m.node.cfg.ApplyTimeout+time.Second {
			t.Errorf("answered after %v", took)
		}
		silent := time.Now()
		_, next := c.leader(m)
		if took := time.Since(silent); took > 5*time.Second {
			t.Errorf("the next leader is there %v after it fell silent", took)
		}
		if m.side.leadership() != nil {
			t.Error("not deposed")
		}
		if a := propose(t, next, acquire("next")); a.err != nil {
			t.Error(a.err)
		}
		close(hold)
		until(t, "it follows", func() bool { return appliedNames(t, m)["next"] == 1 })
		m.goesOn(t)
	})
}

// TestStalledDiskUnderRaft: the disk hangs in a write that raft makes for itself, so raft
// does not even accept proposals.
func TestStalledDiskUnderRaft(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		hold := make(chan struct{})
		defer close(hold)
		m.disk.Change(func() { m.disk.Hold = hold })
		go func() { _, _ = l.Configuration(t.Context()) }() // writes the list of members
		synctest.Wait()
		if a := propose(t, l, acquire("stuck")); !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		silent := time.Now()
		c.leader(m)
		if took := time.Since(silent); took > 5*time.Second {
			t.Errorf("the next leader is there %v after it fell silent", took)
		}
	})
}

// TestStopOfAnOnlyVoter: a round that is under way when the node is closed does not count
// as a failure.
func TestStopOfAnOnlyVoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, nil)
		m, l := c.leader()
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		go propose(t, l, acquire("stuck"))
		synctest.Wait()
		time.AfterFunc(3*m.node.cfg.HeartbeatTimeout, func() { close(hold) })
		if err := m.node.Close(); err != nil {
			t.Error(err)
		}
		m.goesOn(t)
	})
}

// onlyBeatsOf lets only the heartbeats of a leader reach the other servers, and not its
// log.
func (c *cluster) onlyBeatsOf(m *member) {
	c.net.Change(func() {
		c.net.Allow = func(from, _ raft.ServerAddress, q any) bool {
			_, data := q.(*raft.AppendEntriesRequest)
			return from != m.addr || !data || rafttest.IsHeartbeat(q)
		}
	})
}

// TestLogThatDoesNotArrive: only the heartbeats of a leader reach the others. So it gives up its
// leadership, but its node does not stop. Another server must then lead, although the first one has
// shorter timeouts and would start an election earlier. It would win, and still could not commit.
func TestLogThatDoesNotArrive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, func(cfg *Config) {
			if cfg.ServerID == "s0" {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLease = 300*time.Millisecond, 300*time.Millisecond, 300*time.Millisecond
			}
		})
		defer c.close()
		m, l := c.leader()
		if quick := c.members[0]; m != quick {
			if err := m.node.Transfer(t.Context(), quick.id, string(quick.addr)); err != nil {
				t.Fatal(err)
			}
			m, l = c.leader(m)
		}
		c.onlyBeatsOf(m)
		if a := propose(t, l, acquire("stuck")); !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		silent := time.Now()
		_, next := c.leader(m)
		if took := time.Since(silent); took > 5*time.Second {
			t.Errorf("the next leader is there %v after it fell silent", took)
		}
		if a := propose(t, next, acquire("next")); a.err != nil {
			t.Error(a.err)
		}
		m.goesOn(t)
	})
}

// TestGivenUpAndNeeded: one of three voters is down. The leader gives up because its log
// does not reach the other one, but right then the log can reach it again. Only the old
// leader can win an election, so it must become a candidate at once.
func TestGivenUpAndNeeded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		for _, x := range c.members {
			if x != m {
				if err := x.node.Close(); err != nil {
					t.Fatal(err)
				}
				break
			}
		}
		c.onlyBeatsOf(m)
		if a := propose(t, l, acquire("stuck")); !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		c.net.Change(func() { c.net.Allow = nil })
		silent := time.Now()
		for m.side.leadership() == nil || m.side.leadership() == l {
			if time.Sleep(10 * time.Millisecond); time.Since(silent) > 4*time.Second {
				t.Fatal("nobody leads")
			}
		}
	})
}

// TestOnlyVoterThatCannotCommit: no other server can lead, and this one cannot lead again
// in the term that it gave up. So the node stops.
func TestOnlyVoterThatCannotCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, nil)
		m, l := c.leader()
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		if a := propose(t, l, acquire("stuck")); !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		if err := <-m.fatal; !errors.Is(err, ErrStalled) {
			t.Errorf("fatal: %v", err)
		}
		close(hold)
		c.close()
	})
}

// goesOn fails the test if the node has called Fatal.
func (m *member) goesOn(t testing.TB) {
	t.Helper()
	select {
	case err := <-m.fatal:
		t.Errorf("%s stops: %v", m.id, err)
	default:
	}
}
