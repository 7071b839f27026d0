package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// soleTake returns an acquire of the lock "x" by the owner "o".
func soleTake(acquire byte, requestID string, mode command.Mode) *command.Command {
	id := [command.AcquireIDBytes]byte{acquire}
	terms := &command.Terms{Mode: mode}
	if mode == command.Mode_MODE_PERMIT {
		terms.Permits = 2
	}
	return &command.Command{Kind: &command.Command_SolePlainTake{SolePlainTake: &command.SolePlainTake{
		Acquire: &command.PlainAcquire{Owner: "o", Lock: "x", TtlNanos: uint64(time.Minute), Identity: "uid:1", RequestId: requestID},
		Terms:   terms, AcquireId: id[:],
	}}}
}

func (v *voter) raiseToSafeDefaults() {
	v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionSafeDefaults}}})
}

func TestWaitBehindItsOwnerCostsNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.start()
		defer v.stop()
		v.raiseToSafeDefaults()
		v.apply(soleTake(1, "", command.Mode_MODE_EXCLUSIVE))
		before := v.changes.Index()
		if r := v.apply(soleTake(2, "a.1", command.Mode_MODE_EXCLUSIVE)); !r.OwnerBusy || v.changes.Index() != before {
			t.Errorf("got %v, after %d entries", r, v.changes.Index()-before)
		}
	})
}

// The release is older than a renewal, or its index proves nothing. It is applied only if its token is enough.
func TestReleaseByToken(t *testing.T) {
	for _, c := range []struct {
		name           string
		mode           command.Mode
		older, byToken bool // older: the hold is from before version 5
		want           command.Code
	}{
		{"exclusive", command.Mode_MODE_EXCLUSIVE, false, true, command.Code_CODE_OK},
		{"permit", command.Mode_MODE_PERMIT, false, true, command.Code_CODE_OK},
		{"shared", command.Mode_MODE_SHARED, false, true, command.Code_CODE_SUPERSEDED},
		{"the agent has looked the token up", command.Mode_MODE_EXCLUSIVE, false, false, command.Code_CODE_SUPERSEDED},
		{"an older hold", command.Mode_MODE_EXCLUSIVE, true, true, command.Code_CODE_SUPERSEDED},
	} {
		for _, unsure := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				v := newVoter(t)
				l := v.start()
				defer v.stop()
				take := soleTake(1, "", c.mode)
				if c.older {
					take.Kind = &command.Command_PlainAcquire{PlainAcquire: command.PlainAcquireOf(take)}
				} else {
					v.raiseToSafeDefaults()
				}
				token := v.apply(take).Standings[0].Token
				v.raiseToSafeDefaults()
				since := v.changes.Index()
				if !unsure {
					v.apply(&command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{Owner: "o", Lock: "x", Token: token, TtlNanos: uint64(time.Minute)}}})
				}
				release := &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}}
				l.noteRelease(release, &linkpb.Propose{Since: &since, ByToken: c.byToken, Unsure: unsure})
				r, held := v.apply(release), false
				v.node.Inspect(func(s *fsm.State) { _, held = s.View().Get("x") })
				if r.Code != c.want || held != (c.want != command.Code_CODE_OK) {
					t.Errorf("%s, unsure %t: got %v, and the lock is held: %t; want %v", c.name, unsure, r, held, c.want)
				}
			})
		}
	}
}

// A replica of an older release must never find a kind in the log that it does not know.
func TestTryIsLoggedAsTheVersionAllows(t *testing.T) {
	for version, want := range map[uint32]command.Code{4: command.Code_CODE_NOT_WAITING, 5: command.Code_CODE_NOT_WAITING, 6: command.Code_CODE_OK} {
		synctest.Test(t, func(t *testing.T) {
			v := newVoter(t)
			v.start()
			defer v.stop()
			v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: version}}})
			a := v.host("a")
			try := func(lock, name string) command.Code {
				a.lastID++
				a.up <- []*link.Up{{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: a.lastID, Command: a.plain(lock), AcquireId: []byte("0123456789abcdef"), TryName: name}}}}
				return a.result(a.lastID).Code
			}
			a.ok(a.open(idOf("holder")).acquire("busy"))
			if free, busy := try("x", "a.1"), try("busy", "a.2"); free != command.Code_CODE_OK || busy != command.Code_CODE_HELD {
				t.Errorf("version %d: a free lock gives %v, and a held one %v", version, free, busy)
			}
			cancel := &command.PlainCancel{Owner: "o", Lock: "x", RequestId: "a.1"}
			if r := v.apply(&command.Command{Kind: &command.Command_PlainCancel{PlainCancel: cancel}}); r.Code != want {
				t.Errorf("version %d: the cancel gives %v, want %v", version, r.Code, want)
			}
		})
	}
}
