package replica

import (
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// standing is what the leaders have said about this server's lag since its start.
type standing struct {
	// behind is that of the last linkpb.BeatAnswer: nil if there is none.
	behind   *uint64
	caughtUp bool
}

// Report adds to a heartbeat what the leader needs to decide whether this server counts.
func (s *Server) Report(b *linkpb.Beat) {
	b.PreferredWaitNanos = s.history.Waits(s.cfg.Clock())
	s.mu.Lock()
	node, caughtUp := s.node, s.standing.caughtUp
	s.mu.Unlock()
	if node == nil {
		b.CatchingUp = true
		return
	}
	b.Applied, b.CatchingUp = s.changes.Index(), !caughtUp
	b.Unverified = !node.LogVerified()
	for _, m := range s.otherVoters(node) {
		if node.Peer(m.ID).Missed >= unreachedAfter {
			b.Unreached = append(b.Unreached, string(m.ID))
		}
	}
}

// unreachedAfter is how many questions in a row a voter must miss before the leader is told.
const unreachedAfter = 2

// Heard takes the leader's verdict from the answer to a heartbeat.
func (s *Server) Heard(b *linkpb.BeatAnswer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.standing = standing{behind: b.Behind, caughtUp: b.GetBehind() == 0}
	if b.Membership == linkpb.Membership_MEMBERSHIP_NONE {
		s.standing.behind = new(uint64) // it is no voter, whatever its own log says
	}
}

// Behind returns how many log entries this voter had yet to apply at its last heartbeat. It is 0
// unless the leader found that it lags, and if this server is not a voter.
func (s *Server) Behind() uint64 {
	s.mu.Lock()
	node, told := s.node, s.standing.behind
	s.mu.Unlock()
	if node == nil {
		return 0
	}
	lacks := behind(s.cfg.Link.LeaderApplied(), node.AppliedIndex())
	if told != nil {
		lacks = *told
	}
	if lacks > 0 && s.Role() != telemetry.Voter {
		return 0
	}
	return lacks
}

// behindMax is how many log entries may simply be on their way to a voter at full load.
const behindMax = 1000

// behind returns how many entries a server lacks, or 0 if they may all be on their way. It is for
// where no time is known: before the leader's first verdict, and for a choice among voters that are otherwise equal.
func behind(leader, self uint64) uint64 {
	if leader <= self+behindMax {
		return 0
	}
	return leader - self
}
