package session

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// If a session has too many locks, or the lock's queue is full, the refusal says which
// limit this is, and its number.
func TestLimitOfASessionIsNamed(t *testing.T) {
	for _, c := range []struct {
		name string
		held int
		says string
	}{
		{"the session is full", command.WaitsAndHoldsMaxFirst, "this session holds or waits for 4096 locks"},
		{"the lock's queue is full", 1, "1048576 requests wait for the lock already"},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				for i := range c.held {
					s.holds(a, uint64(i+2), "x", uint64(i+1))
				}
				seq := uint64(c.held + 2)
				a.acquire(seq, "y")
				s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT, Standings: []*command.Standing{
					{Seq: seq, State: command.Standing_STATE_GONE, Gone: command.Gone_GONE_LIMIT},
				}})
				all := a.heard()
				if told := all[len(all)-1].GetAnswer(); told.GetSeq() != seq || !strings.Contains(told.GetDetail(), c.says) {
					t.Errorf("told %v", told)
				}
			})
		})
	}
}
