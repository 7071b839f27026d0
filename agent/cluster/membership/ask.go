package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// errOtherServer means that an unexpected server answered. Either the peer's data
// directory was emptied, or another agent has its address now.
var errOtherServer = errors.New("the address belongs to another server")

// errNoAnswer means that a peer's reply to a bootstrap request lacks the Founding field.
var errNoAnswer = errors.New("the peer did not answer the bootstrap request")

// ask sends one question to one peer. If another agent answers, that is an error.
func (b *Bootstrap) ask(ctx context.Context, to peer, f *linkpb.Founding) (*linkpb.FoundingAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, err := b.cfg.Ask.Ask(ctx, to.Address, &linkpb.Question{
		From:     b.cfg.Name,
		Question: &linkpb.Question_Founding{Founding: f},
	})
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", to.Name, err)
	}
	if a.GetServerId() != to.ServerID || a.GetAgent() != to.Name {
		return nil, fmt.Errorf("ask %s: %w: server %s, agent %s", to.Name, errOtherServer, a.GetServerId(), a.GetAgent())
	}
	if a.GetFounding() == nil {
		return nil, fmt.Errorf("ask %s: %w", to.Name, errNoAnswer)
	}
	return a.GetFounding(), nil
}

// SameCluster asks the agent at a peer address whether it belongs to the same cluster
// as this agent. If this agent belongs to none yet, the answer is always no.
func (b *Bootstrap) SameCluster(ctx context.Context, address string) bool {
	id := b.ClusterID()
	if id == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, err := b.cfg.Ask.Ask(ctx, address, &linkpb.Question{
		From:     b.cfg.Name,
		Question: &linkpb.Question_Founding{Founding: inquireMessage(id, "")},
	})
	return err == nil && confirmsCluster(a.GetFounding())
}

// reply is the answer of one peer. If err is not nil, answer is nil.
type reply struct {
	peer   peer
	answer *linkpb.FoundingAnswer
	err    error
}

// askAll sends one question to several peers at once and waits for all of them. The
// replies are in the order of the peers.
func (b *Bootstrap) askAll(ctx context.Context, to []peer, f *linkpb.Founding) []reply {
	return Each(to, func(p peer) reply {
		answer, err := b.ask(ctx, p, f)
		return reply{peer: p, answer: answer, err: err}
	})
}

// addressed returns the peers with their current addresses.
func (v snapshot) addressed(peers []peer) []peer {
	out := make([]peer, len(peers))
	for i, p := range peers {
		out[i] = v.atCurrentAddress(p)
	}
	return out
}

func promiseMessage(l *list) *linkpb.Founding {
	return &linkpb.Founding{Founding: &linkpb.Founding_Promise{Promise: &linkpb.Promise{List: l.message()}}}
}

func abandonMessage(id string) *linkpb.Founding {
	return &linkpb.Founding{Founding: &linkpb.Founding_Abandon{Abandon: &linkpb.Abandon{ClusterId: id}}}
}

func startMessage(id string) *linkpb.Founding {
	return &linkpb.Founding{Founding: &linkpb.Founding_Start{Start: &linkpb.Start{ClusterId: id}}}
}

func inquireMessage(id, founderID string) *linkpb.Founding {
	return &linkpb.Founding{Founding: &linkpb.Founding_Inquire{Inquire: &linkpb.Inquire{ClusterId: id, FounderId: founderID}}}
}
