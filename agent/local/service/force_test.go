package service

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// A force-release concerns those who hold the lock when it is asked for, and nobody else. With a
// token it concerns only the holders that have it. If it can, it uses the command that every
// release knows.
func TestForceReleaseNamesTheHolder(t *testing.T) {
	const shared, permit = command.Mode_MODE_SHARED, command.Mode_MODE_PERMIT
	for _, c := range []struct {
		name         string
		lock         *linkpb.LockInfo
		q            *api.ForceReleaseRequest
		token, until uint64 // both 0: nothing is proposed
		newer        bool
	}{
		{"the holder", lockOf(0, 5), &api.ForceReleaseRequest{}, 5, 0, false},
		{"at once", lockOf(0, 5), &api.ForceReleaseRequest{Now: true}, 5, 0, false},
		{"with a reason", lockOf(0, 5), &api.ForceReleaseRequest{Why: "stuck"}, 5, 0, true},
		{"at once, with a reason", lockOf(0, 5), &api.ForceReleaseRequest{Why: "stuck", Now: true}, 5, 0, true},
		{"a lock that is kept", keptLock(), &api.ForceReleaseRequest{}, 5, 0, false},
		{"all who share it", lockOf(shared, 5, 5), &api.ForceReleaseRequest{}, 5, 0, false},
		{"those who shared it before", lockOf(shared, 5, 5), &api.ForceReleaseRequest{Token: 4}, 4, 0, false},
		{"all permits", lockOf(permit, 5, 7, 6), &api.ForceReleaseRequest{}, 0, 7, true},
		{"the only permit", lockOf(permit, 6), &api.ForceReleaseRequest{}, 0, 6, true},
		{"all permits, with a reason", lockOf(permit, 5, 7, 6), &api.ForceReleaseRequest{Why: "stuck"}, 0, 7, true},
		{"one permit", lockOf(permit, 5, 6), &api.ForceReleaseRequest{Token: 6}, 6, 0, false},
		{"one permit, with a reason", lockOf(permit, 5, 6), &api.ForceReleaseRequest{Token: 6, Why: "stuck"}, 6, 0, true},
		{"a permit that is free again", lockOf(permit, 5, 6), &api.ForceReleaseRequest{Token: 4}, 4, 0, false},
		{"a free lock", nil, &api.ForceReleaseRequest{Token: 4}, 0, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				d.s.cfg.Policy = rulesOfTest{}
				a.lock, c.q.Lock = c.lock, "x"
				r, err := d.s.ForceRelease(t.Context(), c.q)
				named := c.token + c.until
				if isKept := c.lock.GetKeptNanos() > 0; r.GetUnused() != isKept {
					t.Errorf("%v; nobody uses the lock: %v", r, isKept)
				}
				if err != nil || r.Held != (named != 0) || len(a.proposed) > 0 != r.Held {
					t.Fatalf("%v, %v; proposed %v", r, err, a.proposed)
				}
				if named == 0 {
					return
				}
				want := &command.Reclaim{Lock: "x", Token: c.token, Until: c.until, How: command.Reclaim_HOW_REVOKE, By: a.sessions.IdentityInLog("uid:7"), Reason: c.q.Why}
				got := a.proposed[0].GetReclaim()
				if p := a.proposed[0].GetRevoke(); !c.newer && p != nil {
					got = &command.Reclaim{Lock: p.Lock, Token: p.Token, How: command.Reclaim_HOW_REVOKE, By: p.By}
					if p.Now {
						got.How = command.Reclaim_HOW_NOW
					}
				}
				if c.q.Now {
					want.How = command.Reclaim_HOW_NOW
				}
				if !proto.Equal(got, want) {
					t.Errorf("proposed %v, want %v", a.proposed[0], want)
				}
			})
		})
	}
}

// If several share a lock, an administrator can take it from one of them. Before it is taken from
// all, the administrator can ask how many they are.
func TestForceReleaseOfOneSession(t *testing.T) {
	const shared, permit = command.Mode_MODE_SHARED, command.Mode_MODE_PERMIT
	other := []byte("another session!")
	for _, c := range []struct {
		name    string
		lock    *linkpb.LockInfo
		q       *api.ForceReleaseRequest
		holders uint64           // that the answer names
		want    *command.Reclaim // nil: nothing is proposed
	}{
		{"one of those who share it", lockOf(shared, 5, 5), &api.ForceReleaseRequest{Holder: someSession, One: true}, 0, &command.Reclaim{Holder: someSession, Token: 5}},
		{"the only holder", lockOf(0, 5), &api.ForceReleaseRequest{Holder: someSession}, 0, &command.Reclaim{Holder: someSession, Token: 5}},
		{"somebody who does not hold it", lockOf(shared, 5, 5), &api.ForceReleaseRequest{Holder: other}, 0, nil},
		{"how many share it", lockOf(shared, 5, 5), &api.ForceReleaseRequest{One: true}, 2, nil},
		{"how many have permits", lockOf(permit, 5, 6, 7), &api.ForceReleaseRequest{One: true}, 3, nil},
		{"one permit", lockOf(permit, 5, 6), &api.ForceReleaseRequest{One: true, Token: 6, Why: "stuck"}, 0, &command.Reclaim{Token: 6, Reason: "stuck"}},
		{"one holder", lockOf(0, 5), &api.ForceReleaseRequest{One: true, Why: "stuck"}, 0, &command.Reclaim{Token: 5, Reason: "stuck"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				d.s.cfg.Policy = rulesOfTest{}
				a.lock, c.q.Lock = c.lock, "x"
				r, err := d.s.ForceRelease(t.Context(), c.q)
				if err != nil || r.Held != (c.want != nil) || r.Holders != c.holders || len(a.proposed) > 0 != r.Held {
					t.Fatalf("%v, %v; proposed %v", r, err, a.proposed)
				}
				if c.want == nil {
					return
				}
				c.want.Lock, c.want.How, c.want.By = "x", command.Reclaim_HOW_REVOKE, a.sessions.IdentityInLog("uid:7")
				if got := a.proposed[0].GetReclaim(); !proto.Equal(got, c.want) {
					t.Errorf("proposed %v, want %v", a.proposed[0], c.want)
				}
			})
		})
	}
}

// TestPlainHoldOfSeveral finds the hold of each owner when several hold a lock.
func TestPlainHoldOfSeveral(t *testing.T) {
	first, second, session := &api.Holder{Owner: "a", Token: 1}, &api.Holder{Owner: "b", Token: 2}, &api.Holder{Owner: "c", Token: 3, Session: []byte("s")}
	one := &api.LockInfo{Held: true, Holder: first}
	several := &api.LockInfo{Held: true, Holder: first, HeldBy: []*api.Holder{first, second, session}}
	for _, c := range []struct {
		name  string
		lock  *api.LockInfo
		owner string
		want  *api.Holder
	}{
		{"a free lock", &api.LockInfo{}, "", nil},
		{"the only holder", one, "a", first},
		{"somebody else", one, "b", nil},
		{"the second holder", several, "b", second},
		{"a session", several, "c", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := plainHold(c.lock, c.owner); got != c.want {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

func TestForceReleaseSaysTheTimeLeft(t *testing.T) {
	one, permits := lockOf(0, 5), lockOf(command.Mode_MODE_PERMIT, 5, 6, 7)
	one.LeaseLeftNanos = new(uint64(40))
	for i, left := range []uint64{10, 30, 20} {
		permits.HeldBy[i].LeaseLeftNanos = &left
	}
	for name, c := range map[string]struct {
		lock *linkpb.LockInfo
		q    *api.ForceReleaseRequest
		want uint64
	}{
		"one holder":  {one, &api.ForceReleaseRequest{}, 40},
		"at once":     {one, &api.ForceReleaseRequest{Now: true}, 0},
		"all permits": {permits, &api.ForceReleaseRequest{}, 30},
		"one permit":  {permits, &api.ForceReleaseRequest{Token: 7}, 20},
	} {
		withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
			a.lock, c.q.Lock = c.lock, "x"
			if r, err := d.ForceRelease(t.Context(), c.q); err != nil || r.LeaseLeftNanos != c.want {
				t.Errorf("%s: got %v, %v, want %d ns", name, r, err, c.want)
			}
		})
	}
}
