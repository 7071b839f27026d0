package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestLeftoversOfASuccessAreAwaited(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"in the background":          `(sleep 0.5; echo done) &`,
		"a filter":                   `echo done | tee >(sleep 0.5; cat) >/dev/null`,
		"in another run":             `raftlock run --stop-timeout 50ms b -- sh -c '(sleep 0.5; echo done) &'`,
		"another run":                `raftlock run b -- sh -c 'sleep 0.5; echo done' &`,
		"beside a helper":            `sleep 60 & trap "kill $!" EXIT; (sleep 0.5; echo done) &`,
		"beside a daemon":            `setsid sleep 30 >/dev/null 2>&1 & (sleep 0.5; echo done) &`,
		"a child that is not reaped": `( (sleep 0.5; echo done) & exec setsid sleep 30 >/dev/null 2>&1 ) &`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := runInShell(t, socket, `raftlock run --stop-timeout 50ms a -- bash -c "$0"; echo $?`, script)
			p.printsOnly("done\n0\n")
		})
	}
}

func TestAwaitedLeftoversAreNamed(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	_, socket := startAgent(t)
	p := start(t, socket, "run", "a", "--", "sh", "-c", "sleep 60 & echo $!")
	leftover := p.pid()
	p.stderr.await(patience)
	send(t, leftover, syscall.SIGKILL)
	p.exits(0)
	p.says(fmt.Sprintf(`(%d: "sleep"); the lock is kept until they end, for at most 10m`, leftover))
}

func TestStoppedLeftoversFailTheRun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, flags string
		stop        stopper
		status      int
		says        string
	}{
		{"revoked", "", forceRelease, 76, "revoked"},
		{"lost", "", func(_ *testing.T, a *fakeagent.Agent, _ *program) { a.EndSessions() }, 76, "lost"},
		{"too long", "--hold-at-most 3s", func(*testing.T, *fakeagent.Agent, *program) {}, 76, "--hold-at-most"},
		{"another status", "--error-exit-code 9", forceRelease, 9, "revoked"},
		{"TERM", "", termToRunner, 76, "got a signal"},
		{"TERM with a single child", "--single-child", termToRunner, 76, "got a signal"},
		{"TERM to the group", "", termToGroup, 76, "got a signal"},
		{"USR1 to the group", "", func(t *testing.T, _ *fakeagent.Agent, p *program) { send(t, -p.cmd.Process.Pid, syscall.SIGUSR1) }, 76, "got a signal"},
		{"Ctrl-C", "", func(t *testing.T, _ *fakeagent.Agent, p *program) { send(t, -p.cmd.Process.Pid, syscall.SIGINT) }, 130, "got a signal"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			// The leftover is ready some time after the command has gone. The shell catches SIGINT, so an earlier one would count as one for it.
			const script = `(while [ -e /proc/$$ ]; do sleep 0.01; done; sleep 0.7; echo ready; exec sleep 60) &`
			p := startInGroup(t, socket, append(strings.Fields(c.flags), "a", "--", "sh", "-c", script)...)
			c.stop(t, a, p)
			p.rest()
			p.exits(c.status)
			p.says(c.says)
			p.says("the processes that it left running were stopped")
		})
	}
}

// The runner is suspended, so it reports the signal only after the command's end, whichever came first.
func TestGroupSignalNearTheEndOfTheCommand(t *testing.T) {
	t.Parallel()
	const leftover = `(echo ready; while [ -e /proc/$$ ]; do sleep 0.01; done; echo gone; exec sleep 60) & `
	for _, c := range []struct {
		name, script string
		endsFirst    bool
		status       int
	}{
		{"after it", leftover + `until [ -e "$0" ]; do sleep 0.01; done`, true, 76},
		{"before it", `trap 'exit 0' TERM; ` + leftover + `wait`, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			end := filepath.Join(t.TempDir(), "end")
			p := startInGroup(t, socket, "a", "--", "sh", "-c", c.script, end)
			p.signal(syscall.SIGSTOP)
			if c.endsFirst {
				if err := os.WriteFile(end, nil, 0o600); err != nil {
					t.Fatal(err)
				}
				p.line()
			}
			send(t, -p.cmd.Process.Pid, syscall.SIGTERM)
			p.signal(syscall.SIGCONT)
			p.rest()
			p.exits(c.status)
		})
	}
}

func TestUserSignalsSpareLeftovers(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := start(t, socket, "run", "a", "--", "sh", "-c", `(while [ -e /proc/$$ ]; do sleep 0.01; done; echo ready; sleep 0.5 && echo done) &`)
	p.line()
	p.signal(syscall.SIGUSR1)
	p.signal(syscall.SIGUSR2)
	p.printsOnly("done\n")
	p.exits(0)
}
