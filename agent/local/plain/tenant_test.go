package plain

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

func TestATenantsRateLimitEndsOnlyWhatHasNotBegun(t *testing.T) {
	limited := &command.Result{Code: command.Code_CODE_RATE_LIMITED}
	acquire := take(&command.PlainAcquire{Lock: "x", Owner: "o", TtlNanos: uint64(time.Minute), Identity: "uid:1@a"}, nil)
	renew := &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{Lock: "x", Owner: "o", Token: 1, TtlNanos: uint64(time.Minute)}}}
	for _, c := range []struct {
		command *command.Command
		resent  bool
		retries int
	}{{acquire, false, 0}, {acquire, true, 1}, {renew, false, 1}} {
		withCluster(t, func(t *testing.T, s *cluster) {
			go func() { _, _ = s.c.Propose(t.Context(), c.command) }()
			p := s.proposal()
			if c.resent {
				s.relink()
				p = s.proposal()
			}
			s.applied(p, limited)
			if s.c.Retry(); len(s.proposals()) != c.retries {
				t.Errorf("%+v: wrong number of retries", c)
			}
		})
	}
	withCluster(t, func(t *testing.T, s *cluster) {
		s.plainlyFor(t.Context(), time.Minute, "r")
		p := s.proposal()
		s.applied(p, inForce(p, &command.Result{Standings: []*command.Standing{{State: command.Standing_STATE_WAITING, Position: 1}}}))
		s.changed("x")
		s.applied(s.proposal(), limited)
		if waits, _ := s.c.Count(); waits != 1 {
			t.Error("a wait has lost its place")
		}
	})
}
