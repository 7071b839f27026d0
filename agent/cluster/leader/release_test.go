package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// share shares the lock "x" for an owner without a session, and returns the token.
func (v *voter) share(owner string) uint64 {
	v.t.Helper()
	r := v.apply(&command.Command{Kind: &command.Command_PlainTake{PlainTake: &command.PlainTake{
		Acquire: &command.PlainAcquire{Owner: owner, Lock: "x", TtlNanos: uint64(time.Minute), Identity: "uid:1"},
		Terms:   &command.Terms{Mode: command.Mode_MODE_SHARED},
	}}})
	if len(r.Standings) != 1 || r.Standings[0].State != command.Standing_STATE_HELD {
		v.t.Fatalf("take: %v", r)
	}
	return r.Standings[0].Token
}

// A release of a shared lock comes late, or is sent again. If the owner has released the lock meanwhile and
// taken it again, with the same token, then the late one must not end the new hold.
func TestLateReleaseOfASharedLock(t *testing.T) {
	const ok, stale, unknown = command.Code_CODE_OK, command.Code_CODE_STALE_TOKEN, command.Code_CODE_SUPERSEDED
	for _, c := range []struct {
		name      string
		again     bool // it was sent before
		retaken   bool // the owner has released the lock since the first sending, and taken it again
		forgotten bool // the leader has not all changes since then
		want      command.Code
		holders   uint64
	}{
		{"in time", false, false, false, ok, 1},
		{"late", false, true, false, unknown, 2},
		{"the first one was applied", true, true, false, stale, 2},
		{"the first one was lost", true, false, false, ok, 1},
		{"nobody can tell", true, true, true, unknown, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newVoter(t)
				l := v.start()
				defer v.stop()
				v.share("other")
				token := v.share("o")
				release := func() *command.Command {
					return &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}}
				}
				since := v.changes.Index()
				if c.retaken {
					v.apply(release())
					if again := v.share("o"); again != token {
						t.Fatalf("tokens %d and %d", token, again)
					}
				}
				if c.forgotten {
					v.changes.Restored(v.changes.Index())
				}
				late := release()
				l.noteRelease(late, &linkpb.Propose{Since: &since, Again: c.again})
				r := v.apply(late)
				var holders uint64
				v.node.Inspect(func(s *fsm.State) {
					i, _ := s.View().Get("x")
					holders = i.Holders
				})
				if r.Code != c.want || holders != c.holders || len(l.releases) > 0 {
					t.Errorf("%v, and %d hold the lock; want %v and %d. Remembered: %v", r, holders, c.want, c.holders, l.releases)
				}
			})
		})
	}
}

// An owner that has given up on its release takes the lock again, at another agent. That only renews the
// hold, and keeps its token. The release must not end it when it arrives after all.
func TestLateReleaseSparesARenewedHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		l := v.start()
		defer v.stop()
		take := func() *command.Result {
			return v.apply(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
				Owner: "o", Lock: "x", TtlNanos: uint64(time.Minute), Identity: "uid:1"}}})
		}
		token := take().Standings[0].Token
		release := func(since uint64) command.Code {
			c := &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}}
			l.noteRelease(c, &linkpb.Propose{Since: &since})
			return v.apply(c).Code
		}
		before := v.changes.Index()
		take()
		if code := release(before); code != command.Code_CODE_SUPERSEDED {
			t.Errorf("a release from before the renewal got %v", code)
		}
		if code := release(v.changes.Index()); code != command.Code_CODE_OK || len(l.renewals) > 0 {
			t.Errorf("a release from after the renewal got %v. Remembered: %v", code, l.renewals)
		}
	})
}

// An owner's share has expired before it sends its release. It gives up on that, and shares the lock again.
// The token is the same, because another sharer has stayed.
func TestLateReleaseSparesANewShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		l := v.start()
		defer v.stop()
		token := v.share("o")
		time.Sleep(40 * time.Second)
		v.share("other")
		time.Sleep(40 * time.Second)
		release := func(since uint64, again bool) command.Code {
			c := &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}}
			l.noteRelease(c, &linkpb.Propose{Since: &since, Again: again})
			return v.apply(c).Code
		}
		before := v.changes.Index()
		if again := v.share("o"); again != token {
			t.Fatalf("tokens %d and %d", token, again)
		}
		for _, again := range []bool{false, true} {
			if code := release(before, again); code != command.Code_CODE_SUPERSEDED {
				t.Errorf("a release from before the grant got %v (sent again: %v)", code, again)
			}
		}
		if code := release(v.changes.Index(), false); code != command.Code_CODE_OK {
			t.Errorf("a release from after the grant got %v", code)
		}
	})
}

// A release can carry the index of one of Raft's own entries, which the state machine never sees.
func TestLateReleaseAfterAnEntryOfRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		l := v.start()
		defer v.stop()
		take := &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
			Owner: "o", Lock: "x", TtlNanos: uint64(time.Minute), Identity: "uid:1"}}}
		token := v.apply(take).Standings[0].Token
		members, err := l.leadership.Configuration(t.Context())
		if err == nil {
			err = members.AddNonvoter(t.Context(), "b", "b:1")
		}
		synctest.Wait()
		since := v.node.AppliedIndex() // as in a heartbeat's answer
		if err != nil || since <= v.changes.Index() {
			t.Fatalf("Raft is at %d, and the state at %d (%v)", since, v.changes.Index(), err)
		}
		v.apply(take)
		c := &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}}
		l.noteRelease(c, &linkpb.Propose{Since: &since})
		if code := v.apply(c).Code; code != command.Code_CODE_SUPERSEDED {
			t.Errorf("a release from before the renewal got %v", code)
		}
	})
}
