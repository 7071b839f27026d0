package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A script that starts its successor and exits must be killed too, even if the host has so many
// processes that a look at all of them takes longer than one of these scripts lives.
func TestJobThatKeepsRespawningIsKilled(t *testing.T) {
	needs.Long(t) // and not parallel, because the crowd would slow down the other tests' wardens
	for range 800 {
		idle := exec.CommandContext(t.Context(), "sleep", "120")
		if err := idle.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = idle.Wait() })
	}
	script := filepath.Join(t.TempDir(), "respawn") // if the test fails, the removal ends the job
	if err := os.WriteFile(script, []byte(`sh "$0" &`), 0o600); err != nil {
		t.Fatal(err)
	}
	a, socket := startAgent(t)
	p := startWith(t, []string{inPath(t)}, "--socket", socket, "run", "a", "--", "sh", "-c", `sh "$0"; echo began; sleep 60`, script)
	p.line()
	p.signal(syscall.SIGKILL)
	await(t, a, "release a 1")
}

// Ctrl-C reaches the command of an inner run through the process group. If the outer command dies of
// it at once, no SIGTERM may interrupt the inner command's clean-up.
func TestNestedRunGetsOneSignal(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	const inner = `trap 'echo INT' INT; trap 'echo TERM' TERM; trap 'exit 0' USR1; echo began; while :; do sleep 0.005 & wait; done`
	p := prepare(t, []string{inPath(t)}, "--socket", socket, "run", "--stop-timeout", "15s", "a", "--",
		"xargs", "-a", "/dev/null", "raftlock", "run", "b", "--", "sh", "-c", inner)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.begin()
	p.line()
	send(t, -p.cmd.Process.Pid, syscall.SIGINT)
	first := p.line()
	p.stderr.await(400 * time.Millisecond) // time for a second one
	p.signal(syscall.SIGUSR1)
	if got := first + "\n" + p.rest(); got != "INT\n" {
		t.Errorf("the inner command got %q", got)
	}
}

// If an outer run kills its job, the lock of an inner run is free only when the inner job is gone.
func TestNothingOutlivesAnInnerLock(t *testing.T) {
	t.Parallel()
	// The idle processes come first, so it takes a while until the worker is killed.
	const script = `raftlock run b -- sh -c 'for i in $(seq 100); do sleep 60 >/dev/null & done; ("$0"; true); true' "$0"; true`
	for _, victim := range []string{"runner", "warden"} {
		t.Run(victim, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := hide(t, socket, script)
			a.OtherTakes("b")
			send(t, map[string]int{"runner": p.cmd.Process.Pid, "warden": wardenOf(t, p)}[victim], syscall.SIGKILL)
			last := p.lastTick(fakeagent.Clock() + slack)
			await(t, a, "grant b 3")
			if granted := a.When("grant b 3"); granted <= last {
				t.Errorf("granted to the next %v before the worker was gone", last-granted)
			}
		})
	}
}
