package session

// docs/grpc.md promises these behaviours to clients that use only generated stubs.

import (
	"slices"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

func TestAcquireMayComeBeforeAttached(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		a.acquire(2, "x")
		a.beat()
		s.attached(a, s.proposal(), 1)
		s.applied(s.proposal(), held(2, "x", 5))
		all := slices.DeleteFunc(a.heard(), func(r *api.SessionResponse) bool { return r.GetLease() != nil })
		if len(all) != 2 || all[0].GetAttached().GetReason() != api.Reason_REASON_OK || all[1].GetAnswer().GetStanding().GetToken() != 5 {
			t.Errorf("got %v, want Attached and then the grant", all)
		}
	})
}

// A client gives up while the cluster is slow, and its process lives on.
func TestEndMayComeBeforeAttached(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		a.acquire(2, "x")
		a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}})
		a.Close()
		s.attached(a, s.proposal(), 1)
		if all := s.proposals(); len(all) == 0 || all[len(all)-1].Command.GetEnd() == nil {
			t.Errorf("proposed %v, want the session's end last", all)
		}
	})
}

func TestHoldNeedsNoAcknowledgement(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		for range 10 { // leaders
			s.relink()
			list := s.reconcile()
			if named := command.PageOf(list.Command).GetNamed(); len(named) != 1 {
				t.Fatalf("the new leader is told %v, want the hold", list.Command)
			}
			s.applied(list, held(2, "x", 5))
			for end := s.now() + 10*time.Minute; s.now() < end; {
				s.pass(usualTTL / 9)
				a.beat()
				s.confirmed(s.beat())
				if all := a.heard(); len(all) != 1 || all[0].GetLease().GetDeadlineNanos() <= uint64(s.now()) {
					t.Fatalf("got %v at %v, want only a lease", all, s.now())
				}
			}
		}
	})
}
