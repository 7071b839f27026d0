package plain

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

func (s *cluster) try(ctx context.Context, lock string) <-chan error {
	out := make(chan error, 1)
	go func() {
		_, err := s.c.Acquire(ctx, &command.PlainAcquire{Lock: lock, Owner: "o", TtlNanos: uint64(time.Minute), Identity: "u"}, nil, 0)
		out <- err
	}()
	synctest.Wait()
	return out
}

func (s *cluster) grant(p *linkpb.Propose) {
	s.applied(p, &command.Result{TtlNanos: uint64(time.Minute), Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: 1}}})
}

// fillWindow starts acquires until n are in the backlog, and returns the proposals of the others.
func (s *cluster) fillWindow(n int) []*linkpb.Propose {
	for i := 0; s.c.Backlog() < n; i++ {
		s.try(s.t.Context(), fmt.Sprint("l", i))
	}
	return s.proposals()
}

func TestARepeatByTheHolderPassesTheBacklog(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		try := func(id string) {
			_, _ = s.c.Try(t.Context(), &command.PlainAcquire{Owner: "o", Lock: "mine", RequestId: id, TtlNanos: uint64(time.Minute), Identity: "uid:1"}, nil)
		}
		go try("r")
		s.grant(s.proposal())
		s.fillWindow(1)
		go try("r")
		go try("another")
		if p := s.proposal(); p.Command.GetPlainAcquire().Lock != "mine" {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestATimeoutInTheBacklogSendsNothingAndBlamesTheLoad(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		sent := s.fillWindow(5)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		out := s.try(ctx, "late")
		s.grant(sent[0])
		if err := <-out; !errors.Is(err, ErrBusy) || !errors.Is(err, ErrNotSent) {
			t.Errorf("got %v", err)
		}
		for _, p := range sent[1:] {
			s.grant(p)
		}
		if later := s.proposals(); len(later) != 5 || s.c.Backlog() != 0 {
			t.Errorf("proposed %v", later)
		}
	})
}

func TestATimeoutInTheBacklogBlamesTheLoadBetweenTwoAnswers(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		s.fillWindow(1)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := <-s.try(ctx, "late"); !errors.Is(err, ErrBusy) || !errors.Is(err, ErrNotSent) {
			t.Errorf("got %v", err)
		}
	})
}

func TestTheRateLimitRefusesAWaitThatFoundTheQueueFullBefore(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		out := make(chan Reply, 1)
		go func() {
			r, _ := s.c.Acquire(t.Context(), &command.PlainAcquire{Lock: "l", Owner: "o", TtlNanos: uint64(time.Minute), Identity: "u", RequestId: "r"}, nil, time.Minute)
			out <- r
		}()
		synctest.Wait()
		s.full(s.proposal())
		s.c.Retry()
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_RATE_LIMITED})
		if r := <-out; r.GetCode() != command.Code_CODE_RATE_LIMITED {
			t.Errorf("got %v", r.Result)
		}
	})
}

func TestAcquiresAreResentInOrderAndWithinTheWindow(t *testing.T) {
	for name, interrupt := range map[string]func(*cluster, []*linkpb.Propose){
		"new link": func(s *cluster, _ []*linkpb.Propose) { s.relink() },
		"full queue": func(s *cluster, sent []*linkpb.Propose) {
			for ; len(sent) > 0; sent = s.proposals() {
				for _, p := range sent {
					s.full(p)
				}
			}
			s.c.Retry()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				for i := 0; s.c.Backlog() < 5; i++ {
					go s.c.Acquire(t.Context(), &command.PlainAcquire{Lock: "l", Owner: fmt.Sprint(i), TtlNanos: uint64(time.Minute), Identity: "u", RequestId: "r"}, nil, 0)
					synctest.Wait()
				}
				first := s.proposals()
				interrupt(s, first)
				again := s.proposals()
				if len(again) != len(first) || s.c.Backlog() != 5 {
					t.Fatalf("%d acquires were sent at first, then %d, and %d wait", len(first), len(again), s.c.Backlog())
				}
				for i, p := range again {
					if owner := p.Command.GetPlainAcquire().Owner; owner != fmt.Sprint(i) {
						t.Fatalf("acquire %s was resent as number %d", owner, i)
					}
				}
			})
		})
	}
}
