package watch

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
)

// A position is missed if it is from before a recovery, on a replica and on a tenant's part of it. A large index
// alone is no recovery.
func TestPositionsAcrossARecovery(t *testing.T) {
	const large = 5 * fsm.IndexJump
	for _, c := range []struct {
		name            string
		snapshot, first uint64 // the state's index at the start, and the first entry after it
		after           Position
		missed          bool
	}{
		{"a first cluster, before any change", 0, 3, Position{Index: 1}, false},
		{"a restart from a snapshot", large, large + 3, Position{Index: large + 1}, false},
		{"a recovery", 0, fsm.IndexJump + 9, Position{7, 1}, true},
		{"a recovery, before any change", 0, fsm.IndexJump + 9, Position{Index: 1}, true},
		{"a second recovery", 0, large, Position{large - fsm.IndexJump, 1}, true},
		{"a restart or another leader after a recovery", 0, large, Position{Index: large}, false},
		{"a snapshot after a recovery", large, large + 1, Position{7, 1}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := func(string) bool { return true }
			r := NewReplica()
			r.Restored(c.snapshot)
			early, stop := r.Only(all)
			defer stop()
			r.Applied(c.first, time.Now(), nil)
			r.Applied(c.first+1, time.Now(), []fsm.Change{{Lock: "a"}})
			late, stop := r.Only(all)
			defer stop()
			for name, r := range map[string]*Replica{"replica": r, "early part": early, "late part": late} {
				got := r.Answer(t.Context(), &linkpb.WatchLocks{After: c.after.frame()})
				if got.Missed != c.missed || !c.missed && len(got.Changes) != 1 {
					t.Errorf("the %s answers %v, want missed: %t", name, got, c.missed)
				}
			}
		})
	}
}
