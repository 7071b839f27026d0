package consensus

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// committed returns what a member's state has that was surely committed.
func committed(t *testing.T, m *member, lock string) bool {
	t.Helper()
	state, err := m.node.CommittedState()
	if err != nil {
		t.Fatal(err)
	}
	_, there := state.View().Get("l-" + lock)
	return there
}

// A server that has stored no applied index yet uses its whole log, whose last entry the leader's
// disk may still be writing.
func TestCommittedStateWhileTheLeaderWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		if err := m.disk.SetUint64([]byte(storedApplied), 0); err != nil {
			t.Fatal(err)
		}
		written := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = written })
		answers := make(chan answer, 1)
		go func() { answers <- propose(t, l, acquire("x")) }()
		time.Sleep(10 * time.Millisecond)
		if _, err := m.node.CommittedState(); err != nil {
			t.Error(err)
		}
		close(written)
		<-answers
	})
}

// Of three servers, two are gone. The third one is restarted and has no leader, so it has
// applied nothing but its last snapshot. Its committed state still has every grant.
func TestCommittedStateAfterARestart(t *testing.T) {
	for name, snapshots := range map[string]bool{"log alone": false, "snapshot and log": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 3, 0, func(cfg *Config) {
					if snapshots {
						cfg.SnapshotInterval, cfg.SnapshotThreshold, cfg.TrailingLogs = 5*time.Second, 20, 5
					}
				})
				defer c.close()
				lead, l := c.leader()
				for i := range 50 {
					mustPropose(t, l, fmt.Sprint(i))
				}
				time.Sleep(20 * time.Second)
				mustPropose(t, l, "last")
				time.Sleep(3 * time.Second)
				left := c.followers(lead)[0]
				before := left.node.Committed()
				for _, m := range c.members {
					c.stop(m)
				}
				c.open(left)
				time.Sleep(5 * time.Second)
				if has(t, left, "last") {
					t.Fatal("it has applied its log, so this test shows nothing")
				}
				if after := left.node.Committed(); after != before || after.Term == 0 {
					t.Errorf("committed up to %v, before the restart %v", after, before)
				}
				for _, lock := range []string{"0", "49", "last"} {
					if !committed(t, left, lock) {
						t.Errorf("the committed state lacks %s", lock)
					}
				}
			})
		})
	}
}

// A leader is cut off, and stores the grant of a lock that it cannot commit. The others
// grant the same lock to somebody else, with the same token. Then they are lost. The
// grant of the former leader must not count: two holders would have one token.
func TestCommittedStateLacksWhatWasNeverCommitted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		old, l := c.leader()
		mustPropose(t, l, "before")
		time.Sleep(2 * time.Second)
		c.net.Cut(old.addr, c.addrs(old)...)
		answered := make(chan error, 1)
		if err := l.Propose(Proposal{Command: acquire("both"), Done: func(_ *command.Result, err error) { answered <- err }}); err != nil {
			t.Fatal(err)
		}
		if err := <-answered; !errors.Is(err, ErrUnknown) {
			t.Fatalf("cut off, the leader answers %v", err)
		}
		_, next := c.leader(old)
		mustPropose(t, next, "both")
		for _, m := range c.followers(old) {
			c.stop(m)
		}
		for range 2 { // the second time after a restart
			if !committed(t, old, "before") || committed(t, old, "both") {
				t.Errorf("has the lock from before: %t, and the one that was never committed: %t",
					committed(t, old, "before"), committed(t, old, "both"))
			}
			c.stop(old)
			c.open(old)
			time.Sleep(5 * time.Second)
		}
	})
}
