package leader

import (
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// proposeProgram queues the program name that an agent has sent beside an acquire, so that the session has it
// before it holds or waits. It returns the queue's error, but nobody hears of the outcome. Below cluster
// version 6, the name is refused before it enters the log, and the session stays nameless.
func (d *downlink) proposeProgram(acquire *command.Command, name string) error {
	if name == "" {
		return nil
	}
	c := &command.Command{
		Session: acquire.Session, Attachment: acquire.Attachment,
		Kind: &command.Command_SetProgram{SetProgram: &command.SetProgram{Name: name}},
	}
	if command.Valid(c) != "" {
		return nil
	}
	proposal, undo, ok := d.filter.Reserve(consensus.Proposal{Command: c, Prelude: true, Done: func(*command.Result, error) {}}, nil)
	if !ok {
		return nil // the link has ended, as the acquire will find
	}
	err := d.propose(proposal)
	if err != nil {
		undo()
	}
	return err
}
