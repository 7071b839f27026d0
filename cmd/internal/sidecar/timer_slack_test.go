//go:build linux && !portable

package sidecar

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestEveryThreadGetsTheSlackUnlessAnotherOneWasChosen(t *testing.T) {
	if !needs.Root(t, "the timer slack of an agent is not read") {
		return
	}
	for given, want := range map[time.Duration]time.Duration{defaultSlack: agentSlack, time.Microsecond: time.Microsecond} {
		t.Run(given.String(), func(t *testing.T) {
			// The agent inherits the slack of this thread, which ends with the test.
			runtime.LockOSThread()
			if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(given), 0, 0, 0); err != nil {
				t.Fatal(err)
			}
			log, err := os.Create(t.TempDir() + "/log")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = log.Close() }()
			threadsHaveSlack(t, start(t, log, log).cmd.Process.Pid, want)
		})
	}
}

func TestTheAgentStartsNoOtherProgram(t *testing.T) {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(defaultSlack), 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "--version")
	cmd.Args[0], cmd.Env = "false", append(os.Environ(), asAgent+"=1") // as after "exec -a false"
	if said, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(said), "raftlock-sidecar") {
		t.Errorf("%v: %s", err, said)
	}
}

func TestAStartThatFailsKeepsTheLimitOfOpenFiles(t *testing.T) {
	const isChild = "TEST_WITH_FEW_FILES"
	if os.Getenv(isChild) == "" {
		// Go remembers the limit with which a process began, so this needs a new process.
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -Sn 64 && exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), isChild+"=1")
		if said, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, said)
		}
		return
	}
	startAgain(filepath.Join(t.TempDir(), "missing"))
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil || files.Cur <= 64 {
		t.Errorf("it may open %d files (%v)", files.Cur, err)
	}
}

func threadsHaveSlack(t *testing.T, pid int, want time.Duration) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		text, err := os.ReadFile(filepath.Join("/proc", thread.Name(), "timerslack_ns"))
		if got := strings.TrimSpace(string(text)); err != nil || got != fmt.Sprint(want.Nanoseconds()) {
			t.Errorf("thread %s has a slack of %s ns, want %v (%v)", thread.Name(), got, want, err)
		}
	}
}
