package membership

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// foundsAt fails the test unless three hosts found a cluster at this version, and have this mark.
func (w *world) foundsAt(version, mark uint32) {
	w.t.Helper()
	w.begin()
	w.mustBeOne(w.settle(time.Minute))
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, h := range w.hosts {
		if b := h.proc.b; b.FoundingVersion() != version || b.Marked() != mark {
			w.failLocked("%s begins at version %d with the mark %d, want %d and %d", name, b.FoundingVersion(), b.Marked(), version, mark)
		}
	}
}

func TestFirstVotersAreMarkedByTheirPromise(t *testing.T) {
	story(t, shape{agents: 3, expect: 3}, func(w *world) { w.foundsAt(command.VersionNewest, command.VersionNewest) })
}

// With one first voter of the previous release, the others can be rolled back too.
func TestOlderFirstVoterLowersTheVersion(t *testing.T) {
	for _, older := range hostNames(3) {
		story(t, shape{agents: 3, expect: 3}, func(w *world) {
			w.hosts[older].older = true
			w.foundsAt(command.VersionNewest-1, command.VersionNewest-1)
		})
	}
}

// A mark would end the upgrade of the cluster that the agent joins instead.
func TestPromiseThatEndsLeavesNoMark(t *testing.T) {
	l := listOf("x")
	l.Version = command.VersionNewest
	for name, end := range map[string]func(*Bootstrap) bool{
		"abandoned": func(b *Bootstrap) bool { return b.Answer(abandonMessage("x")).GetOk() },
		"forgotten": func(b *Bootstrap) bool { return b.Forget("x") == nil && b.joinCluster("other") },
	} {
		m := newMemory()
		mustNew(t, m.config()).Answer(promiseMessage(l))
		b := mustNew(t, m.config())
		if before := b.Marked(); before != l.Version || !end(b) || b.Marked() != command.VersionFirst {
			t.Errorf("%s: the mark goes from %d to %d", name, before, b.Marked())
		}
	}
}
