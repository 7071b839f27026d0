package session

import (
	"maps"
	"slices"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// acksMany is how many acknowledgements must gather before they are worth a command of their own, or a list in
// a request. Each number in a list costs every replica a lookup, and the mark usually passes it soon anyway.
const acksMany = 128

// acks has the answers that the application has acknowledged, and what the cluster was told of them.
type acks struct {
	// All answers up to mark are acknowledged, and those in above. A list is never changed, because commands share it.
	mark  uint64
	above []uint64
	// toldMark is the mark in the last command. toldAbove is the last list whose numbers were all sent, and
	// newList is true if above has been replaced since.
	toldMark  uint64
	toldAbove []uint64
	newList   bool
	// neverSent has the acquires that were cancelled before they were sent, until the mark passes them.
	// A repetition is answered as cancelled too. A restart forgets them, but the SDKs never repeat one.
	neverSent map[uint64]struct{}
}

// note takes the acknowledgements of a request. A request without a list leaves the last list in force.
func (a *acks) note(r *api.SessionRequest) {
	if r.AckMark < a.mark {
		return
	}
	a.mark = r.AckMark
	if len(r.AckAbove) > 0 {
		a.above, a.newList = slices.Clone(r.AckAbove[:min(len(r.AckAbove), command.SinglesMax)]), true
	}
	for len(a.above) > 0 && a.above[0] <= a.mark {
		a.above = a.above[1:]
	}
	if len(a.above) == 0 {
		a.above, a.toldAbove, a.newList = nil, nil, false
	}
}

// forCommand returns the acknowledgements that a command of this kind carries.
func (a *acks) forCommand(what proposalKind) (mark uint64, above []uint64) {
	a.toldMark = a.mark
	switch {
	case what == proposeAttach, what == proposeReconcile:
		// A reconcile needs all of them (I9). It may not be logged, so it does not count as having told them.
		a.toldAbove, a.newList = nil, len(a.above) > 0
		return a.mark, a.above
	case what != proposeAck && (!a.newList || len(a.above) < acksMany):
		return a.mark, nil
	}
	told := a.toldAbove
	for _, seq := range a.above {
		for len(told) > 0 && told[0] < seq {
			told = told[1:]
		}
		if _, neverSent := a.neverSent[seq]; !neverSent && (len(told) == 0 || told[0] != seq) {
			above = append(above, seq)
		}
	}
	a.toldAbove, a.newList = a.above, false
	return a.mark, above
}

// acknowledge tells the cluster which answers the application has received. Acknowledgements
// normally piggyback on other commands, so a separate command is sent only when many have
// accumulated.
func (s *session) acknowledge() {
	a := &s.acks
	maps.DeleteFunc(a.neverSent, func(seq uint64, _ struct{}) bool { return seq <= a.mark })
	grown := a.mark - a.toldMark + uint64(max(0, len(a.above)-len(a.toldAbove)))
	if grown < acksMany || !s.attached() {
		return
	}
	s.propose(&command.Command{Kind: &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}},
		pending{what: proposeAck})
}
