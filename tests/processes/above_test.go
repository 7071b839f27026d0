package processes

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A resource has seen a token that the cluster does not know of. The commands of the manual take
// the tokens above it, and keep the locks.
func TestRestoreAbove(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c := formed(t, plan{agents: 1, expect: 1})
	a, file := c.agents[0], filepath.Join(c.Dir, "now.snap")
	kept := a.plainly("kept", "alice")
	a.types(t, "snapshot", "save", file, "--admin-socket", a.AdminSocket).exits(0)
	restore := []string{"snapshot", "restore", file, "--admin-socket", a.AdminSocket, "--yes", "--now", "--above"}
	if out := a.supervised(64, nil, append(restore, "9007199254740991")...); !strings.Contains(out, "the maximum is 9000000000000000") {
		t.Errorf("a token at the limit is refused with: %s", out)
	}
	if out := a.supervised(0, c.agents, append(restore, "5900000000000000")...); !strings.Contains(out, "new tokens are above 59") {
		t.Errorf("the restore says: %s", out)
	}
	if held, err := a.get("kept"); err != nil || held.Token != kept {
		t.Errorf("alice's lock with token %d: %+v, %v", kept, held, err)
	}
	if next := a.plainly("next", "bob"); next <= 5900000000000000 {
		t.Errorf("the next token is %d", next)
	}
}
