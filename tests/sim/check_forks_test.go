package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// forkTeller shows a forkCheck a history, a second for each step. It keeps the first complaint.
type forkTeller struct {
	check *forkCheck
	now   time.Duration
	wrong string
}

func (s *forkTeller) tell(o any) {
	s.now += time.Second
	if wrong := s.check.see(s.now, o); s.wrong == "" {
		s.wrong = wrong
	}
}

// next returns the entry after e, in the same term and without an effect.
func (s *forkTeller) next(e appliedAfter) appliedAfter {
	return appliedAfter{position: position{e.term, e.index + 1}, previous: e.position, appended: s.now, token: e.token}
}

// elect commits the first command of a leader, which comes after the given number of Raft's empty entries.
func (s *forkTeller) elect(after appliedAfter, term, empty, jump uint64) appliedAfter {
	e := s.next(after)
	e.term, e.index, e.token = term, e.index+empty, e.token+jump
	s.tell(e)
	s.tell(leads{&Host{Name: "a"}, term})
	return e
}

// grant returns an entry that grants a lock with the next token.
func (s *forkTeller) grant(after appliedAfter, mode command.Mode) appliedAfter {
	e := s.next(after)
	e.token++
	e.changes = []fsm.Change{{Kind: fsm.ChangeTaken, Lock: "x", Token: e.token, Mode: mode}}
	return e
}

func TestForkCheck(t *testing.T) {
	const alone, shared, jump, leapt = command.Mode_MODE_EXCLUSIVE, command.Mode_MODE_SHARED, command.TokenJump, 1 << 40
	const twice = "is granted twice"
	// forget lets the leader of term 2 grant a lock, and then restores the disks.
	forget := func(s *forkTeller, first appliedAfter, jump uint64, mode command.Mode) {
		s.tell(s.grant(s.elect(first, 2, 1, jump), mode))
		s.tell(restored{})
	}
	again := func(mode command.Mode) func(*forkTeller, appliedAfter) {
		return func(s *forkTeller, first appliedAfter) {
			e := s.grant(first, mode)
			s.tell(e)
			joins := s.next(e)
			joins.changes = e.changes
			s.tell(joins)
		}
	}
	for _, c := range []struct {
		name          string
		tell          func(s *forkTeller, first appliedAfter)
		wrong, excuse string
	}{
		{name: "holders share a lock", tell: again(shared)},
		{name: "one log has a token twice", tell: again(alone), wrong: twice},
		{name: "the jumps differ", tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, jump, alone)
			s.tell(s.grant(s.elect(first, leapt, 1, jump+1<<21), alone))
		}},
		{name: "a jump is repeated", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, jump, alone)
			s.tell(s.grant(s.elect(first, leapt, 1, jump), alone))
		}},
		{name: "a jump is repeated after a leader fell", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, jump, alone)
			s.tell(s.grant(s.elect(first, leapt, 2, jump), alone))
		}},
		{name: "a leader does not jump", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, 0, alone)
			s.tell(s.grant(s.elect(first, leapt, 1, 0), alone))
		}},
		{name: "sharers of two branches have one token", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, 0, shared)
			s.tell(s.grant(s.elect(first, leapt, 1, 0), shared))
		}},
		{name: "a leader falls", excuse: "a leader fell before its jump", tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, 0, alone)
			s.tell(s.grant(s.elect(first, leapt, 2, 0), alone))
		}},
		{name: "a leader falls, and no jump was due", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, 0, alone)
			s.tell(s.grant(s.elect(first, 4, 2, 0), alone))
		}},
		{name: "an old grant", excuse: "an old grant was committed late", tell: func(s *forkTeller, first appliedAfter) {
			old := s.grant(first, alone)
			forget(s, first, 0, alone)
			s.tell(old)
		}},
		{name: "a frozen leader", excuse: "a frozen leader went on", tell: func(s *forkTeller, first appliedAfter) {
			forget(s, first, 0, alone)
			s.tell(s.grant(first, alone))
		}},
		{name: "a deposed leader goes on without a restore", wrong: twice, tell: func(s *forkTeller, first appliedAfter) {
			s.tell(s.grant(s.elect(first, 2, 1, 0), alone))
			s.tell(s.grant(first, alone))
		}},
		{name: "two hosts lead a term", wrong: "two leaders of term 1", tell: func(s *forkTeller, _ appliedAfter) {
			s.tell(leads{&Host{Name: "b"}, 1})
		}},
		{name: "a sole voter leads a term again", wrong: "replicas differ", tell: func(s *forkTeller, first appliedAfter) {
			first.data++
			s.tell(first)
		}},
	} {
		counts := map[string]int{}
		s := &forkTeller{check: newForkCheck(counts)}
		c.tell(s, s.elect(appliedAfter{}, 1, 1, 0))
		if (s.wrong == "") != (c.wrong == "") || !strings.Contains(s.wrong, c.wrong) {
			t.Errorf("%s: the checker says %q, want %q", c.name, s.wrong, c.wrong)
		}
		if c.excuse != "" && counts["excused: "+c.excuse] != 1 {
			t.Errorf("%s: the checker has counted %v", c.name, counts)
		}
	}
}
