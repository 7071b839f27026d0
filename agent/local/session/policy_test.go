package session

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// rules is a policy that a script controls.
type rules struct {
	no     string // why nobody may take a lock; "": everybody may
	over   policy.Over
	asked  []Peer
	counts *policy.Counts
	asks   chan struct{} // closed when the cluster has said what the user holds; nil: it is not asked
}

func (r *rules) MayNotTake(p Peer, _ string) string {
	r.asked = append(r.asked, p)
	return r.no
}
func (r *rules) Open(Peer, int) policy.Over { return r.over }
func (r *rules) Take(_ Peer, ask policy.Ask) (*policy.Claim, policy.Over) {
	if r.over != (policy.Over{}) {
		return nil, r.over
	}
	return r.counts.Take(policy.Caller{}, ask, 0)
}
func (r *rules) Recount(_ Peer, ask policy.Ask) func(context.Context) (*policy.Claim, policy.Over) {
	if r.asks == nil {
		return nil
	}
	return func(ctx context.Context) (*policy.Claim, policy.Over) {
		select {
		case <-r.asks:
		case <-ctx.Done():
		}
		return r.counts.Take(policy.Caller{}, ask, 0)
	}
}
func (r *rules) SetMinimum(Peer, policy.Minimum, time.Duration) policy.Over { return r.over }
func (r *rules) Retake(_ Peer, lock string) *policy.Claim {
	return r.counts.Retake(policy.Caller{}, lock)
}

// ruled gives the Host a policy, which allows everything at first.
func (s *side) ruled() *rules {
	p, err := policy.Parse("f", "rules:\n- who: anyone\n  may: [take]\nquotas:\n- who: anyone\n  held: 3\n")
	if err != nil {
		s.t.Fatal(err)
	}
	r := &rules{counts: policy.NewCounts(p)}
	s.h.cfg.Policy = r
	return r
}

func denied(t *testing.T, a *app, seq uint64) {
	t.Helper()
	all := a.heard()
	if len(all) != 1 || all[0].GetAnswer().GetSeq() != seq || all[0].GetAnswer().GetReason() != api.Reason_REASON_DENIED || all[0].GetAnswer().Detail != "no" {
		t.Fatalf("heard %v", all)
	}
	if p := a.s.proposals(); len(p) != 0 {
		t.Fatalf("proposed %v", p)
	}
}

// A process that may not take a lock is told so, and the cluster is never asked. What it has
// goes on: it repeats, releases and cancels what it asked for when it still could.
func TestMayNotTake(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		r := s.ruled()
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 1)
		a.acquire(3, "y")
		s.proposal()
		r.no = "no"
		a.acquire(4, "z")
		denied(t, a, 4)
		a.acquire(2, "x")
		if all := a.heard(); len(all) != 1 || all[0].GetAnswer().GetStanding().GetState() != api.Standing_STATE_HELD {
			t.Errorf("a repetition heard %v", all)
		}
		s.relink()
		list := s.reconcile()
		a.acquire(3, "y")
		s.applied(list, &command.Result{Standings: []*command.Standing{{Seq: 3, State: command.Standing_STATE_UNSEEN}}})
		if all := a.heard(); len(all) != 0 {
			t.Errorf("a repetition heard %v", all)
		}
		if p := s.proposal(); p.Command.GetAcquire().GetLock() != "y" {
			t.Errorf("a repetition proposed %v", p)
		}
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: 5, Hold: 2, Token: 1}}})
		if p := s.proposal(); p.Command.GetRelease() == nil {
			t.Errorf("proposed %v", p)
		}
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 3}}})
		if p := s.proposal(); p.Command.GetCancel() == nil {
			t.Errorf("proposed %v", p)
		}
	})
}

// An application can list a request that it never made. Then it has not asked yet.
func TestMadeUpListAllowsNothing(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		r := s.ruled()
		r.no = "no"
		a := s.opened(usualTTL)
		a.list(3, &api.Belief{Seq: 2, Lock: "x"})
		s.proposals()
		a.acquire(2, "x")
		denied(t, a, 2)
	})
}

// The same is true if the list says that the application holds the lock already. The acquire
// may arrive before the cluster has denied that.
func TestMadeUpHoldAllowsNothing(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.ruled().no = "no"
		a := s.opened(usualTTL)
		a.list(3, &api.Belief{Seq: 2, Lock: "x", Token: 9})
		list := s.proposal()
		a.acquire(2, "x")
		s.applied(list, &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		if p := s.proposals(); len(p) != 0 {
			t.Fatalf("proposed %v", p)
		}
	})
}

// A process may open a session, give up its user's rights, and connect again.
func TestTheNewestConnectionSaysWhoAsks(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		r := s.ruled()
		r.no = "no"
		a := s.opened(usualTTL)
		b := s.connect(a)
		b.resume(2, 0)
		s.applied(s.proposal(), &command.Result{Attachment: 2, Incarnation: s.h.cfg.Incarnation, TtlNanos: uint64(usualTTL)})
		s.proposals()
		b.heard()
		b.acquire(3, "x")
		denied(t, b, 3)
		if len(r.asked) != 1 || r.asked[0] != Peer(b) {
			t.Errorf("asked about %v", r.asked)
		}
	})
}

// When the policy changes, the waits that it does not allow any more end. What is held stays
// held, and what was granted in the same moment is given back.
func TestPolicyChangesWhileWaiting(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		r := s.ruled()
		var log []audit.Event
		s.h.cfg.Audit = func(e audit.Event) { log = append(log, e) }
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 1)
		a.acquire(3, "y")
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 3, State: command.Standing_STATE_WAITING, Lock: "y", Position: 1}}})
		a.heard()
		s.h.PolicyChanged()
		if p := s.proposals(); len(p) != 0 {
			t.Fatalf("the policy allows it, and the agent proposed %v", p)
		}
		r.no = "no"
		s.h.PolicyChanged()
		p := s.proposal()
		if p.Command.GetCancel().GetTarget() != 3 {
			t.Fatalf("proposed %v", p)
		}
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: heldStanding(3, "y", 2)}})
		if all := a.heard(); len(all) != 0 {
			t.Fatalf("heard %v", all)
		}
		s.applied(p, &command.Result{})
		denied(t, a, 3)
		if last := log[len(log)-1]; len(log) != 2 || last.What != audit.Refused || last.Lock != "y" || last.Reason != "DENIED" || last.Detail != "no" {
			t.Errorf("the audit log has %+v", log) // the first is that x was taken
		}
	})
}

// After a restart, the agent may have another policy. What the application waited for before
// is asked about again.
func TestPolicyAfterARestart(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.restart(8)
		r := s.ruled()
		r.no = "no"
		b := s.connect(a)
		b.resume(2, s.now()+usualTTL/2)
		s.applied(s.proposal(), &command.Result{Attachment: 2, Incarnation: 8, TtlNanos: uint64(usualTTL)})
		b.attachment = 2
		b.list(5, &api.Belief{Seq: 3, Lock: "x", Token: 1}, &api.Belief{Seq: 4, Lock: "y"})
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{
			heldStanding(3, "x", 1), {Seq: 4, State: command.Standing_STATE_WAITING, Lock: "y", Position: 1},
		}})
		if p := s.proposal(); p.Command.GetCancel().GetTarget() != 4 {
			t.Fatalf("proposed %v", p)
		}
	})
}

// A lock counts for the quotas of its user until it is given back, however that happens.
func TestQuotaOfLocks(t *testing.T) {
	release := func(s *side, a *app) {
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: 9, Hold: 2, Token: 1}}})
		s.applied(s.proposal(), &command.Result{})
	}
	gone := func(s *side, a *app) {
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: &command.Standing{Seq: 2, State: command.Standing_STATE_GONE}}})
	}
	for name, end := range map[string]func(*side, *app){
		"released": release,
		"cancelled": func(s *side, a *app) {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 2}}})
		},
		"ended by the cluster": gone,
		"the session has ended": func(s *side, a *app) {
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ended{Ended: command.EndReason_END_REASON_EXPIRED}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				r := s.ruled()
				a := s.opened(usualTTL)
				s.holds(a, 2, "x", 1)
				s.holds(a, 3, "y", 2)
				s.holds(a, 4, "z", 3)
				a.acquire(5, "full")
				all := a.heard()
				if len(all) != 1 || all[0].GetAnswer().GetReason() != api.Reason_REASON_LIMIT {
					t.Fatalf("heard %v", all)
				}
				if p := s.proposals(); len(p) != 0 {
					t.Fatalf("proposed %v", p)
				}
				end(s, a)
				if _, over := r.Take(a, policy.Ask{Lock: "w"}); over.Text != "" {
					t.Error(over.Text)
				}
			})
		})
	}
}

// A quota refuses an acquire, but the cluster has to say first whether a lock that counts has ended. Until
// then the acquire is not sent, whatever the link does, and the application can cancel it.
func TestQuotaIsLookedAtAgain(t *testing.T) {
	for _, cancelled := range []bool{false, true} {
		t.Run(fmt.Sprintf("cancelled %v", cancelled), func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				r := s.ruled()
				r.asks = make(chan struct{})
				a := s.opened(usualTTL)
				ended, _ := r.Take(a, policy.Ask{Lock: "ended"})
				s.holds(a, 2, "x", 1)
				s.holds(a, 3, "y", 2)
				a.acquire(4, "z")
				s.relink()
				s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{
					heldStanding(2, "x", 1), heldStanding(3, "y", 2), {Seq: 4, State: command.Standing_STATE_UNSEEN},
				}})
				if cancelled {
					a.say(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 4}}})
					if _, why := gone(a.heard(), 4); why != api.Reason_REASON_CANCELLED {
						t.Errorf("the cancel is answered with %v", why)
					}
				}
				if all, p := a.heard(), s.proposals(); len(all)+len(p) != 0 {
					t.Fatalf("heard %v, proposed %v", all, p)
				}
				ended.End()
				close(r.asks)
				if p := s.proposals(); cancelled != (len(p) == 0) || !cancelled && p[0].Command.GetAcquire().GetLock() != "z" {
					t.Errorf("proposed %v", p)
				}
				if _, over := r.Take(a, policy.Ask{Lock: "w"}); cancelled != (over.Text == "") {
					t.Errorf("room for another lock: %+v", over)
				}
			})
		})
	}
}

// After a restart of the agent, what an application still has counts again, even if it is more
// than the quota.
func TestQuotaAfterARestart(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.restart(8)
		r := s.ruled()
		b := s.connect(a)
		b.resume(2, s.now()+usualTTL/2)
		s.applied(s.proposal(), &command.Result{Attachment: 2, Incarnation: 8, TtlNanos: uint64(usualTTL)})
		var held []*api.Belief
		for seq := range uint64(4) {
			held = append(held, &api.Belief{Seq: 3 + seq, Lock: "x", Token: 1 + seq})
		}
		b.list(7, held...)
		if _, over := r.Take(a, policy.Ask{Lock: "w"}); over.Text != "user 0 has too many locks: 4 held and 0 waiting, and f:5 allows 3 together; release some" {
			t.Errorf("%+v", over)
		}
	})
}

func TestQuotaOfSessions(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.ruled().over = policy.Over{Text: "too many"}
		a := s.connect(nil)
		a.open(1, usualTTL)
		all := a.heard()
		if len(all) != 1 || all[0].GetAttached().GetReason() != api.Reason_REASON_LIMIT || all[0].GetAttached().Detail != "too many" {
			t.Errorf("heard %v", all)
		}
	})
}
