package leader

import (
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// proposeProgram queues the program name that an agent has sent beside an acquire, so that the session has it
// before it holds or waits. Nobody hears of the outcome. Below cluster version 6, the name is refused before
// it enters the log, and the session stays nameless.
func (d *downlink) proposeProgram(acquire *command.Command, name string) {
	if name == "" {
		return
	}
	c := &command.Command{
		Session: acquire.Session, Attachment: acquire.Attachment,
		Kind: &command.Command_SetProgram{SetProgram: &command.SetProgram{Name: name}},
	}
	if command.Valid(c) != "" {
		return
	}
	proposal, undo, ok := d.filter.Reserve(consensus.Proposal{Command: c, Done: func(*command.Result, error) {}}, nil)
	if ok && d.propose(proposal) != nil {
		undo()
	}
}
