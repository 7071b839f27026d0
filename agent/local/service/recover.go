package service

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Recovery performs disaster recovery. See *recovery.Recovery for the methods.
type Recovery interface {
	Look(ctx context.Context, o recovery.Options) (*recovery.Report, error)
	Recover(ctx context.Context, o recovery.Options) (*recovery.Result, error)
	LookToRestore(ctx context.Context, o recovery.Options) (*recovery.Report, error)
	Restore(ctx context.Context, backup io.Reader, o recovery.Options) (*recovery.Result, error)
	Follow(ctx context.Context, clusterID string) (string, error)
	Disown() (string, error)
}

// Recover creates a new cluster from this agent's state or, in a dry run, reports what is left of
// the old one. It can take long, because it waits until the old cluster's leases have expired.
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
		return refused(api.Reason_REASON_INVALID, fmt.Sprintf("above: %d is too high, because fencing tokens must stay below 2^53; the maximum is %d", token, uint64(recovery.AboveMax)))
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

// missing lists the lost voters. It labels hosts whose disk was wiped or replaced, because their
// agents still respond, under a new server id.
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

// Follow moves this agent to the new cluster that was recovered from its current one.
func (d *Admin) Follow(ctx context.Context, q *api.FollowRequest) (*api.FollowResponse, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	id, err := d.s.cfg.Recovery.Follow(ctx, q.ClusterId)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return &api.FollowResponse{ClusterId: id}, nil
}

// Disown makes this agent ignore a cluster that was recovered from its own, so that it can vote in
// the old cluster again.
func (d *Admin) Disown(context.Context, *api.DisownRequest) (*api.DisownResponse, error) {
	id, err := d.s.cfg.Recovery.Disown()
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return &api.DisownResponse{ClusterId: id}, nil
}

// unrecovered converts a Recovery error to a gRPC error. Unlike other internal errors, it includes
// the full text, because the administrator needs the cause, such as a disk error.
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
