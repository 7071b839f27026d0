package cli

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/fakeagent"
)

// counter is a worker that prints a line for each SIGTERM, and runs on until it is killed.
const counter = `trap 'echo TERM' TERM; echo ready; while :; do sleep 0.005 & wait; done`

// A stopper is a way to stop a job.
type stopper func(*testing.T, *fakeagent.Agent, *program)

func termToRunner(_ *testing.T, _ *fakeagent.Agent, p *program) { p.signal(syscall.SIGTERM) }

func termToGroup(t *testing.T, _ *fakeagent.Agent, p *program) {
	time.Sleep(100 * time.Millisecond) // a process that has only just started counts as having missed the signal
	send(t, -p.cmd.Process.Pid, syscall.SIGTERM)
}

func forceRelease(_ *testing.T, a *fakeagent.Agent, _ *program) { a.Revoke("a") }

// startInGroup starts raftlock run in a process group of its own, and waits until its job is ready.
func startInGroup(t *testing.T, socket string, args ...string) *program {
	t.Helper()
	p := prepare(t, []string{inPath(t)}, append([]string{"--socket", socket, "run", "--stop-timeout", "1s"}, args...)...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.begin()
	if got := p.line(); got != "ready" {
		t.Fatalf("the job says %q", got)
	}
	return p
}

// A launcher passes SIGTERM on, as make does. With --single-child, its child gets only that one.
func TestLauncherIsStoppedOnce(t *testing.T) {
	t.Parallel()
	// The launcher reports the signal instead of passing it on, and stays until it is killed.
	const launcher = `trap 'echo launcher' TERM; sh -c "$0" & while :; do sleep 0.005 & wait $!; done`
	a, socket := startAgent(t)
	p := startInGroup(t, socket, "--ttl", "4s", "--single-child", "a", "--", "sh", "-c", launcher, counter)
	a.Revoke("a")
	if got := p.rest(); got != "launcher\n" {
		t.Errorf("the job got %q", got)
	}
	p.exits(76)
	p.says("was killed")
}

// With --single-child, what the command leaves behind gets SIGTERM as soon as the command has ended.
func TestOthersAreStoppedAfterTheSingleChild(t *testing.T) {
	t.Parallel()
	const worker = `trap 'echo worker; exit' TERM; echo ready; while :; do sleep 0.005 & wait; done`
	const master = `trap 'sleep 0.1; echo master; exit 0' TERM; sh -c "$0" & wait`
	for name, stop := range map[string]stopper{"TERM": termToRunner, "force-release": forceRelease} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			// Leftovers are given more time than this test waits.
			p := startInGroup(t, socket, "--ttl", "1h", "--stop-timeout", "10m", "--single-child", "a", "--", "sh", "-c", master, worker)
			stop(t, a, p)
			if got := p.rest(); got != "master\nworker\n" {
				t.Errorf("the job got %q", got)
			}
		})
	}
}

// A process that outlives the command is killed in the end, and gets no second SIGTERM before that.
func TestLeftoverGetsOneSIGTERM(t *testing.T) {
	t.Parallel()
	const plain = `sh -c "$0" & wait`
	for _, c := range []struct {
		name, script string
		flags        []string
		stop         stopper
	}{
		{"TERM", plain, nil, termToRunner},
		{"TERM to the group", plain, nil, termToGroup},
		{"single child, TERM", plain, []string{"--single-child"}, termToRunner},
		{"single child, TERM to the group", plain, []string{"--single-child"}, termToGroup},
		{"single child, force-release", plain, []string{"--single-child"}, forceRelease},
		{"in another session", `setsid sh -c "$0" & wait`, nil, termToRunner},
		{"in another run", `raftlock run b -- sh -c "$0" & wait`, nil, termToRunner},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := startInGroup(t, socket, append(c.flags, "a", "--", "sh", "-c", c.script, counter)...)
			c.stop(t, a, p)
			if got := p.rest(); strings.TrimSpace(got) != "TERM" {
				t.Errorf("the leftover got %q", got)
			}
		})
	}
}
