package plain

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

func tryWith(requestID string) *command.PlainAcquire {
	return &command.PlainAcquire{Owner: "o", Lock: "x", TtlNanos: uint64(time.Second), RequestId: requestID, Identity: "uid:1"}
}

// tries begins a try.
func (s *cluster) tries(requestID string) (leave context.CancelFunc, result <-chan error) {
	ctx, leave := context.WithCancel(s.t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := s.c.Try(ctx, tryWith(requestID), nil)
		done <- err
	}()
	return leave, done
}

// wantCancel expects one proposal, which cancels a try.
func (s *cluster) wantCancel(try *linkpb.Propose) {
	s.t.Helper()
	if p := s.proposal(); try.TryName == "" || p.Command.GetPlainCancel().GetRequestId() != try.TryName {
		s.t.Errorf("got %v, want the cancel of %v", p, try)
	}
}

func TestAnsweredTryIsOneProposal(t *testing.T) {
	for _, answer := range []*command.Result{plainHeld, {Code: command.Code_CODE_HELD}} {
		withCluster(t, func(t *testing.T, s *cluster) {
			leave, result := s.tries("r")
			try := s.proposal()
			s.applied(try, answer)
			err := <-result
			leave()
			if more := s.proposals(); err != nil || len(more) > 0 || try.Command.GetPlainAcquire().RequestId != "" {
				t.Errorf("got %v, after %v and %v", err, try, more)
			}
		})
	}
}

// The try may be committed only when the outage ends, and a repeat must not stop its cancel.
func TestCancelOfATryOutlastsAnOutageAndARepeat(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		leave, result := s.tries("r")
		try := s.proposal()
		leave()
		if err := <-result; !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		s.wantCancel(try)
		_, result = s.tries("r")
		s.full(s.proposal())
		if err := <-result; !errors.Is(err, ErrQueueFull) {
			t.Errorf("the repeat got %v, want ErrQueueFull", err)
		}
		time.Sleep(time.Hour)
		s.relink()
		s.wantCancel(try)
	})
}

func TestTryWithoutARequestIDIsNotCancelled(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		leave, result := s.tries("")
		try := s.proposal()
		leave()
		if err, more := <-result, s.proposals(); !errors.Is(err, ErrUnknown) || try.TryName != "" || len(more) > 0 {
			t.Errorf("got %v, after %v and %v", err, try, more)
		}
	})
}

// The grant comes too late to be used, and its renewal is refused.
func TestRefusedTryCancelsItsEarlierGrant(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		_, result := s.tries("r")
		try := s.proposal()
		s.pass(time.Duration(plainHeld.TtlNanos))
		s.applied(try, plainHeld)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_RATE_LIMITED})
		if err := <-result; !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		s.wantCancel(try)
	})
}

func TestGrantIsCancelledIfItsCallerHasJustLeft(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		ctx := WithHasGone(t.Context(), func() bool { return true })
		go s.c.Try(ctx, tryWith("r"), nil)
		try := s.proposal()
		s.applied(try, plainHeld)
		s.wantCancel(try)
	})
}

func TestStopWaitsForTriesAndTheirCancels(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		leave, _ := s.tries("r")
		s.proposal()
		var finished atomic.Bool
		go func() { s.c.FinishTries(t.Context()); finished.Store(true) }()
		time.Sleep(time.Second)
		_, late := s.tries("late")
		if err := <-late; !errors.Is(err, ErrClosed) || errors.Is(err, ErrUnknown) || finished.Load() {
			t.Fatalf("a new try got %v; finished: %t", err, finished.Load())
		}
		leave()
		cancel := s.proposal()
		if time.Sleep(time.Second); finished.Load() {
			t.Fatal("it has finished before the cancel was answered")
		}
		s.applied(cancel, &command.Result{})
		if time.Sleep(time.Second); !finished.Load() {
			t.Error("it has not finished")
		}
	})
}
