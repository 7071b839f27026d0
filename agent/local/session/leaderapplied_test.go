package session

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// This host's Raft server starts again while the link goes on. What the leader said before
// that does not count any more, even if the answer to an earlier heartbeat arrives later.
func TestLeaderAppliedIsForgotten(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		answer := func(b *linkpb.Beat, applied uint64) {
			s.down(&link.Down{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Number: b.Number, Applied: applied}}})
		}
		answer(s.beat(), 5)
		if n := s.h.LeaderApplied(); n != 5 {
			t.Fatalf("the leader has applied %d, want 5", n)
		}
		before := s.beat()
		s.h.ForgetLeaderApplied()
		answer(before, 6)
		if n := s.h.LeaderApplied(); n != 0 {
			t.Errorf("an answer from before counts: %d", n)
		}
		answer(s.beat(), 7)
		if n := s.h.LeaderApplied(); n != 7 {
			t.Errorf("the leader has applied %d, want 7", n)
		}
	})
}
