package plain

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/explain"
	"github.com/raftlock/raftlock/fsm/command"
)

func TestTheLogExplainsAPlainLock(t *testing.T) {
	for want, story := range map[string]func(*cluster){
		"outcome=granted took=2s cause=wait wait=2s unknown_for=2s position=3 mode=exclusive owner=": func(s *cluster) {
			a := s.plainlyFor(s.t.Context(), 9*time.Second, "r")
			s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{State: command.Standing_STATE_WAITING, Position: 3}}})
			s.pass(2 * time.Second)
			s.changed("x")
			s.applied(s.proposal(), plainHeld)
			<-a.done
		},
		"lock=l256 token=1 outcome=granted took=3s cause=backlog commit=1s backlog=2s": func(s *cluster) {
			sent := s.fillWindow(1)
			s.pass(2 * time.Second)
			s.grant(sent[0])
			s.pass(time.Second)
			s.grant(s.proposals()[0])
		},
		"lock=x token=1 outcome=granted took=2s cause=no_leader no_leader=2s": func(s *cluster) {
			s.c.LinkDown()
			s.c.cfg.Explain.LinkLost()
			s.try(s.t.Context(), "x")
			s.pass(2 * time.Second)
			s.relink()
			s.grant(s.proposal())
		},
		"lock=x outcome=failed took=2s cause=backlog backlog=2s": func(s *cluster) {
			s.pass(2 * time.Second)
			s.c.ExplainMissedTurn(WithArrival(s.t.Context(), time.Now().Add(-2*time.Second)), "x", "o", "failed")
		},
		`another agent" lock=x token=1 cause=not_renewed owner=o`: func(s *cluster) {
			s.try(s.t.Context(), "x")
			s.grant(s.proposal())
			s.pass(time.Minute)
			s.c.Retry()
		},
		`another agent" lock=x token=1 cause=unknown owner=o`: func(s *cluster) { // as after force-release --now
			s.try(s.t.Context(), "x")
			s.grant(s.proposal())
			renew := &command.PlainRenew{Lock: "x", Owner: "o", Token: 1, TtlNanos: command.TTLNanosMin}
			go func() {
				_, _ = s.c.Propose(s.t.Context(), &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: renew}})
			}()
			synctest.Wait()
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_NOT_HELD})
			synctest.Wait()
			s.pass(time.Minute)
			s.c.Retry()
		},
	} {
		withCluster(t, func(t *testing.T, s *cluster) {
			var log bytes.Buffer
			s.c.cfg.Explain = explain.New(slog.New(slog.NewTextHandler(&log, nil)), s.now())
			s.c.cfg.Explain.LeaderAnswered(s.now())
			story(s)
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("want once: %s\nin the log:\n%s", want, &log)
			}
		})
	}
}

func TestAnOutageIsBlamedOnlyIfTheOwnerTried(t *testing.T) {
	for _, c := range []struct {
		name, want string
		owner      func(*cluster)
	}{
		{"nothing", "not_renewed", func(*cluster) {}},
		{"another lock", "not_renewed", func(s *cluster) { s.try(s.t.Context(), "y") }},
		{"acquire", "no_leader", func(s *cluster) { s.try(s.t.Context(), "x") }},
		{"renew", "no_leader", func(s *cluster) {
			renew := &command.PlainRenew{Lock: "x", Owner: "o", Token: 1, TtlNanos: command.TTLNanosMin}
			go func() {
				_, _ = s.c.Propose(s.t.Context(), &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: renew}})
			}()
		}},
		{"release", "no_leader", func(s *cluster) {
			go func() {
				_, _ = s.c.Release(s.t.Context(), &command.PlainRelease{Lock: "x", Owner: "o", Token: 1}, Releaser{})
			}()
		}},
		{"look up the token", "no_leader", func(s *cluster) {
			get := &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x", Owner: "o"}}
			go func() { _, _ = s.c.Query(s.t.Context(), &linkpb.Query{Upkeep: true, Query: get}) }()
		}},
	} {
		withCluster(t, func(t *testing.T, s *cluster) {
			var log bytes.Buffer
			s.c.cfg.Explain = explain.New(slog.New(slog.NewTextHandler(&log, nil)), s.now())
			s.c.cfg.Explain.LeaderAnswered(s.now())
			s.try(t.Context(), "x")
			s.grant(s.proposal())
			s.c.LinkDown()
			s.c.cfg.Explain.LinkLost()
			c.owner(s)
			synctest.Wait()
			s.pass(time.Minute)
			s.c.Count()
			if !strings.Contains(log.String(), "lock=x token=1 cause="+c.want) {
				t.Errorf("%s: want the cause %s in the log:\n%s", c.name, c.want, &log)
			}
		})
	}
}

func TestARefusedRenewalIsNotAMissingOne(t *testing.T) {
	lookUp := func(s *cluster, owner string) {
		get := &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x", Owner: owner}}
		go func() { _, _ = s.c.Query(s.t.Context(), &linkpb.Query{Upkeep: true, Query: get}) }()
	}
	for _, c := range []struct {
		name, want string
		owner      func(*cluster)
	}{
		{"without a token", "unknown", func(s *cluster) { lookUp(s, "o") }},
		{"by another owner", "not_renewed", func(s *cluster) { lookUp(s, "p") }},
		{"by an acquire", "unknown", func(s *cluster) {
			s.try(s.t.Context(), "x")
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_HELD})
		}},
		{"refused by this agent", "unknown", func(s *cluster) { s.c.ExplainRefusedRenewal("x", "o", 1) }},
		{"with another hold's token", "not_renewed", func(s *cluster) { s.c.ExplainRefusedRenewal("x", "o", 7) }},
		{"too late", "not_renewed", func(s *cluster) {
			s.pass(time.Minute)
			lookUp(s, "o")
		}},
		{"before one that succeeds", "not_renewed", func(s *cluster) {
			s.c.ExplainRefusedRenewal("x", "o", 0)
			s.try(s.t.Context(), "x")
			s.grant(s.proposal())
		}},
	} {
		withCluster(t, func(t *testing.T, s *cluster) {
			var log bytes.Buffer
			s.c.cfg.Explain = explain.New(slog.New(slog.NewTextHandler(&log, nil)), s.now())
			s.c.cfg.Explain.LeaderAnswered(s.now())
			s.try(t.Context(), "x")
			s.grant(s.proposal())
			c.owner(s)
			synctest.Wait()
			s.pass(time.Minute)
			s.c.Count()
			if !strings.Contains(log.String(), "lock=x token=1 cause="+c.want) {
				t.Errorf("%s: want the cause %s in the log:\n%s", c.name, c.want, &log)
			}
		})
	}
}
