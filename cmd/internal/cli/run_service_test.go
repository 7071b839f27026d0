package cli

import (
	"fmt"
	"strconv"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// runInShell runs a script that ends in "exec raftlock run".
func runInShell(t *testing.T, socket, script string, args ...string) *program {
	t.Helper()
	p := prepare(t, []string{inPath(t), "RAFTLOCK_SOCKET=" + socket})
	p.cmd.Path, p.cmd.Args, p.cmd.Dir = "/bin/sh", append([]string{"sh", "-c", script}, args...), t.TempDir()
	p.begin()
	return p
}

// su starts its command in a new login session. What that leaves behind is not a daemon.
func TestLeftoversInAnotherSession(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for name, output := range map[string]string{"a pipe": "", "a file": ">log 2>&1", "the null device": ">/dev/null 2>&1", "only stderr": ">&-"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := runInShell(t, socket, `raftlock run --stop-timeout 15s a -- setsid -w sh -c '(sleep 0.5; touch copy) &' `+output+`; ls copy`)
			p.exits(0)
			if said := p.stderr.String(); said != "" {
				t.Errorf("stderr: %s", said)
			}
		})
	}
}

func TestLeftoverThatKeepsTheOutputIsNamed(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := start(t, socket, "run", "--stop-timeout", "50ms", "a", "--", "setsid", "-w", "sh", "-c", `sleep 60 & echo $!; exit 5`)
	leftover := p.pid()
	p.exits(5)
	p.says(fmt.Sprintf("run on without the lock (%d)", leftover))
	awaitState(t, strconv.Itoa(leftover), "S")
	send(t, leftover, syscall.SIGKILL)
}

// A daemon is neither waited for nor named, even if it opens the file to which the job writes.
func TestDaemonIsLeftAlone(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"/dev/null", "log"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := runInShell(t, socket, `raftlock run --ttl 2m --stop-timeout 1m a -- setsid -w sh -c 'sleep 60 >>$0 2>&1 & echo $! >pid' $0 >>$0 && cat pid`, file)
			daemon := p.pid()
			p.exits(0)
			if said := p.stderr.String(); said != "" || !isRunning(daemon) {
				t.Fatalf("it runs: %v; stderr: %s", isRunning(daemon), said)
			}
			send(t, daemon, syscall.SIGKILL)
		})
	}
}

func TestSingleChild(t *testing.T) {
	t.Parallel()
	// The worker ends at SIGALRM. It would report a lower signal first.
	const worker = `trap 'echo worker' HUP TERM USR1; trap exit ALRM; echo $$; while :; do sleep 0.005 & wait; done`
	const master = `trap 'echo master' HUP TERM USR1; trap 'kill -ALRM $worker; wait $worker; exit 0' USR2; sh -c "$0" & worker=$!; while :; do sleep 0.005 & wait $!; done`
	t.Run("signals", func(t *testing.T) {
		t.Parallel()
		_, socket := startAgent(t)
		p := start(t, socket, "run", "--single-child", "a", "--", "sh", "-c", master, worker)
		p.pid()
		for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGTERM} {
			p.signal(s)
			if got := p.line(); got != "master" {
				t.Fatalf("%v reached the %s", s, got)
			}
		}
		p.signal(syscall.SIGUSR2)
		p.printsOnly("")
		p.exits(0)
	})
	t.Run("a lost lock", func(t *testing.T) {
		t.Parallel()
		a, socket := startAgent(t)
		p := start(t, socket, "run", "--single-child", "a", "--", "sh", "-c", `sh -c 'echo $$; exec sleep 60'; true`)
		worker := p.pid()
		a.Revoke("a")
		p.exits(76)
		if isRunning(worker) {
			t.Error("the worker runs on")
		}
	})
}

// As a container's first process, raftlock run adopts what exec probes leave behind.
func TestRunReapsOrphans(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "unshare", "nsenter")
	if !needs.Root(t, "raftlock run is not tried as PID 1") {
		return
	}
	for _, event := range []string{"wait a", "join"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			if event == "wait a" {
				a.OtherTakes("a")
			}
			p := unshared(t, []string{inPath(t)}, "--pid", "--kill-child", "--mount-proc", "raftlock", "--socket", socket, "run", "a", "--", "sleep", "60")
			await(t, a, event)
			first := childrenOf(p.cmd.Process.Pid)[0]
			// kill -0 succeeds for a zombie.
			probe := runInShell(t, socket, `exec nsenter --pid --target "$0" sh -c '
				for pid in $(for i in 1 2 3 4 5; do sh -c "sleep 0.05 & echo \$!"; done); do while kill -0 $pid; do sleep 0.01; done; done'`, strconv.Itoa(first))
			probe.exits(0)
			send(t, first, syscall.SIGTERM)
			p.exits(143)
		})
	}
}

// systemd names the process that it has started. The command must find its own PID there.
func TestRunPassesOnSystemdsSockets(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	const show = `echo "$LISTEN_PID $WATCHDOG_PID $LISTEN_FDS $LISTEN_PIDFDID" | sed "s/\b$$\b/own/g"; cat <&3`
	for _, c := range []struct{ name, variables, command, want string }{
		{"both", "LISTEN_PID=$$ WATCHDOG_PID=$$ LISTEN_PIDFDID=7", `sh -c "$0" --help`, "own own 1 "},
		{"another process's", "LISTEN_PID=1 WATCHDOG_PID=$$", `sh -c "$0"`, "1 own 1 "},
		{"a script without #!", "LISTEN_PID=$$", "./bare", "own  1 "},
		{"nested", "LISTEN_PID=$$", `raftlock run b -- sh -c "$0"`, "own  1 "},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			p := runInShell(t, socket, `printf %s "$0" >bare; chmod +x bare; echo socket >three; LISTEN_FDS=1 `+c.variables+` exec raftlock run a -- `+c.command+` 3<three`, show)
			p.printsOnly(c.want + "\nsocket\n")
			p.exits(0)
		})
	}
	t.Run("a missing interpreter", func(t *testing.T) {
		t.Parallel()
		_, socket := startAgent(t)
		p := runInShell(t, socket, `echo '#!/nowhere' >broken; chmod +x broken; LISTEN_PID=$$ exec raftlock run a -- ./broken`)
		p.exits(127)
		p.says("./broken")
	})
	t.Run("it dies with the warden", func(t *testing.T) {
		t.Parallel()
		_, socket := startAgent(t)
		p := runInShell(t, socket, `LISTEN_PID=$$ exec raftlock run a -- sh -c 'echo began; exec sleep 60'`)
		p.line()
		warden := wardenOf(t, p)
		halt(t, warden)
		halt(t, p.cmd.Process.Pid)
		p.signal(syscall.SIGKILL)
		send(t, warden, syscall.SIGKILL)
		p.rest()
	})
}
