package cli

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// inPath returns a PATH in which this program is found as raftlock.
func inPath(t *testing.T) string {
	t.Helper()
	self := testProgram(t)
	dir := t.TempDir()
	if err := os.Symlink(self, filepath.Join(dir, "raftlock")); err != nil {
		t.Fatal(err)
	}
	return "PATH=" + dir + ":" + os.Getenv("PATH")
}

// A command under a lock starts another raftlock run, which wants the same lock. That run
// would wait forever, because the lock is only released when the command ends. So it must
// fail at once.
func TestRunInsideItself(t *testing.T) {
	t.Parallel()
	path := inPath(t)
	for _, c := range []struct {
		name   string
		script string
		want   int
		says   string
	}{
		{"the same lock", `raftlock run a -- echo started`, 64, `"a": this raftlock run is part of the command that holds the lock`},
		{"two levels", `raftlock run b -- raftlock run a -- echo started`, 64, `"a": this raftlock run is part of`},
		{"a bounded wait", `raftlock run --wait 1h -E 9 a -- echo started`, 9, "is part of"},
		{"another lock", `raftlock run b -- sh -c 'exit 3'`, 3, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := startWith(t, []string{path, "RAFTLOCK_SOCKET=unix://" + socket}, "run", "a", "--", "sh", "-c", c.script)
			p.printsOnly("")
			p.exits(c.want)
			p.says(c.says)
		})
	}
}

// A process that has left the login session can live longer than the run that started it,
// so it may wait for the run's lock. The same is true for a process that has only
// inherited the variable.
func TestRunAfterTheRunThatStartedIt(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	end := filepath.Join(t.TempDir(), "end")
	p := startWith(t, []string{inPath(t)}, "--socket", socket, "run", "--stop-timeout", "100ms", "a", "--", "sh", "-c",
		`setsid raftlock run a -- echo later & until [ -e "$0" ]; do sleep 0.01; done`, end)
	await(t, a, "wait a")
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.printsLine("later")
	p.exits(0)
}

// By the exit status, a script can distinguish three cases: the lock is held, something
// went wrong, or the command itself returned the status.
func TestRunExitStatusesForScripts(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		name  string
		flags string
		held  bool
		lose  raftlockv1.Reason
		want  int
		says  string // "": nothing at all
	}{
		{"held, as ever", "--try", true, 0, 75, "lock is held"},
		{"held", "--try -E 0", true, 0, 0, "lock is held"},
		{"held, in silence", "-n -q -E 200", true, 0, 200, ""},
		{"held all the time", "-w 0.1 -q -E 200 --error-exit-code 201", true, 0, 200, ""},
		{"no quorum", "--try --timeout 2s -q -E 200", false, raftlockv1.Reason_REASON_NO_QUORUM, 75, "no quorum"},
		{"no quorum, chosen", "--try --timeout 2s -E 200 --error-exit-code 201", false, raftlockv1.Reason_REASON_NO_QUORUM, 201, "no quorum"},
		{"no quorum, in silence", "--try --timeout 2s -qq", false, raftlockv1.Reason_REASON_NO_QUORUM, 75, ""},
		{"the command's own", "-E 200 --error-exit-code 201", false, 0, 75, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			if c.held {
				a.OtherTakes("a")
			}
			if c.lose != 0 {
				a.LoseReach(c.lose)
			}
			p := start(t, socket, append(append([]string{"run"}, strings.Fields(c.flags)...), "a", "--", "sh", "-c", "exit 75")...)
			p.exits(c.want)
			if p.says(c.says); c.says == "" && p.stderr.String() != "" {
				t.Errorf("stderr: %s", p.stderr.String())
			}
		})
	}
}

func TestAcquireExitStatusesForScripts(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("a")
	for _, c := range []struct {
		flags string
		want  int
		quiet bool
	}{{"", 75, false}, {"-E 9", 9, false}, {"-E 0 -q -w 0.02", 0, true}} {
		code, out, errs := typed(append([]string{"acquire", "a", "--owner", "me", "--socket", socket}, strings.Fields(c.flags)...)...)
		if code != c.want || out != "" || (errs == "") != c.quiet {
			t.Errorf("%q: %d, %q, %q", c.flags, code, out, errs)
		}
	}
}

// If nobody reads the runner's messages, the runner goes on, and can still stop the
// command cleanly.
func TestRunWithoutAReader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		spoil func(read, write *os.File) error
	}{
		{"closed pipe", func(read, _ *os.File) error { return read.Close() }},
		{"full pipe", func(_, write *os.File) error {
			fd := int(write.Fd()) // call Fd only once, because each call makes it block
			err := unix.SetNonblock(fd, true)
			for err == nil {
				_, err = unix.Write(fd, make([]byte, 4096))
			}
			if !errors.Is(err, unix.EAGAIN) {
				return err
			}
			return unix.SetNonblock(fd, false)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			read, write, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer read.Close()
			defer write.Close()
			if err := c.spoil(read, write); err != nil {
				t.Fatal(err)
			}
			// Close the shell's standard error. Otherwise the shell would print there
			// that its sleep was terminated.
			p := prepare(t, nil, "--socket", socket, "run", "a", "--", "sh", "-c",
				`exec 2>/dev/null; trap 'echo stopping; exit 0' TERM; echo ready; while :; do sleep 0.01; done`)
			p.cmd.Stderr = write
			p.begin()
			p.line()
			a.Revoke("a") // the runner prints a message about it
			p.printsLine("stopping")
			p.exits(76)
			wantGivenBack(t, a.Events())
		})
	}
}

// The runner survives a broken pipe, but its command must still end when its own pipe
// breaks.
func TestRunLeavesBrokenPipesToTheCommand(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	start(t, socket, "run", "a", "--", "sh", "-c", "kill -PIPE $$; exit 3").exits(128 + int(syscall.SIGPIPE))
}

func TestRunTakesNamesThatBeginWithADash(t *testing.T) {
	t.Parallel()
	for _, words := range [][]string{{"--", "--x", "--", "true"}, {"--", "--x", "true"}} {
		a, socket := startAgent(t)
		start(t, socket, append([]string{"run"}, words...)...).exits(0)
		if !slices.Contains(a.Events(), "grant --x 1") {
			t.Errorf("%q: %q", words, a.Events())
		}
	}
}

// Service managers and cron start jobs with few environment variables, or with none.
func TestRunWithoutAnEnvironment(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := prepare(t, nil, "--socket", socket, "run", "a", "--", "sh", "-c", "exit 3")
	p.cmd.Env = []string{}
	p.begin()
	p.exits(3)
}

// If the answer cannot be written, the error must not say that there is no agent.
func TestAnswerThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	p := prepare(t, nil, "get", "a", "--socket", socket)
	p.cmd.Stdout = full
	p.begin()
	p.exits(74)
	p.says("no space left")
}
