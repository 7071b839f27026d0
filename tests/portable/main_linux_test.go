package portable

import (
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "platforms")
	if testing.Short() { // every test leaves itself out: the programs take too long to compile
		os.Exit(m.Run())
	}
	if os.Getenv(reapedVariable) == "" {
		panic(startUnderReaper())
	}
	_ = os.Unsetenv("RAFTLOCK_PROGRAMS") // those are built without the tag
	_ = os.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -tags=portable")
	os.Exit(devagent.Main(m, root, &bin))
}

const reapedVariable = "RAFTLOCK_TEST_REAPED"

// startUnderReaper replaces this process by a shell that runs the tests, and reaps their orphans as
// launchd would. A container's PID 1 may not, and a zombie counts as a member of its process group.
func startUnderReaper() error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return err
	}
	return syscall.Exec("/bin/sh", append([]string{"sh", "-c", `"$0" "$@"; exit`}, os.Args...), append(os.Environ(), reapedVariable+"=1"))
}
