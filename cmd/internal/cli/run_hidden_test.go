package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// underHidepid runs raftlock as the user nobody, with a /proc that hides what this user cannot
// trace. $HIDDEN is a directory with a sleep and an sh that have the set-group-id bit, and so are hidden.
func underHidepid(t *testing.T, socket string, args ...string) *program {
	t.Helper()
	needs.Programs(t, "unshare", "setpriv")
	if os.Getuid() != 0 {
		needs.LeaveOut(t, "root")
	} else if missing := needs.Namespaces(); missing != "" {
		needs.LeaveOut(t, missing)
	}
	const setUp = `chmod 755 "$HIDDEN"; chmod 777 "$RAFTLOCK_SOCKET"; cd "$HIDDEN"; mkdir bin; mount -t tmpfs -o mode=755 tmpfs bin
		cp /bin/sh /bin/sleep bin; cp "$0" bin/raftlock; chmod g+s bin/sh bin/sleep
		mount -t proc -o hidepid=2 proc /proc; HIDDEN=$HIDDEN/bin PATH=$PATH:$HIDDEN
		exec setpriv --reuid=65534 --regid=65534 --clear-groups raftlock "$@"`
	return unshared(t, []string{"HIDDEN=" + filepath.Dir(socket), "RAFTLOCK_SOCKET=" + socket}, append([]string{"--mount", "sh", "-ec", setUp, testProgram(t)}, args...)...)
}

func testProgram(t *testing.T) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return self
}

// unshared starts unshare(1).
func unshared(t *testing.T, environ []string, args ...string) *program {
	t.Helper()
	p := prepare(t, environ)
	p.cmd.Path, p.cmd.Args = "/bin/sh", append([]string{"sh", "-c", `exec unshare "$@"`, "sh"}, args...)
	p.begin()
	return p
}

// hiddenWorker reads a PID from the output, and returns it when that process runs the hidden sleep.
func (p *program) hiddenWorker(t *testing.T) int {
	t.Helper()
	pid := p.pid()
	for ctx := patient(t); ctx.Err() == nil; {
		if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); bytes.Equal(name, []byte("sleep\n")) {
			return pid
		}
	}
	t.Fatalf("process %d does not become sleep; stderr: %s", pid, p.stderr.String())
	return 0
}

// pid reads a line with a PID.
func (p *program) pid() int {
	p.t.Helper()
	pid, err := strconv.Atoi(p.line())
	if err != nil {
		p.t.Fatal(err)
	}
	return pid
}

func isRunning(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !bytes.Contains(stat, []byte(") Z "))
}

func TestHiddenProcessesAreStopped(t *testing.T) {
	t.Parallel()
	scripts := map[string]string{
		"the command":             `echo $$; exec $HIDDEN/sleep 60`,
		"a deaf child":            `trap '' TERM; $HIDDEN/sleep 60 & trap - TERM; echo $!; wait`,
		"a child of a hidden one": `$HIDDEN/sh -c 'setsid $HIDDEN/sleep 60 & echo $!; wait'; true`,
	}
	for _, c := range []struct {
		name string
		stop func(*testing.T, *program, *fakeagent.Agent)
		want int
	}{
		{"TERM", func(_ *testing.T, p *program, _ *fakeagent.Agent) { p.signal(syscall.SIGTERM) }, 143},
		{"force-release", func(_ *testing.T, _ *program, a *fakeagent.Agent) { a.Revoke("a") }, 76},
		{"KILL to the warden", func(t *testing.T, p *program, _ *fakeagent.Agent) { send(t, wardenOf(t, p), syscall.SIGKILL) }, 76},
	} {
		for name, script := range scripts {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				a, socket := startAgent(t)
				p := underHidepid(t, socket, "run", "--stop-timeout", "50ms", "a", "--", "sh", "-c", script)
				worker := p.hiddenWorker(t)
				a.OtherTakes("a")
				c.stop(t, p, a)
				await(t, a, "grant a 2")
				if isRunning(worker) {
					t.Errorf("the worker runs beside the next holder; stderr: %s", p.stderr.String())
				}
				p.exits(c.want)
			})
		}
	}
}

// No list of children leads to a visible process whose parent is hidden and stays.
func TestChildOfAHiddenProcessGetsSIGTERM(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	// The hidden sh gives up its group, so its child is visible.
	p := underHidepid(t, socket, "run", "a", "--", "sh", "-c", `exec $HIDDEN/sh -c 'trap : TERM; sh -c "$0"; echo $?' "$0"`, "echo ready; exec sleep 60")
	p.line()
	p.signal(syscall.SIGTERM)
	p.printsOnly("143\n")
	p.exits(0)
}

// A hidden leftover is stopped. One that has left the login session may be a daemon, so it is named.
func TestHiddenLeftovers(t *testing.T) {
	t.Parallel()
	for start, lives := range map[string]bool{"": false, "setsid": true} {
		t.Run(start, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := underHidepid(t, socket, "run", "--stop-timeout", "50ms", "a", "--", "sh", "-c",
				start+` $HIDDEN/sleep 60 >/dev/null 2>&1 & echo $!; while [ -e /proc/$!/stat ]; do sleep 0.01; done; exit 5`)
			worker := p.pid()
			p.exits(5)
			p.says(fmt.Sprintf("(%d)", worker))
			if isRunning(worker) != lives {
				t.Errorf("it lives: %v; stderr: %s", !lives, p.stderr.String())
			}
		})
	}
}

// Nobody can tell whether a hidden process has the job's output, so it gets its time.
func TestHiddenLeftoverIsWaitedFor(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := underHidepid(t, socket, "run", "--stop-timeout", "15s", "a", "--", "setsid", "-w", "sh", "-c", `$HIDDEN/sleep 1 & echo $!`)
	worker := p.pid()
	p.exits(0)
	if said := p.stderr.String(); isRunning(worker) || said != "" {
		t.Errorf("it runs: %v; stderr: %s", isRunning(worker), said)
	}
}

func TestHoldForAHiddenProcess(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	owner := start(t, socket, "run", "other", "--", "sh", "-c", "echo $$; exec sleep 60") // it belongs to root
	p := underHidepid(t, socket, "hold", "--pid", owner.line(), "a")
	p.exits(0)
	a.OtherTakes("a")
	owner.signal(syscall.SIGTERM)
	await(t, a, "grant a 3")
}
