package plain

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// If a call was sent, it may have been applied, whatever ends it.
func TestSentCallsAreOfUnknownOutcome(t *testing.T) {
	propose := func(s *cluster) chan error {
		out := make(chan error, 1)
		go func() {
			r, err := s.c.Propose(context.Background(), &command.Command{Kind: &command.Command_Revoke{
				Revoke: &command.Revoke{Lock: "x", Token: 1},
			}})
			if err == nil && r.Code != command.Code_CODE_OK {
				err = errors.New(r.Detail)
			}
			out <- err
		}()
		synctest.Wait()
		return out
	}
	t.Run("the agent stops", func(t *testing.T) {
		withCluster(t, func(t *testing.T, s *cluster) {
			out := propose(s)
			s.proposal()
			s.c.Close()
			if err := <-out; !errors.Is(err, ErrClosed) || !errors.Is(err, ErrUnknown) {
				t.Errorf("told %v", err)
			}
		})
	})
	t.Run("the agent stops before", func(t *testing.T) {
		withCluster(t, func(t *testing.T, s *cluster) {
			s.c.LinkDown()
			out := propose(s)
			s.c.Close()
			if err := <-out; !errors.Is(err, ErrClosed) || errors.Is(err, ErrUnknown) {
				t.Errorf("told %v", err)
			}
		})
	})
	t.Run("the next leader's queue is full", func(t *testing.T) {
		withCluster(t, func(t *testing.T, s *cluster) {
			out := propose(s)
			s.proposal()
			s.relink()
			s.full(s.proposal())
			s.c.Retry()
			s.applied(s.proposal(), &command.Result{})
			if err := <-out; err != nil {
				t.Errorf("told %v", err)
			}
		})
	})
	t.Run("the first leader's queue is full", func(t *testing.T) {
		withCluster(t, func(t *testing.T, s *cluster) {
			out := propose(s)
			s.full(s.proposal())
			if err := <-out; !errors.Is(err, ErrQueueFull) {
				t.Errorf("told %v", err)
			}
		})
	})
}

// If a caller gives up a call, the error says whether the call may have been applied, and
// whether a leader or a quorum was missing.
func TestCallSaysWhatIsMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		linked bool
		reach  api.Reason
		want   []error
		not    []error
	}{
		"sent, a leader is reached": {true, api.Reason_REASON_OK, []error{ErrUnknown}, []error{ErrNoLeader, ErrNoQuorum}},
		"sent, none leads now":      {true, api.Reason_REASON_NO_LEADER, []error{ErrUnknown, ErrNoLeader}, []error{ErrNotSent}},
		"not sent, none leads":      {false, api.Reason_REASON_NO_LEADER, []error{ErrNotSent, ErrNoLeader}, []error{ErrUnknown}},
		"not sent, no quorum":       {false, api.Reason_REASON_NO_QUORUM, []error{ErrNotSent, ErrNoQuorum}, []error{ErrNoLeader}},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				if !tt.linked {
					s.c.LinkDown()
				}
				s.reach = tt.reach
				ctx, cancel := context.WithCancel(context.Background())
				cancel()
				_, proposed := s.c.Propose(ctx, &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "x"}}})
				_, asked := s.c.Query(ctx, &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x"}}})
				for _, err := range []error{proposed, asked} {
					for _, want := range append(tt.want, context.Canceled) {
						if !errors.Is(err, want) {
							t.Errorf("%v is not %v", err, want)
						}
					}
					for _, not := range tt.not {
						if errors.Is(err, not) {
							t.Errorf("%v is %v", err, not)
						}
					}
				}
			})
		})
	}
}

// If a link to the leader begins just after a caller gave up, the call is not sent any more:
// its caller is told that it was not applied.
func TestCallIsNotSentAfterItsCallerGaveUp(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		s.c.LinkDown()
		s.c.cfg.Reach = func() api.Reason { // run asks this after it has decided what to tell the caller
			s.relink()
			return api.Reason_REASON_NO_LEADER
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := s.c.Propose(ctx, &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "x", Token: 1}}})
		if sent := s.proposals(); !errors.Is(err, ErrNotSent) || len(sent) != 0 {
			t.Errorf("told %v, and sent %v", err, sent)
		}
	})
}

// A lock is taken away from one of those who share it. The answer is lost with the link. The command
// is not sent again, because that session may share the lock again by now, with the same token.
func TestReclaimOfASessionIsSentOnce(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		failed := make(chan error, 1)
		go func() {
			_, err := s.c.Propose(t.Context(), &command.Command{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{
				Lock: "x", Holder: []byte("0123456789abcdef"), Token: 5, How: command.Reclaim_HOW_REVOKE,
			}}})
			failed <- err
		}()
		s.proposal()
		s.relink()
		if again := s.proposals(); len(again) != 0 {
			t.Fatalf("sent again: %v", again)
		}
		if err := <-failed; !errors.Is(err, ErrUnknown) {
			t.Error(err)
		}
	})
}

// A release says how far the log was when it was first sent. If the leader cannot tell whether it is for the
// present hold, the agent sends it once more. But if it was sent before, the outcome is unknown.
func TestReleaseSaysSinceWhenItIsSent(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		applied := func(n uint64) { s.down(&link.Down{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Applied: n}}}) }
		failed := make(chan error, 1)
		applied(7)
		go func() {
			_, err := s.c.Propose(t.Context(), &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{
				Owner: "o", Lock: "x", Token: 5,
			}}})
			failed <- err
		}()
		says := func(p *linkpb.Propose, since uint64, again bool) {
			t.Helper()
			if p.Since == nil || *p.Since != since || p.Again != again {
				t.Errorf("it says %v; want %d, %t", p, since, again)
			}
		}
		first := s.proposal()
		says(first, 7, false)
		applied(9)
		s.applied(first, &command.Result{Code: command.Code_CODE_SUPERSEDED})
		says(s.proposal(), 9, false)
		applied(11)
		s.relink()
		again := s.proposal()
		says(again, 9, true)
		s.applied(again, &command.Result{Code: command.Code_CODE_SUPERSEDED})
		if err := <-failed; !errors.Is(err, ErrUnknown) {
			t.Error(err)
		}
	})
}

// QueryAll returns the answers in the order of the queries. If it sends one of them, it sends all.
func TestQueryAll(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		get := func(lock string) *linkpb.Query {
			return &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock}}}
		}
		var got []*linkpb.QueryAnswer
		ask := func(ctx context.Context, queries ...*linkpb.Query) chan error {
			out := make(chan error, 1)
			go func() {
				var err error
				got, err = s.c.QueryAll(ctx, queries)
				out <- err
			}()
			synctest.Wait()
			return out
		}
		asked := ask(t.Context(), get("a"), get("b"))
		for i := range s.link.sent { // the last one is answered first
			q := s.link.sent[len(s.link.sent)-1-i].GetQuery()
			s.down(&link.Down{Frame: &linkpb.Down_Query{Query: &linkpb.QueryAnswer{Id: q.Id, Ok: true, Next: q.GetGet().Lock}}})
		}
		if err := <-asked; err != nil || len(got) != 2 || got[0].Next != "a" || got[1].Next != "b" {
			t.Errorf("%v, %v", got, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		asked = ask(ctx, get("a"), get("b"))
		cancel()
		if err := <-asked; !errors.Is(err, context.Canceled) || s.c.load() != 0 {
			t.Errorf("%v; %d are left", err, s.c.load())
		}
		sent := len(s.link.sent)
		if err := <-ask(t.Context(), slices.Repeat([]*linkpb.Query{get("a")}, callsMax+1)...); !errors.Is(err, ErrTooMany) || len(s.link.sent) != sent {
			t.Errorf("%v, and sent %d", err, len(s.link.sent)-sent)
		}
		if err := <-ask(t.Context()); err != nil {
			t.Errorf("nothing: %v", err)
		}
	})
}
