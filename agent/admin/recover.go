package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Recover creates a new cluster from this agent's state or, in a dry run, reports what is left of
// the old one. It can take long, because it waits until the old cluster's leases have expired.
func (d *Server) Recover(ctx context.Context, q *api.RecoverRequest) (*api.RecoverResponse, error) {
	if err := checkAbove(q.Above); err != nil {
		return nil, err
	}
	o := recovery.Options{Now: q.Now, Empty: q.Empty, Above: q.Above}
	if q.Look {
		return d.looked(d.Recovery.Look(ctx, o))
	}
	// Log it first: a recovery that fails can have moved other agents already.
	d.LogChange(ctx, slog.LevelWarn, "the administrator asks for a recovery", "now", q.Now, "empty", q.Empty, "above", q.Above)
	result, err := d.Recovery.Recover(ctx, o)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	return recovered(result), nil
}

func checkAbove(token uint64) error {
	if token > recovery.AboveMax {
		return invalid(fmt.Sprintf("above: %d is too high, because fencing tokens must stay below 2^53; the maximum is %d", token, uint64(recovery.AboveMax)))
	}
	return nil
}

// looked builds the response to a dry run. A refusal is reported in the response, not as an error.
func (d *Server) looked(report *recovery.Report, err error) (*api.RecoverResponse, error) {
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
		LocksHeld: uint64(r.LocksHeld), TokensAbove: r.LastNumber, MoreLongLeases: uint64(r.MoreLongLeases),
	}
	for _, l := range r.LongLeases {
		out.LongLeases = append(out.LongLeases, &api.LongLease{Lock: l.Lock, Owner: l.Owner, Agent: l.Agent, TtlNanos: uint64(l.TTL)})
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
				name = a.Name + " (new data directory)"
				break
			}
		}
		out = append(out, name)
	}
	return out
}

// Follow moves this agent to the new cluster that was recovered from its current one.
func (d *Server) Follow(ctx context.Context, q *api.FollowRequest) (*api.FollowResponse, error) {
	ctx, cancel := service.Bounded(ctx)
	defer cancel()
	id, err := d.Recovery.Follow(ctx, q.ClusterId)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	d.LogChange(ctx, slog.LevelWarn, "following a recovered cluster at the administrator's request", "cluster", id)
	return &api.FollowResponse{ClusterId: id}, nil
}

// Disown keeps this agent's cluster, although another was recovered from it. It can take long, because it waits until
// that one's leases have expired.
func (d *Server) Disown(ctx context.Context, q *api.DisownRequest) (*api.DisownResponse, error) {
	if q.Look {
		found, err := d.Recovery.LookToDisown(ctx)
		if err != nil {
			return nil, d.unrecovered(err)
		}
		return &api.DisownResponse{ClusterId: found.ClusterID, LeaseLeftNanos: uint64(found.LeaseLeft)}, nil
	}
	id, err := d.Recovery.Disown(ctx, q.Now)
	if err != nil {
		return nil, d.unrecovered(err)
	}
	d.LogChange(ctx, slog.LevelWarn, "disowned a recovered cluster at the administrator's request", "cluster", id, "now", q.Now)
	return &api.DisownResponse{ClusterId: id}, nil
}

// unrecovered converts a Recovery error to a gRPC error. Unlike other internal errors, it includes
// the full text, because the administrator needs the cause, such as a disk error.
func (d *Server) unrecovered(err error) error {
	switch refused, ok := errors.AsType[recovery.Refusal](err); {
	case ok:
		return service.Refusal(codes.FailedPrecondition, api.Reason_REASON_UNSPECIFIED, refused.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return d.Failure(err)
	}
	d.Log.Error("recovery failed", "error", err)
	return service.Refusal(codes.Internal, api.Reason_REASON_UNSPECIFIED, fmt.Sprintf("%v; nothing was changed: run the command again after fixing the cause", err))
}
