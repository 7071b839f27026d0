package agent

import (
	"context"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// network sends what is for this agent's own address to the agent itself, and the rest to the others.
type network struct {
	others, self link.Network
	// isOwn is Router.IsOwn: another host may have got this agent's address.
	isOwn func(address string) bool
}

func (n network) to(address string) link.Network {
	if n.isOwn(address) {
		return n.self
	}
	return n.others
}

func (n network) Dial(ctx context.Context, address string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	return n.to(address).Dial(ctx, address, hello)
}

func (n network) Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	return n.to(address).Ask(ctx, address, q)
}

func (n network) Connect(ctx context.Context, address string) error {
	return n.to(address).Connect(ctx, address)
}

func (n network) Snapshot(ctx context.Context, address string, q *linkpb.SnapshotRequest, onPart func(*linkpb.SnapshotPart) error) error {
	return n.to(address).Snapshot(ctx, address, q, onPart)
}
