package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// leaderPoll is how often Init looks for a leader.
	leaderPoll = 200 * time.Millisecond
	// electionMax is how long Init waits for the leader of a cluster that exists already, before it says that
	// there is none. That cluster may have been founded only a moment ago.
	electionMax = 5 * time.Second
	// startMax is how long Init waits for the new leader's check of the voters, so that the status is healthy
	// when it returns.
	startMax = 3 * time.Second
)

// Init founds a cluster of agents that wait for one, and waits for its leader. In a dry run, it only
// names the first voters.
func (d *Server) Init(q *api.InitRequest, stream grpc.ServerStreamingServer[api.InitResponse]) error {
	ctx, cancel := service.Bounded(stream.Context())
	defer cancel()
	voters, expect, err := d.Bootstrap.Plan()
	if err != nil {
		return d.notFounded(ctx, err)
	}
	if q.Look {
		return stream.Send(&api.InitResponse{Voters: voters, Expect: uint32(expect)})
	}
	// Log it first: if the agent crashes, it may still have founded the cluster.
	d.LogChange(ctx, slog.LevelWarn, "the administrator asks to found a cluster")
	id, err := d.Bootstrap.Init(ctx, func(waitsFor string) {
		_ = stream.Send(&api.InitResponse{WaitsFor: waitsFor}) // if the caller is gone, ctx ends
	})
	if err != nil {
		return d.notFounded(ctx, err)
	}
	d.LogChange(ctx, slog.LevelWarn, "founded a cluster at the administrator's request", key.Cluster, id)
	if err := stream.Send(&api.InitResponse{ClusterId: id}); err != nil {
		return err
	}
	if !await(ctx, d.reachesLeader) {
		return refusal(fmt.Sprintf("cluster %s was founded, but has no leader yet; keep its voters running, and check raftlock status", id))
	}
	ctx, stop := context.WithTimeout(ctx, startMax)
	defer stop()
	await(ctx, func() bool { return d.Starting() == "" }) // the cluster works either way
	return nil
}

func (d *Server) reachesLeader() bool { return d.Reach() == api.Reason_REASON_OK }

// notFounded converts an error of Bootstrap.Plan or Bootstrap.Init to a gRPC error.
func (d *Server) notFounded(ctx context.Context, err error) error {
	if exists, ok := errors.AsType[*membership.ExistsError](err); ok {
		ctx, cancel := context.WithTimeout(ctx, electionMax)
		defer cancel()
		leader := "which has a leader; nothing was done, and there is nothing to found"
		if !await(ctx, func() bool { return d.reachesLeader() || d.Bootstrap.HasLeader(ctx, exists.ClusterID) }) {
			leader = "and this agent finds no leader in it; nothing was done; start that cluster's voters, and check raftlock status. " +
				"If their disks are lost, see docs/recover.md#when-the-majority-is-lost"
		}
		return service.RefusalBecause(api.Cause_CAUSE_CLUSTER_EXISTS, fmt.Sprintf("%v, %s", exists, leader))
	}
	if errors.Is(err, membership.ErrNotFirstVoter) || errors.Is(err, membership.ErrOtherSettings) || errors.Is(err, membership.ErrWrongSettings) {
		return service.RefusalBecause(api.Cause_CAUSE_WRONG_SETTINGS, err.Error())
	}
	if errors.Is(err, membership.ErrNotFounded) {
		return refusal(err.Error())
	}
	return service.Refusal(codes.Internal, api.Reason_REASON_UNSPECIFIED, err.Error())
}

func refusal(text string) error {
	return service.Refusal(codes.FailedPrecondition, api.Reason_REASON_UNSPECIFIED, text)
}

// await reports whether done returns true before ctx ends.
func await(ctx context.Context, done func() bool) bool {
	for !done() {
		if !sleep.For(ctx, leaderPoll) {
			return false
		}
	}
	return true
}
