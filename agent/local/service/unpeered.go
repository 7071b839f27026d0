package service

import (
	"context"
	"errors"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

var errNoPeerPort = errors.New("a tenant's sidecar cannot ask other agents")

// unpeered is the Agent of a tenant's sidecar: it has no Raft server, and knows no other agent.
// RegisterTenantAdmin denies the requests that would need those.
type unpeered struct{ Local }

func (unpeered) ServerID() string { return "" }

func (unpeered) HasReplica() bool { return false }

func (unpeered) LeaderLink() (serverID, address string, term uint64, linked bool) {
	return "", "", 0, false
}

func (unpeered) Members(context.Context, string) *linkpb.MembersAnswer {
	return &linkpb.MembersAnswer{}
}

func (unpeered) Survey(context.Context, string) (members *linkpb.MembersAnswer, obstacle *finding.Finding) {
	return &linkpb.MembersAnswer{}, nil
}

func (unpeered) BriefSurvey(context.Context, string) (members *linkpb.MembersAnswer, obstacle *finding.Finding) {
	return &linkpb.MembersAnswer{}, nil
}

func (unpeered) TenantLinks(context.Context, string) (*linkpb.MembersAnswer, error) {
	return nil, errNoPeerPort
}

func (unpeered) Order(context.Context, *linkpb.Order) (*linkpb.OrderAnswer, error) {
	return nil, errNoPeerPort
}

func (unpeered) ReadStale(context.Context, *linkpb.Query) (*linkpb.QueryAnswer, error) {
	return nil, errNoPeerPort
}

func (unpeered) SendSnapshot(context.Context, uint64, func(*linkpb.SnapshotPart) error) error {
	return errNoPeerPort
}
