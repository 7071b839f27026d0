package recovery

import (
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/membership"
)

// A host that changes to a new cluster still knows which releases have used it. So a recovery
// does not finish an upgrade, and does not begin one either.
func TestFinishKeepsTheFirstVersion(t *testing.T) {
	for _, first := range []uint32{0, 2, 3} {
		d := &folder{path: t.TempDir(), left: -1}
		if err := membership.Become(d, membership.Identity{ServerID: "s", ClusterID: "old", VersionFirst: first}); err != nil {
			t.Fatal(err)
		}
		change := record{Version: recordVersion, Next: &next{Parent: "old", Identity: membership.Identity{ServerID: "t", ClusterID: "new"}}}
		if err := change.save(d); err != nil {
			t.Fatal(err)
		}
		if err := Finish(d); err != nil {
			t.Fatal(err)
		}
		if got := membership.VersionFirstOf(d); got != first {
			t.Errorf("first version %d, want %d", got, first)
		}
	}
}
