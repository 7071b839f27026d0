package recovery

import (
	"errors"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/membership"
)

// unreadRecord can read only the record of the recovery.
type unreadRecord struct{ *folder }

func (d unreadRecord) Load(key string) ([]byte, error) {
	if key != recordKey {
		return nil, syscall.EIO
	}
	return d.folder.Load(key)
}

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
		if err := Finish(unreadRecord{d}); !errors.Is(err, syscall.EIO) {
			t.Errorf("after a failed read: got %v, want EIO", err)
		}
		if err := Finish(d); err != nil {
			t.Fatal(err)
		}
		if got, err := membership.VersionFirstOf(d); got != first || err != nil {
			t.Errorf("first version %d, %v, want %d", got, err, first)
		}
	}
}
