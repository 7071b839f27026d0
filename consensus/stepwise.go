//go:build stepwise

package consensus

import (
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Stepwise runs a leadership's proposer one step at a time, for tests/sim/promise. Its caller plays Raft.
type Stepwise struct {
	*Leadership
	uncommitted [][]byte // the entries of the newest rounds in flight
}

// NewStepwise returns the leadership of a new node, whose state is empty.
func NewStepwise(term uint64, changes Changes) *Stepwise {
	n := &Node{cfg: Config{Changes: changes, QueueMax: 64, QueueBytesMax: 1 << 20}}
	n.machine = newMachine(n.cfg, &n.timed)
	s := &Stepwise{Leadership: newLeadership(n, term)}
	s.replicate = func(_ *round, commands []*command.Command) {
		s.uncommitted = append(s.uncommitted, s.Entry(commands...))
	}
	return s
}

// Entry encodes a log entry of this term.
func (s *Stepwise) Entry(commands ...*command.Command) []byte {
	data, err := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: s.term, Commands: commands})
	if err != nil {
		panic(err)
	}
	return data
}

// Apply applies a committed entry.
func (s *Stepwise) Apply(term uint64, entry []byte) fsm.Outcome {
	return s.node.machine.Apply(&raft.Log{Index: s.State().Index() + 1, Term: term, Data: entry}).(fsm.Outcome)
}

// State returns the node's state.
func (s *Stepwise) State() *fsm.State { return s.node.machine.state }

// Lead hands the leadership to its Leader.
func (s *Stepwise) Lead(l Leader) { s.leader = l }

// Queued, Uncommitted and Unanswered count the proposals in the queue, and the entries in flight before
// and after their commit.
func (s *Stepwise) Queued() int      { return len(s.queue) }
func (s *Stepwise) Uncommitted() int { return len(s.uncommitted) }
func (s *Stepwise) Unanswered() int  { return len(s.flights) - len(s.uncommitted) }

// Begin tries to begin a round, as among far voters. It returns false if the queue has to wait.
func (s *Stepwise) Begin() bool {
	if len(s.flights) == 0 {
		return s.beginAlone()
	}
	return len(s.flights) < overlapMax && s.beginEarly()
}

// Commit applies the oldest uncommitted entry, and returns it.
func (s *Stepwise) Commit() []byte {
	r, entry := s.flights[s.Unanswered()], s.uncommitted[0]
	s.uncommitted = s.uncommitted[1:]
	r.out = s.Apply(s.term, entry)
	close(r.done)
	return entry
}

// Answer answers the oldest round, which must be committed.
func (s *Stepwise) Answer() { _ = s.finish() }

// UncommittedEntries returns the entries that a successor may still commit.
func (s *Stepwise) UncommittedEntries() [][]byte { return s.uncommitted }

// StepDown ends the leadership. The outcome of its uncommitted entries is unknown.
func (s *Stepwise) StepDown() {
	for _, r := range s.flights[s.Unanswered():] {
		r.err = ErrUnknown
		close(r.done)
	}
	for s.uncommitted = nil; len(s.flights) > 0; {
		_ = s.finish()
	}
	s.depose()
}

// WhileFull runs f while the queue has no room.
func (s *Stepwise) WhileFull(f func()) {
	room := s.node.cfg.QueueMax
	s.node.cfg.QueueMax = 0
	f()
	s.node.cfg.QueueMax = room
}
