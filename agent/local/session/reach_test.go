package session

import (
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// An answered heartbeat says that a leader is reached.
func TestAnsweredHeartbeatIsReach(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.h.SetReach(api.Reason_REASON_NO_QUORUM)
		b := s.beat()
		if s.h.Reach() != api.Reason_REASON_NO_QUORUM {
			t.Error("reached by a heartbeat that nobody answered")
		}
		s.confirmed(b)
		if s.h.Reach() != api.Reason_REASON_OK {
			t.Error("not reached by one that was answered")
		}
	})
}

// Count counts holds and waits, but not holds that were lost.
func TestCount(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		a.acquire(3, "y")
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{
			{Seq: 3, State: command.Standing_STATE_WAITING, Lock: "y", Position: 1},
		}})
		if sessions, holds, waits := s.h.Count(); sessions != 1 || holds != 1 || waits != 1 {
			t.Errorf("%d sessions, %d holds, %d waits", sessions, holds, waits)
		}
		s.pass(usualTTL)
		s.h.Tick()
		if _, holds, _ := s.h.Count(); holds != 0 {
			t.Errorf("%d holds past the deadline", holds)
		}
	})
}
