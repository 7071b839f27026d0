package sim

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// tape is a testing.TB that collects the failures, so that the test can look at them.
type tape struct {
	testing.TB

	mu       sync.Mutex // guards failures
	failures []string
}

func (p *tape) Errorf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, fmt.Sprintf(format, args...))
}

func (p *tape) Failed() bool { return len(p.told()) > 0 }

func (p *tape) told() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string(nil), p.failures...)
}

// TestHeartbeatFastPathDiverges reproduces hashicorp/raft#695 in this simulation. Raft's
// heartbeat handler runs beside its main loop. If it raises the term of a deposed leader, that
// leader writes its next applies under the new leader's term. If the first case no longer
// finds this, either raft was repaired, or this simulation sees less than it should.
func TestHeartbeatFastPathDiverges(t *testing.T) {
	for _, c := range []struct {
		name     string
		fastPath bool
	}{{"with a heartbeat handler", true}, {"without", false}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				told := &tape{TB: t}
				deposeQuietly(New(told, 1), c.fastPath)
				diverged := false
				for _, failure := range told.told() {
					if !strings.Contains(failure, "replicas differ") {
						t.Error(failure)
					}
					diverged = true
				}
				same(t, "diverged", diverged, c.fastPath)
			})
		})
	}
}

// deposeQuietly makes an old leader learn of its successor by heartbeats alone, and then
// take three applies. The old leader has a long lease. That has the same effect as a pause
// before it looks at its lease.
func deposeQuietly(w *World, fastPath bool) {
	b := &bare{w: w, nodes: map[*Host]*node{}, fastPath: fastPath}
	b.tune = func(h *Host, c *raft.Config) {
		if h.Name == "a" {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 20*time.Second, 20*time.Second, 20*time.Second
		}
	}
	b.boot(3)
	defer b.close()
	old, first := b.hosts[0], b.awaitLeader(time.Minute)
	b.node(first).raft.LeadershipTransferToServer("a", raft.ServerAddress(old.Addr()))
	time.Sleep(time.Second)
	if b.leader() != old {
		w.Fail("no transfer")
		return
	}
	w.Net.Isolate(old)
	time.Sleep(4 * time.Second)
	for _, h := range b.hosts[1:] {
		for i := range 3 {
			b.node(h).raft.Apply([]byte{byte(i)}, time.Second)
		}
	}
	time.Sleep(time.Second)
	w.Net.Heal()
	w.Net.HeartbeatsOnly(old)
	r, term := b.node(old).raft, b.node(b.hosts[1]).raft.CurrentTerm()
	for r.CurrentTerm() < term {
		time.Sleep(time.Millisecond)
	}
	for range 3 {
		r.Apply([]byte("late"), time.Second)
	}
	time.Sleep(50 * time.Millisecond)
	w.Net.Heal()
	time.Sleep(5 * time.Second)
}
