package fakeagent

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// May allows user 0 everything.
func (a *Agent) May(_ context.Context, r *api.MayRequest) (*api.MayResponse, error) {
	text := fmt.Sprintf("http %v, user %d, groups %v, unit %q, pod %q: %s %s", r.GetHttp(), r.GetUid(), r.GetGroups(), r.GetUnit(), r.GetPod(), r.GetVerb(), r.GetLock())
	return &api.MayResponse{Allowed: r.GetUid() == 0, Text: text}, nil
}

// ForceRelease revokes the hold, or with Now releases the lock at once.
func (a *Agent) ForceRelease(_ context.Context, r *api.ForceReleaseRequest) (*api.ForceReleaseResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := a.described[r.Lock].GetHolders(); r.One && n > 1 && len(r.Holder) == 0 {
		return &api.ForceReleaseResponse{Holders: n}, nil
	}
	if a.described[r.Lock].GetKeptNanos() > 0 {
		return &api.ForceReleaseResponse{Held: true, Token: 7, Unused: true}, nil
	}
	c := a.holder(r.Lock)
	if c == nil || r.Token != 0 && r.Token != c.Standing.Token {
		return &api.ForceReleaseResponse{}, nil
	}
	if r.Why != "" || len(r.Holder) > 0 {
		a.note("force %s %x %s", r.Lock, r.Holder, r.Why)
	}
	answer := &api.ForceReleaseResponse{Held: true, Token: c.Standing.Token}
	if r.Now {
		a.leave(c, api.Reason_REASON_REVOKED)
	} else {
		a.revoke(c)
	}
	return answer, nil
}

// AskRelease notes who is asked, and why.
func (a *Agent) AskRelease(_ context.Context, r *api.AskReleaseRequest) (*api.AskReleaseResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusal(); err != nil {
		return nil, err
	}
	c := a.holder(r.Lock)
	if c == nil {
		return &api.AskReleaseResponse{}, nil
	}
	a.note("ask %s %s", r.Lock, r.Why)
	c.Standing.Asked, c.Standing.By, c.Standing.Why = true, "uid:7@web-1", r.Why
	c.Update()
	return &api.AskReleaseResponse{Held: true}, nil
}

// SetBackup sets what SaveSnapshot does. send sends a part.
func (a *Agent) SetBackup(f func(ctx context.Context, send func([]byte) error) error) {
	a.With(func() { a.backup = f })
}

// SaveSnapshot does what SetBackup has set. After a Refuse it does so only for a stale
// backup.
func (a *Agent) SaveSnapshot(q *api.SaveSnapshotRequest, st grpc.ServerStreamingServer[api.SaveSnapshotResponse]) error {
	a.mu.Lock()
	backup, refusal := a.backup, a.refusal()
	a.mu.Unlock()
	if refusal != nil && !q.Stale {
		return refusal
	}
	return backup(st.Context(), func(part []byte) error { return st.Send(&api.SaveSnapshotResponse{Part: part}) })
}

// Drains sets the answers to the next calls of Drain. The last one is repeated.
func (a *Agent) Drains(answers ...*api.DrainResponse) { a.With(func() { a.drains = answers }) }

// AcceptSessions says whether the agent accepts new sessions. One that is being drained does
// not.
func (a *Agent) AcceptSessions(yes bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drained = !yes
	a.stat.Draining = !yes
}

// Drain returns the next answer that Drains has set, and notes what was asked.
func (a *Agent) Drain(_ context.Context, r *api.DrainRequest) (*api.DrainResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.note("drain cancel=%t revoke=%t", r.Cancel, r.Revoke)
	if r.Poll {
		a.note("drain poll")
	}
	answer := a.drains[0]
	if len(a.drains) > 1 {
		a.drains = a.drains[1:]
	}
	return answer, nil
}

// SetVoters rejects even numbers, and otherwise asks for two more agents.
func (a *Agent) SetVoters(_ context.Context, r *api.SetVotersRequest) (*api.SetVotersResponse, error) {
	if r.Voters%2 == 0 {
		return nil, refused(codes.InvalidArgument, api.Reason_REASON_INVALID, "voters: must be 1, 3, 5 or 7")
	}
	return &api.SetVotersResponse{Outlook: []string{"start two more agents"}}, nil
}

// RemoveServer removes "gone" at once, and "last" later.
func (a *Agent) RemoveServer(_ context.Context, r *api.RemoveServerRequest) (*api.RemoveServerResponse, error) {
	switch r.Name {
	case "gone":
		return &api.RemoveServerResponse{ServerId: "id", Removed: true}, nil
	case "last":
		return &api.RemoveServerResponse{ServerId: "id", Outlook: []string{"n4 takes its place when it has caught up"}}, nil
	}
	return nil, refused(codes.FailedPrecondition, api.Reason_REASON_UNSPECIFIED, r.Name+" answers; run raftlock admin drain on that host")
}

// FinishUpgrade reports cluster version 2.
func (a *Agent) FinishUpgrade(context.Context, *api.FinishUpgradeRequest) (*api.FinishUpgradeResponse, error) {
	return &api.FinishUpgradeResponse{Version: 2, VersionPossible: 2}, nil
}

// ForgetFounder knows only one cluster, "c0ffee".
func (a *Agent) ForgetFounder(_ context.Context, r *api.ForgetFounderRequest) (*api.ForgetFounderResponse, error) {
	if r.ClusterId != "c0ffee" {
		return nil, status.Error(codes.NotFound, "no such list")
	}
	return &api.ForgetFounderResponse{}, nil
}
