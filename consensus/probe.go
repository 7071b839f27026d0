package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// Probe returns nil when raft's main loop, the state machine and the proposer have each
// answered. These parts make progress by themselves as long as the node works at all.
// Probe needs no quorum and writes nothing, so it also succeeds on a voter that is cut
// off from the others. If a log store hangs, Probe notices it as soon as raft writes to
// the store.
//
// Probe waits until ctx ends at the latest, and its error then names the part that did
// not answer. The question to that part goes on waiting until the part answers or the
// node closes, so callers should run only one Probe at a time. ErrClosed means that the
// node is closed or that its store has failed.
func (n *Node) Probe(ctx context.Context) error {
	for _, part := range []struct {
		name string
		ask  func(context.Context) error
	}{
		{"raft's main loop", n.probeLoop},
		{"the state machine", n.probeMachine},
		{"the proposer", n.probeProposer},
	} {
		if err := part.ask(ctx); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}

// probeLoop asks raft's main loop whether this node leads. The answer does not matter,
// only that the loop gives one. Followers and candidates say no at once. A leader says
// yes with the next answers of its followers. A leader that has lost its followers says
// no when its lease has ended.
func (n *Node) probeLoop(ctx context.Context) error {
	return n.runProbe(ctx, func() error {
		if err := hraft.Wait(n.raft.VerifyLeader(), n.raftEnded); errors.Is(err, raft.ErrRaftShutdown) {
			return ErrClosed
		}
		return nil
	})
}

// probeMachine waits until the entry that is being applied is done.
func (n *Node) probeMachine(ctx context.Context) error {
	return n.runProbe(ctx, func() error {
		n.machine.mu.Lock()
		defer n.machine.mu.Unlock()
		return nil
	})
}

// runProbe runs a call that cannot be interrupted, and stops waiting for it when ctx
// ends.
func (n *Node) runProbe(ctx context.Context, ask func() error) error {
	answer := make(chan error, 1)
	if !n.spawn(func() { answer <- ask() }) {
		return ErrClosed
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// probeProposer waits for the next turn of the proposer's loop. That takes at most one
// round, and a round takes at most ApplyTimeout.
func (n *Node) probeProposer(ctx context.Context) error {
	select {
	case n.probes <- struct{}{}:
		return nil
	case <-n.closing:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// answerProbe answers a probe, if one is waiting. The proposer calls it at every turn of
// its loops. Where a loop waits for other things, it receives from n.probes itself.
func (n *Node) answerProbe() {
	select {
	case <-n.probes:
	default:
	}
}
