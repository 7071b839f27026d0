package agent

import (
	"sync"

	"github.com/raftlock/raftlock/link/linkpb"
	"github.com/raftlock/raftlock/telemetry"
)

// startup remembers whether this agent has been ready since its start.
type startup struct {
	mu     sync.Mutex // guards the rest
	over   bool
	awaits string // what the leader said last
}

// heard takes what the leader says that this agent waits for; "": nothing. Leaders of older
// releases never say anything else.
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
		return "waiting for a leader"
	}
	return s.awaits
}

// awaitsVerification says what a starting voter waits for while it has not verified its log. An election that
// needs the vote of such a voter takes seconds longer.
func (a *Agent) awaitsVerification(b *linkpb.BeatAnswer) string {
	if b.Membership == linkpb.Membership_MEMBERSHIP_NONE {
		return "" // a voter that was replaced while it was away does not learn that from Raft
	}
	node := a.Node()
	if node == nil || a.startup.waitsFor() == "" || node.LogVerified() || a.raft.Role() != telemetry.Voter {
		return ""
	}
	return "waiting until this voter has verified its log"
}

// Starting says why this agent has not been ready yet since its start. It is empty from the moment
// at which the leader has found that the cluster can bear the stop of another host. The agent serves
// its applications before that too.
func (a *Agent) Starting() string {
	if a.startup.waitsFor() != "" && a.Leading() && len(a.raft.Servers()) == 1 {
		a.startup.heard("") // there is nobody to wait for
	}
	return a.startup.waitsFor()
}
