package consensus

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestStoppedInARound: the process is stopped in the middle of a round, for longer than a
// round may take. Its disk writes made no progress in that time either, and the leader is
// the only voter, so no other server could take over. It must go on. Only a real SIGSTOP
// stops everything at once, so this test runs in real time.
func TestStoppedInARound(t *testing.T) {
	needs.Slow(t)
	c := newCluster(t, 1, 0, func(cfg *Config) {
		cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLease = 100*time.Millisecond, 100*time.Millisecond, 100*time.Millisecond
		cfg.ApplyTimeout = 2 * time.Second
	})
	defer c.close()
	m, l := c.leader()
	held := make(chan struct{})
	m.disk.Change(func() { m.disk.Hold = held })
	answered := make(chan answer, 1)
	go func() { answered <- propose(t, l, acquire("a")) }()
	time.Sleep(50 * time.Millisecond) // until the round has begun
	// The signal is sent again and again, because on a busy host this process may be
	// stopped only after the first wake-up.
	wake := exec.Command("sh", "-c", fmt.Sprintf("sleep 2.2; while kill -CONT %d; do sleep 0.5; done", os.Getpid()))
	if err := wake.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = wake.Process.Kill()
		_ = wake.Wait() // killed
	}()
	last := time.Now()
	if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	// On a busy host the process may be stopped only after the call has returned. So wait
	// until there was a gap of at least a second.
	for time.Since(last) < time.Second {
		last = time.Now()
		time.Sleep(10 * time.Millisecond)
	}
	m.disk.Change(func() { m.disk.Hold = nil })
	close(held)
	if a := <-answered; a.err != nil {
		t.Errorf("the round was given up: %v", a.err)
	}
}
