package cli

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// wardenOf returns the warden of a running job, when it has left the caller's session.
func wardenOf(t *testing.T, p *program) int {
	t.Helper()
	warden := helperOf(t, p, "__warden")
	for until := time.Now().Add(patience); time.Now().Before(until); {
		if session, _ := unix.Getsid(warden); session == warden {
			return warden
		}
	}
	t.Fatal("the warden stays in the caller's session")
	return 0
}

// helperOf returns the child of a runner that has this word in its command line.
func helperOf(t *testing.T, p *program, verb string) int {
	t.Helper()
	for _, pid := range childrenOf(p.cmd.Process.Pid) {
		if words, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); bytes.Contains(words, []byte(verb+"\x00")) {
			return pid
		}
	}
	t.Fatalf("the runner has no child %s; stderr: %s", verb, p.stderr.String())
	return 0
}

func send(t *testing.T, pid int, s syscall.Signal) {
	t.Helper()
	if err := unix.Kill(pid, s); err != nil {
		t.Fatal(err)
	}
}

// halt stops a process and returns when all of its threads are stopped. A thread that
// runs a little longer could still do what the test wants to prevent.
func halt(t *testing.T, pid int) {
	t.Helper()
	send(t, pid, syscall.SIGSTOP)
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		awaitState(t, fmt.Sprintf("%d/task/%s", pid, thread.Name()), "T")
	}
}

// hideouts are the ways in which a job's worker can leave the job's process group or its parent.
// The worker is "$0".
var hideouts = map[string]string{
	"in the group":    `"$0" | while read tick; do echo "$tick"; done; true`,
	"under timeout":   `timeout 60 "$0"; true`,
	"job control":     `bash -c 'set -m; "$0" & wait' "$0" 2>/dev/null; true`,
	"setsid":          `setsid "$0"; true`,
	"a double fork":   `(setsid "$0" &); sleep 60`,
	"another run":     `raftlock run b -- setsid -w "$0"; true`,
	"a stopped shell": `setsid "$0" & kill -STOP $$`,
}

// hide starts a job whose worker ignores SIGTERM and prints the clock again and again. The runner
// leads a process group.
func hide(t *testing.T, socket, script string, flags ...string) *program {
	t.Helper()
	self := testProgram(t)
	p := prepare(t, []string{inPath(t)}, append(append([]string{"--socket", socket, "run"}, flags...),
		"a", "--", "sh", "-c", "export RAFTLOCK_TEST_HELPER=deaf; "+script, self)...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.begin()
	p.line()
	return p
}

// However a job is stopped, and wherever its worker hides: the next holder gets the lock only when
// the worker is gone.
func TestNothingOutlivesTheLock(t *testing.T) {
	t.Parallel()
	type victims struct {
		agent          *fakeagent.Agent
		runner, warden int
	}
	for _, c := range []struct {
		name string
		stop func(*testing.T, victims)
		want int // -1: the runner has died of a signal
	}{
		{"TERM", func(t *testing.T, v victims) { send(t, v.runner, syscall.SIGTERM) }, 143},
		{"TERM to the group", func(t *testing.T, v victims) { send(t, -v.runner, syscall.SIGTERM) }, -1},
		{"KILL", func(t *testing.T, v victims) { send(t, v.runner, syscall.SIGKILL) }, -1},
		{"KILL to the group", func(t *testing.T, v victims) { send(t, -v.runner, syscall.SIGKILL) }, -1},
		{"KILL to the warden", func(t *testing.T, v victims) { send(t, v.warden, syscall.SIGKILL) }, 76},
		{"force-release", func(_ *testing.T, v victims) { v.agent.Revoke("a") }, 76},
	} {
		for name, script := range hideouts {
			if needs.Short() && name != "a double fork" {
				continue
			}
			t.Run(c.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				a, socket := startAgent(t)
				p := hide(t, socket, script, "--stop-timeout", "50ms")
				warden := wardenOf(t, p)
				a.OtherTakes("a")
				c.stop(t, victims{a, p.cmd.Process.Pid, warden})
				last := p.lastTick(fakeagent.Clock() + slack)
				p.exits(c.want)
				next := "grant a 2"
				if name == "another run" {
					next = "grant a 3"
				}
				await(t, a, next)
				if granted := a.When(next); granted <= last {
					t.Errorf("granted to the next %v before the worker was gone", last-granted)
				}
			})
		}
	}
}

// If both are killed, the kernel still kills the command's own process.
func TestCommandDiesWithTheWarden(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := ticking(t, socket, "tick", "run")
	p.line()
	warden := wardenOf(t, p)
	halt(t, warden)
	halt(t, p.cmd.Process.Pid)
	p.signal(syscall.SIGKILL)
	send(t, warden, syscall.SIGKILL)
	p.lastTick(fakeagent.Clock() + slack) // returns when the command is gone
}

func TestPausedWardensJobIsKilledBeforeV(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	beforeV(t, time.Second, func() (v, last time.Duration) {
		a, socket := startAgent(t)
		p := hide(t, socket, hideouts["a double fork"], "--ttl", "3s")
		halt(t, wardenOf(t, p))
		v = a.Silence()
		last = p.lastTick(v + slack)
		p.exits(76)
		p.says("was killed")
		return v, last
	})
}

// A suspended job keeps its lock, as it does with flock.
func TestSuspendedJobKeepsItsLock(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	a, socket := startAgent(t)
	p := hide(t, socket, hideouts["setsid"], "--ttl", "4s", "--stop-timeout", "50ms")
	send(t, -p.cmd.Process.Pid, syscall.SIGTSTP)
	awaitState(t, fmt.Sprint(p.cmd.Process.Pid), "T")
	_, _ = p.ticks(math.MaxInt64, 5*time.Second) // more than the TTL
	if slices.Contains(a.Events(), "end") {
		t.Fatalf("events %q; stderr: %s", a.Events(), p.stderr.String())
	}
	send(t, -p.cmd.Process.Pid, syscall.SIGCONT)
	p.signal(syscall.SIGTERM)
	p.lastTick(fakeagent.Clock() + slack)
	p.exits(143)
}

// No command may run unless the runner has joined the session.
func TestRunThatCannotJoin(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.IgnoreJoins(func(int) bool { return true })
	p := start(t, socket, "run", "a", "--", "echo", "started")
	await(t, a, "join")
	await(t, a, "grant a 1")
	p.stderr.await(300 * time.Millisecond) // time to make the mistake
	p.signal(syscall.SIGTERM)
	p.printsOnly("")
	p.exits(143)
	wantGivenBack(t, a.Events())
}

// A run whose runner cannot join does not keep the lock from others for ever.
func TestRunGivesUpJoining(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	a, socket := startAgent(t)
	a.IgnoreJoins(func(int) bool { return true })
	p := start(t, socket, "run", "--ttl", "3s", "a", "--", "echo", "started")
	p.printsOnly("")
	p.exits(75)
}

// A runner that is killed while it waits leaves nothing in the queue, and no process.
func TestRunKilledWhileWaiting(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, "run", "a", "--", "echo", "started")
	await(t, a, "wait a")
	p.signal(syscall.SIGKILL)
	await(t, a, "end")
	p.printsOnly("")
}

// What a failed command leaves behind gets some time under the lock, and is then stopped with a message.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	self := testProgram(t)
	const worker = `RAFTLOCK_TEST_HELPER=deaf "$0" &`
	for name, script := range map[string]string{
		"obedient":      `RAFTLOCK_TEST_HELPER=tick "$0" &`,
		"deaf":          worker,
		"under timeout": `RAFTLOCK_TEST_HELPER=deaf timeout 60 "$0" &`,
		// Its parent has left the session and lives on, so it never becomes the warden's child.
		"a daemon's child": `( ` + worker + ` exec setsid sleep 10 >/dev/null 2>&1 ) &`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			fifo := t.TempDir() + "/fifo"
			if err := unix.Mkfifo(fifo, 0o600); err != nil {
				t.Fatal(err)
			}
			p := startWith(t, []string{"RAFTLOCK_TEST_READY=" + fifo}, "--socket", socket, "run", "--stop-timeout", "100ms", "a", "--",
				"sh", "-c", script+` read ready < "$RAFTLOCK_TEST_READY"; exit 5`, self)
			last := p.lastTick(fakeagent.Clock() + patience/2)
			p.exits(5)
			p.says("stopping the processes that the command left running")
			if given := a.When("release a 1"); given <= last {
				t.Errorf("given back %v before the last of them was gone", last-given)
			}
		})
	}
}

// A shell leaves its children to a program that it starts with exec. They are not part of the job.
func TestRunSparesInheritedChildren(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := prepare(t, []string{inPath(t), "RAFTLOCK_SOCKET=" + socket})
	p.cmd.Path, p.cmd.Args = "/bin/sh", []string{"sh", "-c", `sleep 60 >/dev/null 2>&1 & echo $!; exec raftlock run a -- sh -c 'kill -KILL $PPID; sleep 60'`}
	p.begin()
	stranger := p.line()
	p.exits(76)
	p.says("warden")
	awaitState(t, stranger, "S")
}

// The job gets a signal once, whoever else gets it too.
func TestSignalArrivesOnce(t *testing.T) {
	t.Parallel()
	for name, targets := range map[string]func(runner, warden, witness, job int) []int{
		"the runner":       func(runner, _, _, _ int) []int { return []int{runner} },
		"the group":        func(runner, _, _, _ int) []int { return []int{-runner} },
		"the job's parent": func(_, warden, _, _ int) []int { return []int{warden} },
		"pkill -P":         func(_, warden, witness, _ int) []int { return []int{witness, warden} },
		// systemd begins with the runner. That order would need a host that is not busy.
		"a whole service": func(runner, warden, witness, job int) []int { return []int{witness, job, runner, warden} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := prepare(t, nil, "--socket", socket, "run", "a", "--", "sh", "-c",
				`trap 'echo TERM' TERM; trap 'echo USR1; exit 0' USR1; echo $$; while :; do sleep 0.005 & wait; done`)
			p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			p.begin()
			job, err := strconv.Atoi(p.line())
			if err != nil {
				t.Fatal(err)
			}
			runner := p.cmd.Process.Pid
			for _, pid := range targets(runner, wardenOf(t, p), helperOf(t, p, "signal-witness"), job) {
				send(t, pid, syscall.SIGTERM)
			}
			first := p.line()
			p.stderr.await(200 * time.Millisecond) // time for a second one
			p.signal(syscall.SIGUSR1)
			if got := first + "\n" + p.rest(); got != "TERM\nUSR1\n" {
				t.Errorf("the job got %q", got)
			}
			p.exits(0)
		})
	}
}
