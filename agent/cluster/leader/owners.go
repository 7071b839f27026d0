package leader

// An owner has one acquire of a plain lock at a time (design section 6). From cluster version 5 the state
// machine sees to that. This file gives it the acquire's id, and covers the time before that version.

import (
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

// identified returns the command of a proposal. A plain acquire gets its id, and so the kind of version 5.
// So does a release whose process has exited. Agents send both beside the command, because they do not know the cluster version.
func identified(p *linkpb.Propose) *command.Command {
	c := p.Command
	if release := c.GetPlainRelease(); release != nil && p.Exited && command.Valid(c) == "" {
		return &command.Command{Kind: &command.Command_PlainExit{PlainExit: release}}
	}
	acquire := command.PlainAcquireOf(c)
	if acquire == nil || len(p.AcquireId) == 0 || command.Valid(c) != "" {
		return c
	}
	return &command.Command{Kind: &command.Command_SolePlainTake{SolePlainTake: &command.SolePlainTake{
		Acquire: acquire, Terms: command.TermsOf(c), AcquireId: p.AcquireId,
	}}}
}

// prepareFallback returns a proposal that undoes identified below version 5. sent is the command as the agent
// has sent it.
func prepareFallback(p consensus.Proposal, sent *command.Command) consensus.Proposal {
	c, withID := p.Command, p.Command.Kind
	p.Prepare = func(version uint32) {
		c.Kind = withID
		if version < command.VersionSafeDefaults {
			c.Kind = sent.Kind
		}
	}
	return p
}

// admitWait answers a wait whose owner has another acquire, so that it costs no log entry. A deposed leader
// does no harm with that answer, because the agent asks again on its next link.
func admitWait(c *command.Command, s *fsm.State, touched bool) *command.Result {
	if touched || c.GetSolePlainTake().GetAcquire().GetRequestId() == "" {
		return nil
	}
	return s.RefuseSecondAcquire(c)
}
