package session

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/explain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// logged collects the default log of a Host that has just started.
func (s *side) logged() *bytes.Buffer {
	var out bytes.Buffer
	s.h.cfg.Log = slog.New(slog.NewTextHandler(&out, nil))
	s.h.explain = explain.New(s.h.cfg.Log, s.now())
	return &out
}

// live lets seconds pass on all clocks while the agent ticks. a sends heartbeats unless it is nil, and
// the leader answers them if it leads.
func (s *side) live(seconds int, a *app, leads bool) {
	for range seconds {
		time.Sleep(time.Second)
		s.pass(time.Second)
		if a != nil {
			a.beat()
		}
		s.h.Tick()
		for _, f := range s.frames() {
			if f.GetBeat() != nil && leads {
				s.confirmed(f.GetBeat())
			}
		}
	}
}

func (s *side) answer(p *linkpb.Propose, f *linkpb.Proposed) {
	f.Id, f.Outcome, f.Result.Code = p.Id, linkpb.Proposed_OUTCOME_APPLIED, command.Code_CODE_OK
	s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: f}})
}

func wantOnce(t *testing.T, log *bytes.Buffer, want string) {
	t.Helper()
	if strings.Count(log.String(), want) != 1 {
		t.Errorf("want once: %s\nin the log:\n%s", want, log)
	}
}

func TestASlowAcquireNamesItsCause(t *testing.T) {
	const seq, line = 1000, ` msg="slow acquire" lock=x `
	for _, c := range []struct {
		name, span, want string
		story            func(s *side, a *app, ask func())
	}{
		{"a holder", "wait", "INFO" + line + "token=7 outcome=granted took=3s cause=wait wait=3s holder=uid:2@b holder_token=6 holder_pid=42 holder_command=backup holder_mode=exclusive unknown_for=3s position=1 mode=exclusive user=uid:1", func(s *side, a *app, ask func()) {
			ask()
			s.answer(s.proposal(), &linkpb.Proposed{Result: waiting(seq, "x"), HeldBy: &command.Holder{Session: make([]byte, 16), Owner: "uid:2@b", Token: 6}, HolderPid: 42, HolderCommand: "backup"})
			s.live(3, a, true)
			s.grants(a, seq, "x", 7)
		}},
		{"a later holder", "wait", "wait=3s holder=o holder_token=6 holder_mode=exclusive holder_for=2s holder_ended=lost holders=2 position=1", func(s *side, a *app, ask func()) {
			ask()
			s.appliedBehind(s.proposal(), waiting(seq, "x"))
			s.live(3, a, true)
			account := &linkpb.Account{Holder: &command.Holder{Owner: "o", Token: 6}, HeldNanos: 2e9, Ended: "lost", Holders: 2, SeenNanos: 3e9}
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: heldStanding(seq, "x", 7)}, Account: account})
		}},
		{"readers that outlast an outage", "no leader", "INFO" + line + "token=7 outcome=granted took=4s cause=wait wait=4s outage_in_wait=3s holder=o holder_token=6 holder_mode=shared unknown_for=4s position=2 mode=exclusive", func(s *side, a *app, ask func()) {
			ask()
			second := waiting(seq, "x")
			second.Standings[0].Position = 2
			s.answer(s.proposal(), &linkpb.Proposed{Result: second, HeldBy: &command.Holder{Session: make([]byte, 16), Owner: "o", Token: 6, Mode: command.Mode_MODE_SHARED}})
			s.h.LinkDown()
			s.live(3, a, false)
			s.relink()
			s.applied(s.reconcile(), waiting(seq, "x"))
			s.live(1, a, true)
			s.grants(a, seq, "x", 7)
		}},
		{"a slow disk", "forward", "WARN" + line + "token=7 outcome=granted took=3s cause=replication commit=1s replication=2s user", func(s *side, a *app, ask func()) {
			ask()
			p := s.proposal()
			s.live(3, a, true)
			s.answer(p, &linkpb.Proposed{Result: held(seq, "x", 7), ReplicationNanos: uint64(2 * time.Second)})
		}},
		{"the backlog", "backlog", "WARN" + line + "outcome=cancelled took=3s cause=backlog backlog=3s user", func(s *side, a *app, ask func()) {
			s.fillWindow(a, 2)
			ask()
			s.live(3, a, true)
			a.cancel(seq)
		}},
		{"an election", "no leader", "WARN" + line + "token=7 outcome=granted took=3s cause=no_leader no_leader=3s user", func(s *side, a *app, ask func()) {
			ask()
			s.h.LinkDown()
			s.live(3, a, false)
			s.relink()
			s.applied(s.reconcile(), held(seq, "x", 7))
		}},
		{"a silent leader", "no leader", "WARN" + line + "outcome=cancelled took=3s cause=no_leader no_leader=3s user", func(s *side, a *app, ask func()) {
			ask()
			s.live(3, a, false)
			a.cancel(seq)
		}},
		{"a paused agent", "no agent", "WARN" + line + "token=7 outcome=granted took=3s cause=agent_paused agent_paused=3s user", func(s *side, _ *app, ask func()) {
			ask()
			s.pass(3 * time.Second)
			s.applied(s.proposal(), held(seq, "x", 7))
		}},
		{"a request that a paused agent has not read", "no agent", "WARN" + line + "token=7 outcome=granted took=3s cause=agent_paused agent_paused=3s user", func(s *side, _ *app, ask func()) {
			s.pass(3 * time.Second)
			ask()
			s.applied(s.proposal(), held(seq, "x", 7))
		}},
		{"a grant that needs a renewal", "renew", "WARN" + line + "token=7 outcome=granted took=3s cause=renew renew=3s user", func(s *side, a *app, ask func()) {
			s.live(10, nil, true)
			ask()
			s.applied(s.proposal(), held(seq, "x", 7))
			s.live(2, nil, true)
			s.live(1, a, true)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			tracedSide(t, func(t *testing.T, s *side, r *tracetest.SpanRecorder) {
				log, a := s.logged(), s.opened(9*time.Second)
				s.live(1, a, true)
				c.story(s, a, func() { a.acquireIn(sampled, seq, "x") })
				wantOnce(t, log, c.want)
				if cause := span(t, r, c.span); cause.EndTime().Sub(cause.StartTime()) != 3*time.Second {
					t.Errorf("%s lasts from %v to %v", c.span, cause.StartTime(), cause.EndTime())
				}
				if status := span(t, r, "serve").Status(); (status.Code == codes.Error) != (c.name == "a silent leader") {
					t.Errorf("the status is %v", status)
				}
			})
		})
	}
}

func TestASlowOpenIsLogged(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		log, a := s.logged(), s.connect(nil)
		a.open(1, usualTTL)
		s.live(3, nil, false)
		a.Close()
		s.frames()
		wantOnce(t, log, `WARN msg="slow session open" outcome=cancelled took=3s cause=no_leader`)
	})
}

func TestALostHoldNamesItsCause(t *testing.T) {
	for cause, story := range map[string]func(*side, *app){
		"no_leader":      func(s *side, a *app) { s.live(10, a, false) },
		"process_silent": func(s *side, _ *app) { s.live(12, nil, true) },
		"agent_paused":   func(s *side, _ *app) { s.pass(10 * time.Second); s.h.Tick() },
		"process_exited": func(s *side, a *app) { close(a.exited); s.frames() },
		"revoked": func(s *side, a *app) {
			st := heldStanding(2, "x", 7)
			st.Revoked = true
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: st}})
			s.live(10, a, true)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				var reasons []string
				s.h.cfg.Audit = func(e audit.Event) { reasons = append(reasons, e.Reason) }
				log, a := s.logged(), s.opened(9*time.Second)
				s.holds(a, 2, "x", 7)
				s.live(1, a, true)
				story(s, a)
				s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ended{Ended: command.EndReason_END_REASON_EXPIRED}})
				wantOnce(t, log, `msg="hold lost" lock=x token=7 cause=`+cause)
				wantOnce(t, log, "reason=EXPIRED lock=x token=7\n")
				blamed := strings.Contains(log.String(), "not renewed in time")
				if blamed != (cause != "revoked" && cause != "process_exited") || slices.Contains(reasons, audit.Revoked) != (cause == "revoked") || strings.Contains(log.String(), "slow") {
					t.Errorf("the audit log has %q, and the log:\n%s", reasons, log)
				}
			})
		})
	}
}

func TestAHoldThatExpiresJustAfterARestartBlamesIt(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(9 * time.Second)
		s.holds(a, 2, "x", 7)
		s.pass(8 * time.Second)
		s.restart(8)
		log, a := s.logged(), s.connect(a)
		a.resume(3, s.now()+time.Second)
		s.attached(a, s.proposal(), 2)
		a.list(4, &api.Belief{Seq: 2, Token: 7, Lock: "x"})
		s.live(1, a, true)
		wantOnce(t, log, `WARN msg="hold lost" lock=x token=7 cause=agent_down`)
	})
}
