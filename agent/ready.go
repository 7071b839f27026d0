package agent

import (
	"sync"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// startup remembers whether this agent has been ready since its start.
type startup struct {
	mu     sync.Mutex // guards the rest
	over   bool
	awaits string // what the agent waits for, as last reported
}

// heard records what the leader says this agent is waiting for; "" means that it is ready.
func (s *startup) heard(awaits string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over, s.awaits = s.over || awaits == "", awaits
}

// waitsFor returns what the agent waits for, or "" if it has been ready.
func (s *startup) waitsFor() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.over:
		return ""
	case s.awaits == "":
		return finding.AwaitsLeader.Text
	}
	return s.awaits
}

// awaitsPaths returns a message while this agent is a starting voter that may be cut off from the other
// followers, and "" otherwise.
func (a *Agent) awaitsPaths(b *linkpb.BeatAnswer) string {
	if b.Membership == linkpb.Membership_MEMBERSHIP_NONE || !a.raft.TriesPaths() || a.Leading() || a.raft.Role() != telemetry.Voter {
		return ""
	}
	return finding.AwaitsPaths.Text
}

// Starting says why this agent is not ready yet. The result is "" for good once the leader has
// found that the cluster can tolerate stopping another host. The agent serves applications even
// before it is ready.
func (a *Agent) Starting() string {
	if a.startup.waitsFor() != "" && a.Leading() && len(a.raft.Servers()) == 1 {
		a.startup.heard("") // there is nobody to wait for
	}
	return a.startup.waitsFor()
}
