package leader

import (
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// filter checks and counts what passes through a link. A tenant's link has a *guard.Sidecar, which
// describes the methods.
type filter interface {
	Check(*command.Command) *command.Result
	Reserve(consensus.Proposal, *linkpb.Propose) (guarded consensus.Proposal, undo func(), ok bool)
	Sending(*link.Down)
	Subscribed()
	Unsubscribed()
}

// trusted is the filter of an agent that has the cluster's key. It lets everything pass.
type trusted struct{}

func (trusted) Check(*command.Command) *command.Result { return nil }
func (trusted) Sending(*link.Down)                     {}
func (trusted) Subscribed()                            {}
func (trusted) Unsubscribed()                          {}

func (trusted) Reserve(p consensus.Proposal, _ *linkpb.Propose) (guarded consensus.Proposal, undo func(), ok bool) {
	return p, func() {}, true
}

// isHost reports whether the agent has the cluster's key.
func (d *downlink) isHost() bool { return d.filter == trusted{} }

// Send queues a frame for the agent. It never blocks.
func (d *downlink) Send(f *link.Down) {
	d.filter.Sending(f)
	d.Outbox.Send(f)
}
