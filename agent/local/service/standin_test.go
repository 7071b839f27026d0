package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/watch"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// standIn is an agent that has no link to a leader, and no replica.
type standIn struct{ cluster string }

func (*standIn) Name() string                               { return "a" }
func (*standIn) ServerID() string                           { return "1" }
func (s *standIn) ClusterID() string                        { return s.cluster }
func (*standIn) Problems() finding.List                     { return nil }
func (*standIn) Reach() api.Reason                          { return api.Reason_REASON_NO_LEADER }
func (*standIn) LeaderLink() (string, string, uint64, bool) { return "", "", 0, false }
func (s *standIn) OwnStatus() *api.StatusResponse {
	return &api.StatusResponse{Agent: s.Name(), ServerId: s.ServerID(), ClusterId: s.ClusterID(), Reach: s.Reach()}
}
func (*standIn) Members(context.Context, string) *linkpb.MembersAnswer { return nil }
func (*standIn) Order(context.Context, *linkpb.Order) (*linkpb.OrderAnswer, error) {
	return nil, plain.ErrNotSent
}

func (*standIn) TenantLinks(context.Context, string) (*linkpb.MembersAnswer, error) {
	return nil, plain.ErrNotSent
}

func (*standIn) Survey(context.Context, string) (*linkpb.MembersAnswer, *finding.Finding) {
	return nil, nil
}

func (*standIn) BriefSurvey(context.Context, string) (*linkpb.MembersAnswer, *finding.Finding) {
	return nil, nil
}

func (*standIn) HasReplica() bool { return false }

func (*standIn) ReadStale(context.Context, *linkpb.Query) (*linkpb.QueryAnswer, error) {
	return nil, plain.ErrNoQuorum
}

func (*standIn) SendSnapshot(context.Context, uint64, func(*linkpb.SnapshotPart) error) error {
	return plain.ErrNoQuorum
}

func (s *standIn) Watching() *watch.Hub { return watch.NewHub(s.Plain().Query) }

func (s *standIn) Plain() *plain.Client {
	return plain.New(plain.Config{Clock: func() time.Duration { return 0 }, Log: slog.New(slog.DiscardHandler), Reach: s.Reach})
}

func (*standIn) Sessions() *session.Host {
	return session.New(session.Config{Clock: func() time.Duration { return 0 }, Log: slog.New(slog.DiscardHandler), Wake: func() {}})
}
