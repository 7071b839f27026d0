package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// logsCaller waits for a line of the agent's log that begins with change, and then names the CLI as the caller.
func (a *agent) logsCaller(change string) {
	a.c.t.Helper()
	line := fmt.Sprintf("%s user=uid:%d pid=", change, os.Geteuid())
	until(a.c.t, formTime, a.Name+" logs "+line, func() error { return a.hasLogged(line, " command=raftlock") })
}

func TestAdministratorsChangesAreLogged(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c := formed(t, plan{agents: 4, expect: 3})
	r := c.roles()
	a := r.voters[0]
	one := a.plainly("one", "job")
	a.plainly("report/1", "job")
	a.plainly("reporting", "job")
	a.plainly("stays", "job")

	a.administers(0, nil, "force-release", "--pattern", "*", "--dry-run")
	a.administers(0, nil, "force-release", "one", "--why", "it hangs", "--now", "--yes")
	a.logsCaller(fmt.Sprintf(`lock=one token=%d now=true by=administrator why="it hangs"`, one))
	a.administers(0, nil, "force-release", "--pattern", "report*", "--owner", "job", "--plain", "--now", "--yes")
	a.logsCaller("holds=2 first=report/1 last=reporting now=true by=administrator pattern=report* owner=job plain=true kept=false")
	a.administers(0, nil, "voters", "3")
	a.logsCaller("voters=3")
	a.administers(0, nil, "finish-upgrade", "--yes")
	a.logsCaller(`finish the upgrade"`)
	a.administers(0, nil, "transfer-leader", r.voters[1].Name)
	a.logsCaller("to=" + r.voters[1].Name)

	a.types(t, "admin", "--admin-socket", a.AdminSocket, "drain", "--revoke-after", "1ms")
	a.logsCaller("draining=true")
	a.logsCaller("holds=1 first=stays last=stays by=administrator")
	a.administers(0, nil, "drain", "--cancel")
	a.logsCaller("draining=false")
	c.whole(2*formTime, 3)

	r = c.roles()
	a, gone := r.leader, r.voters[0]
	gone.Kill()
	until(t, formTime, "the removal is accepted", func() error {
		return a.tries(t, "admin", "--admin-socket", a.AdminSocket, "remove", gone.Name)
	})
	a.logsCaller("name=" + gone.Name)

	file := filepath.Join(t.TempDir(), "locks.snap")
	a.supervised(0, nil, "snapshot", "save", file, "--admin-socket", a.AdminSocket)
	up := slices.DeleteFunc(slices.Clone(c.agents), func(b *agent) bool { return b == gone })
	a.supervised(0, up, "snapshot", "restore", file, "--admin-socket", a.AdminSocket, "--yes", "--now", "--above", "7")
	a.logsCaller(`restore" now=true above=7`)

	for _, a := range c.agents {
		if strings.Contains(a.Log(), "pattern=* ") {
			t.Errorf("%s has logged a dry run", a.Name)
		}
	}
}
