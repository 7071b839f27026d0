package service

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// A release outlasts its cancelled request, but not for long. One that is dropped is logged.
func TestReleaseOutlastsItsCaller(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, admin *Admin) {
		var log strings.Builder
		s := admin.s
		s.log = slog.New(slog.NewTextHandler(&log, nil))
		release := func(goneAfter uint64) error {
			s.cfg.Departure = func(context.Context) func() (uint64, bool) {
				return func() (uint64, bool) { return goneAfter, true }
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			_, err := s.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o", Token: 5})
			return err
		}
		if err := release(a.client.Position()); err != nil || log.Len() > 0 {
			t.Errorf("a caller that has just gone: %v; the log has %q", err, &log)
		}
		a.answer = &command.Result{Code: command.Code_CODE_SUPERSEDED}
		if err := release(0); err == nil || len(a.proposed) != 2 || !strings.Contains(log.String(), "dropped a release") {
			t.Errorf("a release that the leader finds too late: %v; proposed %v; the log has %q", err, a.proposed, &log)
		}
		a.client.LinkDown()
		began := time.Now()
		if err := release(a.client.Position()); err == nil || time.Since(began) != releaseLinger {
			t.Errorf("without a leader: %v after %v", err, time.Since(began))
		}
	})
}

// In a flood, an answer waits for the socket's backlog. A caller that leaves meanwhile must not keep the lock.
func TestCallerLeavesWhileItsAnswerIsPrepared(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, admin *Admin) {
		s, gone := admin.s, false
		s.cfg.Rand = rand.Reader
		s.cfg.PrepareAnswer = func(context.Context) { gone = true }
		s.cfg.Departure = func(context.Context) func() (uint64, bool) { return func() (uint64, bool) { return 0, gone } }
		a.answer = &command.Result{Code: command.Code_CODE_OK, TtlNanos: uint64(plainTTL), Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: 5}}}
		_, err := s.Acquire(t.Context(), &api.AcquireRequest{Lock: "x"})
		synctest.Wait()
		if err == nil || len(a.proposed) != 2 || a.proposed[1].GetPlainCancel() == nil {
			t.Errorf("%v; proposed %v", err, a.proposed)
		}
	})
}
