package consensus

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// Deferred proposals keep their order, and get an answer if the leadership ends first.
func TestDefer(t *testing.T) {
	older := &command.Command{Kind: &command.Command_Cancel{}}
	newer := &command.Command{Kind: &command.Command_Take{}}
	raise := &command.Command{Kind: &command.Command_SetVersion{}}
	expect := func(when string, got []queued, want ...*command.Command) {
		t.Helper()
		if !slices.EqualFunc(got, want, func(q queued, c *command.Command) bool { return q.Command == c }) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	deferring := func() *Leadership {
		l := newLeadership(&Node{cfg: Config{QueueMax: 10, QueueBytesMax: 1000}}, 1)
		l.Defer()
		for _, p := range []Proposal{{Command: older}, {Command: newer}, {Command: older}, {Command: raise, NeverDeferred: true}} {
			if err := l.Propose(p); err != nil {
				t.Fatal(err)
			}
		}
		expect("while deferring", l.take(), raise)
		return l
	}
	l := deferring()
	l.Resume()
	expect("after Resume", l.take(), older, newer, older)
	expect("at the end", deferring().end(), older, newer, older)
}
