package service

import (
	"testing"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// The Host says that the waiter is a descendant. That is told only of a holder that is in its way.
func TestOnlyAWaiterUnderAConflictingHolderIsMarked(t *testing.T) {
	const exclusive, shared, permit = api.Mode_MODE_EXCLUSIVE, api.Mode_MODE_SHARED, api.Mode_MODE_PERMIT
	type lock = *api.LockInfo
	modes := func(held, wanted api.Mode, otherHolders int) func(lock) {
		return func(l lock) {
			l.Mode, l.Queue[0].Mode = held, wanted
			for range otherHolders {
				l.HeldBy = append(l.HeldBy, &api.Holder{})
			}
		}
	}
	for name, c := range map[string]struct {
		change func(lock)
		want   bool
	}{
		"both exclusive":          {modes(exclusive, exclusive, 0), true},
		"a reader under a writer": {modes(exclusive, shared, 0), true},
		"a writer under a reader": {modes(shared, exclusive, 1), true},
		"the only permit":         {modes(permit, permit, 0), true},
		"both shared":             {modes(shared, shared, 0), false},
		"one of two permits":      {modes(permit, permit, 1), false},
		"a holder elsewhere":      {func(l lock) { l.HeldBy[0].Agent = "b" }, false},
		"a waiter elsewhere":      {func(l lock) { l.Queue[0].Agent = "b" }, false},
		"a hidden holder":         {func(l lock) { l.HeldBy[0].Pid = 0 }, false},
		"a hidden waiter":         {func(l lock) { l.Queue[0].Pid = 0 }, false},
		"a plain waiter":          {func(l lock) { l.Queue[0].Session = nil }, false},
		"a holder that is gone":   {func(l lock) { l.HeldBy[0].Process = api.Process_PROCESS_GONE }, false},
	} {
		id := make([]byte, len(session.ID{}))
		l := &api.LockInfo{
			HeldBy: []*api.Holder{{Agent: "a", Session: id, Pid: 1, Process: api.Process_PROCESS_RUNNING}},
			Queue:  []*api.Waiter{{Agent: "a", Session: id, Pid: 2}},
		}
		c.change(l)
		if markNested(l, "a", func(session.ID, []session.ID) bool { return true }); l.Queue[0].UnderHolder != c.want {
			t.Errorf("%s: marked: %v", name, !c.want)
		}
	}
}
