//go:build linux

package network

import (
	"regexp"
	"syscall"
	"testing"
	"time"
)

// Raft's messages time out after 10 s. A stop that waited for that would cost the applications their locks.
func TestStopDoesNotWaitForSilentVoters(t *testing.T) {
	l := newLab(t)
	other, _ := l.twoOfThree()
	h := l.host(1)
	h.start("--expect=3", "--join", other.address)
	h.lead()
	h.unplug()
	must(t, syscall.Kill(h.agent.PID(), syscall.SIGTERM))
	h.logs("msg=stopped")
	loggedAt := func(message string) time.Time {
		at, err := time.Parse(time.RFC3339, regexp.MustCompile(`time=(\S+) level=INFO msg=` + message).FindStringSubmatch(h.agent.Log())[1])
		must(t, err)
		return at
	}
	// The hand-over and the farewell in gossip may take 2 s each, during which the agent still serves.
	if took := loggedAt("stopped").Sub(loggedAt("stopping")); took > 8*time.Second {
		t.Errorf("the stop took %v", took)
	}
}
