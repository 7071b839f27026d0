package watch

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestHistoryGoesBackToTheOldestChange(t *testing.T) {
	all := NewReplica()
	const last = logMax/2 + 100
	apply := func(index uint64) { all.Applied(index, time.Unix(0, int64(index)), taken("a", "b")) }
	for index := range uint64(last - 1) {
		apply(index + 1)
	}
	part, stop := all.Only(func(lock string) bool { return lock == "a" })
	defer stop()
	apply(last)

	check := func(name string, r *Replica, wantChanges int, wantSince int64) {
		t.Helper()
		changes, since, before := 0, int64(0), Position{Index: 2 * last}
		for upTo := r.log.Last().frame(); upTo != nil; {
			page := r.Answer(t.Context(), &linkpb.WatchLocks{UpTo: upTo})
			for _, c := range page.Changes {
				if !PositionOf(c.Position).Before(before) || c.UnixNanos != int64(c.Position.Index) {
					t.Fatalf("%s: %v follows %v", name, c, before)
				}
				before = PositionOf(c.Position)
			}
			changes, since, upTo = changes+len(page.Changes), page.GetSinceUnixNanos(), page.Position
		}
		if changes != wantChanges || since != wantSince {
			t.Errorf("%s: %d changes since %d, want %d since %d", name, changes, since, wantChanges, wantSince)
		}
	}
	check("a full buffer", all, logMax, 100)
	check("a tenant's part", part, last-99, 99)
	all.Restored(last + 5)
	all.Applied(last+6, time.Unix(0, last+6), nil)
	check("after a snapshot", all, 0, last+6)
}
