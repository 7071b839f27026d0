package leader

// Some plain requests are logged as another kind than their agent has sent (design section 6). An agent does not know the
// cluster version, so it sends the oldest kind, and beside it what the newer ones need.

import (
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// identified returns the command of a proposal at a cluster version. A plain acquire gets its id, a try also its name,
// and a release says whether its process has exited. The result shares its parts with p.Command.
func identified(p *linkpb.Propose, version uint32) *command.Command {
	c, acquire := p.Command, command.PlainAcquireOf(p.Command)
	hasID := acquire != nil && len(p.AcquireId) > 0
	switch {
	case !hasID && !p.Exited, version < command.VersionSafeDefaults, command.Valid(c) != "":
		return c
	case c.GetPlainRelease() != nil:
		return &command.Command{Kind: &command.Command_PlainExit{PlainExit: c.GetPlainRelease()}}
	case !hasID:
		return c
	}
	take := &command.SolePlainTake{Acquire: acquire, Terms: command.TermsOf(c), AcquireId: p.AcquireId}
	if p.TryName == "" || version < command.VersionPlainTry {
		return &command.Command{Kind: &command.Command_SolePlainTake{SolePlainTake: take}}
	}
	take.Acquire = proto.CloneOf(acquire)
	take.Acquire.RequestId = p.TryName
	return &command.Command{Kind: &command.Command_PlainTry{PlainTry: take}}
}

// prepareFallback returns a proposal that changes to an older kind if the cluster version does not allow its own.
func prepareFallback(p consensus.Proposal, sent *linkpb.Propose) consensus.Proposal {
	c, newest, needed := p.Command, p.Command.Kind, command.KindVersion(p.Command)
	p.Prepare = func(version uint32) {
		c.Kind = newest
		if version < needed {
			c.Kind = identified(sent, version).Kind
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
