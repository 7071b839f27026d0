package service

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// An agent can be stopped if its vote has moved. If nobody can take the vote, it can be
// stopped if the other voters are a majority.
func TestDrainEndsWhenTheClusterCanDoWithoutTheAgent(t *testing.T) {
	voters := func(n int, silent ...string) *linkpb.MembersAnswer {
		m := &linkpb.MembersAnswer{Version: 1, Outlook: []string{"soon"}}
		for i := range n {
			id := string(rune('1' + i))
			m.Servers = append(m.Servers, &linkpb.RaftServer{ServerId: id, Voter: true, Leaving: id == "1", Stays: true, Silent: strings.Contains(strings.Join(silent, ""), id)})
		}
		return m
	}
	change := func(m *linkpb.MembersAnswer, f func(self *linkpb.RaftServer)) *linkpb.MembersAnswer {
		f(m.Servers[0])
		return m
	}
	beside := func(third *linkpb.RaftServer) *linkpb.MembersAnswer {
		m := voters(2)
		third.Name, third.Voter = "3", true
		m.Servers = append(m.Servers, third)
		return m
	}
	withStandby := func(standby *linkpb.RaftServer) *linkpb.MembersAnswer {
		m := voters(1)
		m.Servers = append(m.Servers, standby)
		return m
	}
	drained := func(at time.Duration) *linkpb.MembersAnswer { // the third voter is being drained too
		m := voters(3)
		m.Servers[2].Name, m.Servers[2].Leaving, m.Servers[2].LeavingSinceNanos = "3", true, int64(at)
		return m
	}
	for _, c := range []struct {
		name    string
		leader  string
		members *linkpb.MembersAnswer
		ready   bool
		says    string
	}{
		{"the vote has moved", "2", change(voters(3), func(s *linkpb.RaftServer) { s.ServerId = "9" }), true, ""},
		{"it is a standby", "2", change(voters(4), func(s *linkpb.RaftServer) { s.Voter = false }), true, ""},
		{"the vote is moving", "2", change(voters(3), func(s *linkpb.RaftServer) { s.Stays = false }), false, "soon"},
		{"the leader does not know yet", "2", change(voters(3), func(s *linkpb.RaftServer) { s.Leaving = false }), false, "soon"},
		{"nobody can take the vote", "2", voters(3), true, "2 of 3 voters are left, and 0 more may fail"},
		{"it still leads", "1", voters(3), false, "2 of 3 voters are left"},
		{"another voter is missing", "2", voters(3, "3"), false, "1 of 3 voters are left, which is not a majority"},
		{"another one lags", "2", beside(&linkpb.RaftServer{Behind: 7}), false, "3 does not count: it is catching up, and lacks 7 entries"},
		{"another one has just started", "2", beside(&linkpb.RaftServer{Unverified: true}), false, "3 does not count: it has not verified"},
		{"another one cannot write", "2", beside(&linkpb.RaftServer{Stalled: true}), false, "3 does not count: its disk hangs"},
		{"another one was drained before", "2", drained(-time.Hour), false, "3 is being drained too"},
		{"another one is drained after this one", "2", drained(time.Hour), true, "2 of 3 voters are left"},
		{"it is alone", "1", voters(1), true, "the only agent"},
		{"its standby is down", "1", withStandby(&linkpb.RaftServer{Silent: true, Unlinked: true}), true, "the only agent"},
		{"no leader", "", voters(3), false, "no leader is reachable"},
		{"a leader that does not answer", "2", &linkpb.MembersAnswer{Servers: voters(3).Servers}, false, "does not answer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.leader, a.members = c.leader, c.members
				r, err := d.Drain(t.Context(), &api.DrainRequest{})
				if err != nil || r.Ready != c.ready || !strings.Contains(strings.Join(r.Outlook, "\n"), c.says) {
					t.Errorf("%v, %v", r, err)
				}
				waits := strings.Contains(strings.Join(r.Outlook, "\n"), "not a majority") // for another host
				if _, refuses := a.sessions.Draining(); refuses == waits || r.WaitsForTurn != waits || !a.sessions.Leaving() {
					t.Errorf("the agent refuses locks: %t; %v", refuses, r)
				}
				if _, err := d.Drain(t.Context(), &api.DrainRequest{Cancel: true}); err != nil {
					t.Error(err)
				}
				if _, on := a.sessions.Draining(); on || a.sessions.Leaving() {
					t.Error("it is being drained after the cancel")
				}
			})
		})
	}
}

// Of three voters, one is stopped and the next is drained. That waits until the cluster is told to shrink.
func TestDrainOfTheLastButOneVoter(t *testing.T) {
	for _, c := range []struct {
		name                  string
		target                uint32
		stays, silent, advise bool
	}{
		{name: "it keeps its vote", target: 3, stays: true, silent: true, advise: true},
		{name: "the leader would remove both much later", target: 3, silent: true, advise: true},
		{name: "the target is lowered already", target: 1, silent: true},
		{name: "the third voter still runs", target: 3, stays: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.leader, a.members = "2", &linkpb.MembersAnswer{Version: 2, Voters: c.target, Servers: []*linkpb.RaftServer{
					{ServerId: "1", Voter: true, Leaving: true, Stays: c.stays},
					{ServerId: "2", Voter: true},
					{ServerId: "3", Voter: true, Silent: c.silent},
				}}
				r, err := d.Drain(t.Context(), &api.DrainRequest{})
				if err != nil || strings.Contains(strings.Join(r.Outlook, "\n"), "raftlock admin voters") != c.advise {
					t.Errorf("%v, %v", r, err)
				}
			})
		})
	}
}

// Without a session, callers renew a lock by acquiring it again. That works on an agent that
// is being drained, and nobody else gets a lock there. The agent cannot be stopped while such
// a lock is held, and takes it away if it is told to.
func TestDrainOfPlainHolds(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		d.s.cfg.Clock, d.s.cfg.Wall = func() time.Duration { return 0 }, time.Now
		a.members = &linkpb.MembersAnswer{Servers: []*linkpb.RaftServer{{ServerId: "2", Voter: true}}}
		a.answer = &command.Result{Code: command.Code_CODE_OK, TtlNanos: uint64(time.Minute), Standings: []*command.Standing{
			{State: command.Standing_STATE_HELD, Lock: "x", Token: 5},
		}}
		ttl := uint64(time.Minute)
		acquire := func(owner string) error {
			_, err := d.s.Acquire(t.Context(), &api.AcquireRequest{Lock: "x", Owner: owner, TtlNanos: &ttl})
			return err
		}
		if err := acquire("me"); err != nil {
			t.Fatal(err)
		}
		id := command.PlainID("me", "x")
		a.lock = &linkpb.LockInfo{Lock: "x", Holder: &command.Holder{Owner: "me", Session: id[:], Token: 5}}
		r, err := d.Drain(t.Context(), &api.DrainRequest{})
		if err != nil || r.Ready || r.Holds != 1 || r.Held[0].Lock != "x" || r.Held[0].Owner != "me" {
			t.Errorf("%v, %v", r, err)
		}
		if err := acquire("me"); err != nil {
			t.Errorf("the holder: %v", err)
		}
		if st, info := infoOf(t, acquire("another")); st.Code() != codes.ResourceExhausted || info.Metadata["cause"] != "DRAINED" ||
			!strings.Contains(st.Message(), "being drained") {
			t.Errorf("somebody else: %v, %v", st, info)
		}
		a.proposed, a.answer = nil, &command.Result{Code: command.Code_CODE_OK}
		if _, err := d.Drain(t.Context(), &api.DrainRequest{Revoke: true}); err != nil || len(a.proposed) != 1 || a.proposed[0].GetRevoke().GetToken() != 5 {
			t.Errorf("%v; proposed: %v", err, a.proposed)
		}
		a.lock.Holder.Mode, a.proposed = command.Mode_MODE_SHARED, nil // those who share it elsewhere keep it
		if _, err := d.Drain(t.Context(), &api.DrainRequest{Revoke: true}); err != nil || len(a.proposed) != 1 || string(a.proposed[0].GetReclaim().GetHolder()) != string(id[:]) {
			t.Errorf("%v; proposed: %v", err, a.proposed)
		}
		me, other := a.lock.Holder, &command.Holder{Owner: "other", Session: someSession, Token: 5, Mode: command.Mode_MODE_SHARED}
		a.lock = &linkpb.LockInfo{Lock: "x", Holder: other, Revoked: true, HeldBy: []*linkpb.LockHolder{{Holder: other}, {Holder: me}}}
		a.proposed = nil // it was taken only from another one who shares it
		if _, err := d.Drain(t.Context(), &api.DrainRequest{Revoke: true}); err != nil || len(a.proposed) != 1 || string(a.proposed[0].GetReclaim().GetHolder()) != string(id[:]) {
			t.Errorf("%v; proposed: %v", err, a.proposed)
		}
		a.lock = nil // it was released at another agent
		if r, err := d.Drain(t.Context(), &api.DrainRequest{}); err != nil || !r.Ready || r.Holds != 0 {
			t.Errorf("%v, %v", r, err)
		}
	})
}

// An agent that has just started knows neither its cluster nor its holders.
func TestDrainOfAnAgentWithoutACluster(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		started := time.Now()
		a.cluster, a.sessions = "", session.New(session.Config{
			Clock: func() time.Duration { return time.Since(started) }, Log: slog.New(slog.DiscardHandler), Wake: func() {},
		})
		if r, err := d.Drain(t.Context(), &api.DrainRequest{}); err != nil || r.Ready {
			t.Errorf("right after the start: %v, %v", r, err)
		}
		time.Sleep(resumeTimeout)
		if r, err := d.Drain(t.Context(), &api.DrainRequest{}); err != nil || !r.Ready {
			t.Errorf("later: %v, %v", r, err)
		}
	})
}

func TestPollDoesNotUndoACancel(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		a.members = &linkpb.MembersAnswer{Servers: []*linkpb.RaftServer{{ServerId: "2", Voter: true}}}
		for _, step := range []struct {
			name                string
			request             *api.DrainRequest
			draining, cancelled bool
		}{
			{"a poll after a restart", &api.DrainRequest{Poll: true}, true, false},
			{"a cancel", &api.DrainRequest{Cancel: true}, false, false},
			{"a poll", &api.DrainRequest{Poll: true}, false, true},
			{"another command's poll", &api.DrainRequest{Poll: true, Revoke: true}, false, true},
			{"a new drain", &api.DrainRequest{}, true, false},
			{"a poll of the new drain", &api.DrainRequest{Poll: true}, true, false},
		} {
			r, err := d.Drain(t.Context(), step.request)
			if draining := a.Sessions().Leaving(); err != nil || draining != step.draining || r.Ready != step.draining || r.Cancelled != step.cancelled {
				t.Errorf("%s: draining is %t; got %v, %v", step.name, draining, r, err)
			}
		}
	})
}

func TestCancelWhileADrainWaitsForTheLeader(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		a.members = &linkpb.MembersAnswer{Servers: []*linkpb.RaftServer{{ServerId: a.ServerID(), Voter: true}}}
		time.AfterFunc(noticeTimeout/2, func() { d.cancelDrain(t.Context()) })
		if r, err := d.Drain(t.Context(), &api.DrainRequest{}); err != nil || !r.Cancelled {
			t.Errorf("got %v, %v", r, err)
		}
	})
}
