package route

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// IsOwn reports whether an address leads to this agent. Its own address does, unless an agent with
// another server id has answered there.
func (r *Router) IsOwn(address string) bool {
	return address == r.cfg.Address && !r.addressTaken.Load()
}

// checkOwnAddress asks who answers at this agent's address on the network. If this host has lost the
// address, the leader may have it now.
func (r *Router) checkOwnAddress(ctx context.Context) {
	if r.cfg.Others == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, err := r.cfg.Others.Ask(ctx, r.cfg.Address, &linkpb.Question{From: r.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{}}})
	r.addressTaken.Store(err == nil && a.ServerId != r.cfg.ServerID)
}
