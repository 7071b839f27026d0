//go:build stepwise

package promise

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/fsm/command"
)

// endings has the commands of one leadership that were meant to end a hold of the owner. None may end a
// later hold, however late it comes. Repeating them checks that with one choice; delaying one takes several.
type endings struct {
	ofOwner  []*link.Up         // releases, as the agent has stamped them
	ofLeader []*command.Command // expiries, and releases of revoked holds
}

func (e *endings) noteFrame(f *link.Up) {
	if f.GetPropose().GetCommand().GetPlainRelease() != nil {
		e.ofOwner = append(e.ofOwner, proto.CloneOf(f))
	}
}

func (e *endings) noteEntry(committed entry) {
	for _, c := range committed.commands() {
		ends := string(c.Session) == string(ownerID[:]) && (c.GetEnd() != nil || c.GetRelease() != nil)
		if ends && !slices.ContainsFunc(e.ofLeader, func(known *command.Command) bool { return proto.Equal(known, c) }) {
			e.ofLeader = append(e.ofLeader, c)
		}
	}
}

// queuedMax keeps repetitions from filling the leader's queue.
const queuedMax = 16

func (w *world) mayRepeatEndings() bool {
	n := len(w.leader.endings.ofOwner) + len(w.leader.endings.ofLeader)
	return n > 0 && w.leader.proposer.Queued()+n <= queuedMax && w.owner.token != 0 && w.link != nil && w.link.to == w.leader
}

func (w *world) repeatEndings() {
	for _, f := range w.leader.endings.ofOwner {
		f = proto.CloneOf(f)
		f.GetPropose().Id = 0 // nobody waits for the answer
		w.link.end.Handle(f)
	}
	for _, c := range w.leader.endings.ofLeader {
		w.fromElsewhere(proto.CloneOf(c))
	}
}
