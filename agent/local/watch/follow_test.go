package watch

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
)

// A watcher of some locks goes on at a new leader, whose part is made later, and from fewer changes.
func TestPartsAgree(t *testing.T) {
	has := func(lock string) bool { return strings.HasPrefix(lock, "a") }
	all := NewReplica()
	early, stop := all.Only(has)
	defer stop()
	const entries = logMax/3 + 10
	for index := range uint64(entries) {
		all.Applied(index+1, time.Now(), []fsm.Change{{Lock: "a1"}, {Lock: "b"}, {Lock: "a2"}})
	}
	late, stop := all.Only(has)
	stop()
	missed := 0
	for index := range uint64(20) {
		q := &linkpb.WatchLocks{After: &linkpb.Position{Index: index, Number: 1}}
		want, got := early.Answer(t.Context(), q), late.Answer(t.Context(), q)
		if got.Missed {
			missed++
		} else if !proto.Equal(got, want) {
			t.Fatalf("after entry %d: got %v, want %v", index, got.Changes[0], want.Changes[0])
		}
	}
	all.Applied(entries+1, time.Now(), []fsm.Change{{Lock: "a"}})
	if missed != 11 || early.Index() != entries+1 || late.Index() != entries {
		t.Errorf("%d missed; the parts are at %d and %d", missed, early.Index(), late.Index())
	}
}
