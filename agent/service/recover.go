package service

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/recovery"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Recovery is the agent's part in a recovery: *recovery.Recovery, which describes the
// methods.
type Recovery interface {
	Look(ctx context.Context, o recovery.Options) (*recovery.Report, error)
	Recover(ctx context.Context, o recovery.Options) (*recovery.Result, error)
	LookToRestore(ctx context.Context, o recovery.Options) (*recovery.Report, error)
	Restore(ctx context.Context, backup io.Reader, o recovery.Options) (*recovery.Result, error)
	Follow(ctx context.Context, clusterID string) (string, error)
	Disown() (string, error)
}

// Recover makes a new cluster from the state that this agent has, or only says what is left
// of the old one. It waits for the last lease of the lost cluster, so it can take long.
func (d *Admin) Recover(ctx context.Context, q *api.RecoverRequest) (*api.RecoverResponse, error) {
	if err := checkAbove(q.Above); err != nil {
		return nil, err
	}
	o := recovery.Options{Now: q.Now, Empty: q.Empty, Above: q.Above}
	if q.Look {
		return d.looked(d.s.cfg.Recovery.Look(ctx, o))
	}
	result, err := d.s.cfg.Recovery.Recover(ctx, o)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return recovered(result), nil
}

func checkAbove(token uint64) error {
	if token > recovery.AboveMax {
		return refused(api.Reason_REASON_INVALID, fmt.Sprintf("above: %d leaves too few tokens below 2^53; give at most %d", token, uint64(recovery.AboveMax)))
	}
	return nil
}

// looked builds the response to a dry run. A refusal is reported in the response, not as an error.
func (d *Admin) looked(report *recovery.Report, err error) (*api.RecoverResponse, error) {
	if refusal, ok := errors.AsType[recovery.Refusal](err); ok {
		return lookedAt(report, refusal.Error()), nil
	} else if err != nil {
		return nil, d.unrecovered(err)
	}
	return lookedAt(report, ""), nil
}

func recovered(r *recovery.Result) *api.RecoverResponse {
	return &api.RecoverResponse{
		ClusterId: r.ClusterID, Followers: r.Followers, LeftBehind: r.LeftBehind, LeaseLeftNanos: uint64(r.LeaseLeft), TokensAbove: r.TokensAbove,
	}
}

func lookedAt(r *recovery.Report, refusal string) *api.RecoverResponse {
	out := &api.RecoverResponse{
		Refusal: refusal, Missing: missing(r), Voters: uint32(r.Voters), LeaseLeftNanos: uint64(r.LeaseLeft), BelongsTo: r.ClusterID,
		LocksHeld: uint64(r.LocksHeld), TokensAbove: r.LastNumber,
	}
	best := r.Best()
	for _, a := range r.Agents {
		out.Survivors = append(out.Survivors, &api.Survivor{
			Name: a.Name, Voter: a.Voter, Term: a.Last.Term, Index: a.Last.Index, Here: a.Here,
			Recommended: best != nil && a.ServerID == best.ServerID,
		})
		out.Leader = out.Leader || a.Here && a.Leader
	}
	return out
}

// missing names the voters that do not answer. If a host's disk was wiped or replaced, its agent
// answers all the same, as another server.
func missing(r *recovery.Report) []string {
	var out []string
	for _, name := range r.Missing {
		for _, a := range r.Agents {
			if !a.Voter && (a.Name == name || a.Address == name) {
				name = a.Name + " (lost its disk)"
				break
			}
		}
		out = append(out, name)
	}
	return out
}

// Follow takes this agent into the cluster that was recovered from its own.
func (d *Admin) Follow(ctx context.Context, q *api.FollowRequest) (*api.FollowResponse, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	id, err := d.s.cfg.Recovery.Follow(ctx, q.ClusterId)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return &api.FollowResponse{ClusterId: id}, nil
}

// Disown lets this agent's Raft server vote in its old cluster.
func (d *Admin) Disown(context.Context, *api.DisownRequest) (*api.DisownResponse, error) {
	id, err := d.s.cfg.Recovery.Disown()
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return &api.DisownResponse{ClusterId: id}, nil
}

// unrecovered makes the gRPC error for an error of the agent's Recovery. The administrator
// has to know what went wrong, for example with the disk, so the whole text is sent.
func (d *Admin) unrecovered(err error) error {
	switch refused, ok := errors.AsType[recovery.Refusal](err); {
	case ok:
		return notNow(refused.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return d.s.refusal(err, changes)
	}
	d.s.log.Error("recovery failed", "error", err)
	return refusal(codes.Internal, api.Reason_REASON_UNSPECIFIED, false, fmt.Sprintf("%v; nothing was changed: run the command again after fixing the cause", err))
}
