package session

import (
	"slices"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// A leader that has not heard of the stop still grants a lock. The application gets it only after a disown.
func TestReplacedClusterReportsNoGrant(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		granted := func() bool {
			return slices.ContainsFunc(a.heard(), func(r *api.SessionResponse) bool {
				st := r.GetAnswer().GetStanding()
				return st.GetState() == api.Standing_STATE_HELD && !st.Revoked
			})
		}
		a.acquire(2, "x")
		p := s.proposal()
		s.h.SetReplaced(true)
		s.applied(p, held(2, "x", 5))
		s.h.SetReplaced(true)
		if granted() {
			t.Fatal("a replaced cluster's grant is reported")
		}
		s.h.SetReplaced(false)
		s.pass(2 * time.Second)
		a.beat()
		s.confirmed(s.beat())
		if !granted() {
			t.Fatal("the grant is not reported after the disown")
		}
	})
}
