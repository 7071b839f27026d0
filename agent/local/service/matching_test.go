package service

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// mixedLock has a holder with a session (token 5), two plain ones (6, 7), and a kept hold (8).
func mixedLock(mode command.Mode) *linkpb.LockInfo {
	plain := func(owner, user string, token uint64) *linkpb.LockHolder {
		id := command.PlainID(owner, "x")
		return &linkpb.LockHolder{Identity: user, Holder: &command.Holder{Session: id[:], Owner: owner, Token: token, Mode: mode}}
	}
	all := []*linkpb.LockHolder{
		{Holder: &command.Holder{Session: bytes.Repeat([]byte{1}, 16), Owner: "uid:1@a", Agent: "a", Token: 5, Mode: mode}},
		plain("job", "uid:1@a", 6), plain("uid:1@a", "uid:2@b", 7),
		{Identity: "uid:1@a", Holder: &command.Holder{Owner: "job", Token: 8, Mode: mode}},
	}
	return &linkpb.LockInfo{Lock: "x", Holder: all[0].Holder, HeldBy: all, Holders: 4}
}

func TestFiltersSelectHolds(t *testing.T) {
	type request = api.FindHoldsRequest
	for want, q := range map[string]*request{
		"[5 6 7 8]": {Pattern: "*"},
		"[6 8]":     {Owner: "job"},
		"[5 6 8]":   {User: "uid:1@a"},
		"[7]":       {User: "uid:2@b", Owner: "uid:1@a"},
		"[6]":       {User: "uid:1@a", Plain: true},
		"[8]":       {Pattern: "*", Kept: true},
		"[6 7 8]":   {Pattern: "*", Plain: true, Kept: true},
	} {
		var tokens []uint64
		for _, m := range matches(q, mixedLock(command.Mode_MODE_PERMIT)) {
			tokens = append(tokens, m.Token)
		}
		if got := fmt.Sprint(tokens); got != want {
			t.Errorf("%v revokes the tokens %s, want %s", q, got, want)
		}
	}
}

func TestFilterSparesOtherSharers(t *testing.T) {
	l := mixedLock(command.Mode_MODE_SHARED)
	found := matches(&api.FindHoldsRequest{User: "uid:2@b"}, l)
	if len(found) != 1 || !slices.Equal(found[0].Sharer, l.HeldBy[2].Holder.Session) {
		t.Errorf("%v", found)
	}
}

func TestFindAndReleaseHolds(t *testing.T) {
	for name, c := range map[string]struct {
		change           func(*api.ForceReleaseHoldsRequest)
		answer           command.Code
		code             codes.Code
		holds, proposals int
	}{
		"a hold":             {func(*api.ForceReleaseHoldsRequest) {}, command.Code_CODE_OK, codes.OK, 1, 1},
		"released meanwhile": {func(*api.ForceReleaseHoldsRequest) {}, command.Code_CODE_STALE_TOKEN, codes.OK, 0, 1},
		"no token":           {func(q *api.ForceReleaseHoldsRequest) { q.Holds[0].Token = 0 }, command.Code_CODE_OK, codes.InvalidArgument, 0, 0},
		"a bad reason":       {func(q *api.ForceReleaseHoldsRequest) { q.Why = string(make([]byte, 9000)) }, command.Code_CODE_OK, codes.InvalidArgument, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.lock, a.answer.Code = mixedLock(command.Mode_MODE_PERMIT), c.answer
				if _, err := d.FindHolds(t.Context(), &api.FindHoldsRequest{Plain: true}); status.Code(err) != codes.InvalidArgument {
					t.Errorf("without a filter: %v", err)
				}
				found, err := d.FindHolds(t.Context(), &api.FindHoldsRequest{User: "uid:2@b"})
				if err != nil || len(found.Holds) != 1 {
					t.Fatal(found, err)
				}
				q := &api.ForceReleaseHoldsRequest{Holds: found.Holds}
				c.change(q)
				r, err := d.ForceReleaseHolds(t.Context(), q)
				if status.Code(err) != c.code || len(r.GetHolds()) != c.holds || len(a.proposed) != c.proposals {
					t.Errorf("%v, %v; proposed %v", r, err, a.proposed)
				}
			})
		})
	}
}

// The answer must not claim that everybody was told if one of the revoked holders has no session.
func TestForceReleaseOfPlainHolders(t *testing.T) {
	for token, plain := range map[uint64]bool{0: true, 5: false, 6: true, 8: false} {
		withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
			a.lock = mixedLock(command.Mode_MODE_PERMIT)
			if r, err := d.ForceRelease(t.Context(), &api.ForceReleaseRequest{Lock: "x", Token: token}); err != nil || r.Plain != plain {
				t.Errorf("token %d: %v, %v", token, r, err)
			}
		})
	}
}

// switchedOff is an agent whose leader notices only at a certain time that n1 does not answer.
type switchedOff struct {
	*scripted
	noticed time.Time
}

func (a switchedOff) Members(context.Context, string) *linkpb.MembersAnswer {
	m := members(2)
	m.Servers[0].Silent = time.Now().After(a.noticed)
	m.Others = []*linkpb.RaftServer{{Name: "drained", Leaving: true}}
	if len(a.ordered) > 0 {
		m.Servers = m.Servers[1:]
	}
	return m
}

func TestRemoveHostThatWasJustSwitchedOff(t *testing.T) {
	for _, name := range []string{"n1", "drained"} {
		withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
			d.s.a = switchedOff{a, time.Now().Add(2 * time.Second)}
			d.s.cfg.Seen = func() []Seen { return []Seen{{Name: "drained", ServerID: "9", Alive: true}} }
			if r, err := d.RemoveServer(t.Context(), &api.RemoveServerRequest{Name: name}); err != nil || !r.Removed {
				t.Errorf("%s: %v, %v", name, r, err)
			}
		})
	}
}
