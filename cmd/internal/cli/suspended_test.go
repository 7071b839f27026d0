package cli

import (
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// grantWhileSuspended starts a command that waits for the lock "a", suspends it, and gives it the lock.
func grantWhileSuspended(t *testing.T, args ...string) (*fakeagent.Agent, *program) {
	t.Helper()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, args...)
	await(t, a, "wait a")
	if args[0] == "run" {
		await(t, a, "join")
		time.Sleep(200 * time.Millisecond) // the mistake needs a warden that knows of the join
	}
	halt(t, p.cmd.Process.Pid)
	a.OtherLeaves("a")
	await(t, a, "grant a 2")
	time.Sleep(100 * time.Millisecond) // time to make the mistake
	return a, p
}

func TestSignalEndsASuspendedWait(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for _, args := range [][]string{
		{"run", "a", "--", "echo", "started"},
		{"acquire", "a", "--wait", "1m", "--owner", "me"},
		{"hold", "a", "--wait", "1m", "--pid", strconv.Itoa(os.Getpid())},
	} {
		signals := []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}
		if args[0] == "run" {
			signals = append(signals, syscall.SIGQUIT)
		}
		for _, s := range signals {
			t.Run(args[0]+"/"+s.String(), func(t *testing.T) {
				t.Parallel()
				_, p := grantWhileSuspended(t, args...)
				p.signal(s)
				p.signal(syscall.SIGCONT)
				p.printsOnly("")
				p.exits(128 + int(s))
			})
		}
	}
}

func TestSuspendedRunStartsWhenItIsContinued(t *testing.T) {
	t.Parallel()
	_, p := grantWhileSuspended(t, "run", "a", "--", "sh", "-c", "sleep 0.2; echo $RAFTLOCK_TOKEN")
	p.signal(syscall.SIGWINCH)
	p.signal(syscall.SIGCONT)
	p.printsOnly("2\n")
	p.exits(0)
}

func TestSuspendedRunBlocksTheQueueForOneTTL(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for _, c := range []struct {
		signal syscall.Signal
		out    string
		status int
	}{{syscall.SIGWINCH, "3\n", 0}, {syscall.SIGTERM, "", 143}} {
		t.Run(c.signal.String(), func(t *testing.T) {
			t.Parallel()
			a, p := grantWhileSuspended(t, "run", "--ttl", "4s", "a", "--", "sh", "-c", "echo $RAFTLOCK_TOKEN")
			await(t, a, "release a 2")
			time.Sleep(300 * time.Millisecond) // time to make the mistake
			if slices.Contains(a.Events(), "grant a 3") {
				t.Errorf("it took the lock again while suspended: %q", a.Events())
			}
			p.signal(c.signal)
			p.signal(syscall.SIGCONT)
			p.printsOnly(c.out)
			p.exits(c.status)
		})
	}
}

func TestSuspendedWaitDoesNotCountForTheMaximumTime(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	const atMost = 2 * time.Second
	_, p := grantWhileSuspended(t, "run", "--hold-at-most", atMost.String(), "a", "--", "sleep", "60")
	time.Sleep(atMost)
	continued := time.Now()
	p.signal(syscall.SIGCONT)
	p.exits(76)
	if ran := time.Since(continued); ran < atMost {
		t.Errorf("the command was stopped after %v, want %v", ran, atMost)
	}
}
