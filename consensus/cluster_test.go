package consensus

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func TestLeadsCommitsAndReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, 1, nil)
		defer c.close()
		m, l := c.leader()
		if a := propose(t, l, acquire("a")); a.err != nil || a.result.GetCode() != command.Code_CODE_OK {
			t.Fatalf("propose: %v, %v", a.result, a.err)
		}
		if err := l.Confirm(t.Context()); err != nil {
			t.Fatalf("confirm: %v", err)
		}
		if _, err := m.node.Read(t.Context()); err != nil {
			t.Fatalf("read: %v", err)
		}
		for _, f := range c.followers(m) {
			if _, err := f.node.Read(t.Context()); !errors.Is(err, ErrNotLeading) {
				t.Errorf("%s reads as a leader: %v", f.id, err)
			}
			until(t, "follower knows the leader", func() bool { id, _ := f.node.LeaderAddr(); return id == m.id })
		}
		until(t, "all applied", func() bool {
			for _, f := range c.members {
				if f.node.AppliedIndex() != m.node.AppliedIndex() {
					return false
				}
			}
			return true
		})
		if !m.node.HasState() || m.node.Bootstrap(nil) == nil {
			t.Error("a cluster can be bootstrapped twice")
		}
	})
}

func TestSnapshotAndRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, func(cfg *Config) {
			cfg.SnapshotInterval, cfg.SnapshotThreshold, cfg.TrailingLogs = 5*time.Second, 20, 5
		})
		defer c.close()
		m, l := c.leader()
		for i := range 100 {
			if a := propose(t, l, acquire(fmt.Sprint(i))); a.err != nil {
				t.Fatal(a.err)
			}
		}
		time.Sleep(30 * time.Second)
		if list, err := m.snapshots.List(); err != nil || len(list) == 0 {
			t.Fatalf("no snapshot was taken: %v", err)
		}
		// A new server gets the snapshot over the network, and a restarted one reads it
		// from its disk.
		s := c.add("s9")
		if err := members(t, l).AddNonvoter(t.Context(), s.id, string(s.addr)); err != nil {
			t.Fatal(err)
		}
		f := c.followers(m)[0]
		if err := f.node.Close(); err != nil {
			t.Fatal(err)
		}
		c.open(f)
		if a := propose(t, l, acquire("after")); a.err != nil {
			t.Fatal(a.err)
		}
		hash := func(m *member) (h uint64) {
			m.node.Inspect(func(s *fsm.State) { h = s.Hash() })
			return h
		}
		until(t, "all equal", func() bool {
			for _, x := range c.members {
				if hash(x) != hash(m) {
					return false
				}
			}
			return true
		})
		if first, _ := s.disk.FirstIndex(); first <= 1 {
			t.Error("the new server was given the whole log")
		}
		if err := members(t, l).AddVoter(t.Context(), s.id, string(s.addr)); err != nil {
			t.Fatal(err)
		}
		if err := members(t, l).Remove(t.Context(), f.id); err != nil {
			t.Fatal(err)
		}
		servers, _ := m.node.Servers()
		voters := 0
		for _, x := range servers {
			if x.ID == f.id || !x.Voter {
				t.Errorf("configuration: %v", servers)
			}
			voters++
		}
		if voters != 3 {
			t.Errorf("configuration: %v", servers)
		}
	})
}

// TestCloseIsBounded closes a leader that has no quorum and whose disk hangs.
func TestCloseIsBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		m, l := c.leader()
		c.net.Cut(m.addr, c.addrs(m)...)
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		got := make(chan answer, 1)
		go func() { got <- propose(t, l, acquire("stuck")) }()
		time.Sleep(10 * time.Millisecond)
		start := time.Now()
		err := m.node.Close()
		if !errors.Is(err, ErrCloseTimeout) || time.Since(start) > closeTimeout {
			t.Errorf("close: %v after %v", err, time.Since(start))
		}
		if a := <-got; !errors.Is(a.err, ErrUnknown) {
			t.Errorf("in flight: %v", a.err)
		}
		m.side.mu.Lock()
		deposed := len(m.side.deposed)
		m.side.mu.Unlock()
		if deposed != 1 {
			t.Errorf("deposed %d times", deposed)
		}
		if err := l.Propose(Proposal{Command: acquire("x")}); !errors.Is(err, ErrNotLeading) {
			t.Errorf("propose after close: %v", err)
		}
		if err := l.Confirm(context.Background()); !errors.Is(err, ErrNotLeading) {
			t.Errorf("confirm after close: %v", err)
		}
		if _, err := l.Configuration(context.Background()); !errors.Is(err, ErrNotLeading) {
			t.Errorf("change after close: %v", err)
		}
		if err := m.node.Close(); !errors.Is(err, ErrCloseTimeout) {
			t.Errorf("second close: %v", err)
		}
		close(hold)
		time.Sleep(time.Second)
		for _, f := range c.followers(m) {
			if err := f.node.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}
