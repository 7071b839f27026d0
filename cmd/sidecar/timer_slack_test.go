package main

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

	"github.com/raftlock/raftlock/internal/needs"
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
