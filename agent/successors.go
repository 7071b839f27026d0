package agent

import (
	"context"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// tellingNetwork adds to each question what this agent knows of the clusters that were recovered from its own, and takes
// in what the answer says of them. Agent.Answer does the other half.
type tellingNetwork struct {
	link.Network
	agent *Agent
}

func (n tellingNetwork) Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	if known := n.agent.recovery.Successors(); known != nil {
		q = &linkpb.Question{From: q.From, Question: q.Question, Successors: known} // other goroutines may be using q
	}
	a, err := n.Network.Ask(ctx, address, q)
	n.agent.recovery.Hear(a.GetSuccessors())
	return a, err
}
