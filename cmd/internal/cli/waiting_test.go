package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestRunWithoutAnAnswer(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for _, c := range []struct {
		name   string
		reason raftlockv1.Reason
		args   []string
		says   string
	}{
		{"try, no quorum", raftlockv1.Reason_REASON_NO_QUORUM, []string{"--try"}, "no answer for 5s: no quorum is reachable from this host; "},
		{"wait", raftlockv1.Reason_REASON_NO_LEADER, []string{"--wait", "1s"}, "still waiting after 1s: no leader is reachable from this host; "},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			a.LoseReach(c.reason)
			p := start(t, socket, append(append([]string{"run"}, c.args...), "a", "--", "echo", "started")...)
			p.printsOnly("")
			p.exits(75)
			p.says(c.says)
			if strings.Contains(p.stderr.String(), "context") {
				t.Errorf("stderr %q is no text for people", p.stderr.String())
			}
		})
	}
}

// Logs also get a message about the reason if the wait lasts.
func TestRunTellsAnObstacleThatLasts(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for _, c := range []struct {
		name  string
		spoil func(*fakeagent.Agent)
		says  string
	}{
		{"no quorum", func(a *fakeagent.Agent) { a.LoseReach(raftlockv1.Reason_REASON_NO_QUORUM) }, "no quorum is reachable from this host"},
		{"no leader", func(a *fakeagent.Agent) { a.LoseReach(raftlockv1.Reason_REASON_NO_LEADER) }, "no leader is reachable from this host"},
		{"no agent", (*fakeagent.Agent).Close, "no agent answers"},
		{"an agent that restarts", func(a *fakeagent.Agent) {
			a.SetStatus(&raftlockv1.StatusResponse{Findings: finding.List{finding.NoClusterReturning.New(nil)}})
		}, "returning to its cluster; see raftlock status"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			a.OtherTakes("a")
			p := start(t, socket, "run", "a", "--", "true")
			await(t, a, "wait a")
			c.spoil(a)
			p.stderr.await(patience)
			p.signal(syscall.SIGTERM)
			p.exits(143)
			p.says(`still waiting for "a": ` + c.says)
			if n := strings.Count(p.stderr.String(), "\n"); n != 1 {
				t.Errorf("%d lines: %q", n, p.stderr.String())
			}
		})
	}
}

// If this user may not open the socket, the error comes at once.
func TestRunIsKeptOut(t *testing.T) {
	t.Parallel()
	socket := keptOut(t)
	p := ordinary(t, "--socket", socket, "run", "a", "--", "echo", "started")
	p.exits(77)
	p.says("lacks the socket's group")
	if n := strings.Count(p.stderr.String(), socket); n != 1 {
		t.Errorf("the socket is named %d times: %q", n, p.stderr.String())
	}
}

// If the agent's text says what to do, raftlock run adds no advice of its own.
func TestRunGivesAdviceOnce(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"the policy does not allow it; ask for a rule": "the policy does not allow it; ask for a rule\n",
		"the policy does not allow it":                 "the policy does not allow it\n",
	} {
		a, socket := startAgent(t)
		a.RefuseAcquires(raftlockv1.Reason_REASON_DENIED, text)
		p := start(t, socket, "run", "a", "--", "true")
		p.exits(77)
		if got := p.stderr.String(); !strings.HasSuffix(got, want) {
			t.Errorf("%q, want an end with %q", got, want)
		}
	}
}

// keptOut returns the socket of an agent that only root can open.
func keptOut(t *testing.T) string {
	t.Helper()
	_, socket := startAgent(t)
	if err := errors.Join(os.Chmod(filepath.Dir(socket), 0o711), os.Chmod(socket, 0)); err != nil {
		t.Fatal(err)
	}
	return socket
}

// ordinary starts the program as a user who cannot open that socket.
func ordinary(t *testing.T, args ...string) *program {
	t.Helper()
	p := prepare(t, nil, args...)
	if os.Geteuid() == 0 {
		p.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	p.begin()
	return p
}

// The program can refuse a wrong name without an agent.
func TestRunRefusesBadNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "a\nb", "\xff", strings.Repeat("a", 513)} {
		p := start(t, t.TempDir()+"/nobody.sock", "run", name, "--", "true")
		p.exits(64)
		p.says("the lock name")
	}
}

// If --wait is 0, the program tries once: if the lock is free, it gets it.
func TestRunWaitsForNothing(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	start(t, socket, "run", "--wait", "0", "a", "--", "true").exits(0)
	start(t, socket, "run", "--try", "--timeout", "0", "a", "--", "true").exits(0)
	a.OtherTakes("a")
	p := start(t, socket, "run", "--wait", "0", "a", "--", "true")
	p.exits(75)
	p.says(`lock is held by "stranger"`)
}

// A wait whose session has ended queues again, within its limit. A refusal still ends it.
func TestRunQueuesAgain(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	waiter := func(t *testing.T, flags ...string) (*fakeagent.Agent, *program) {
		t.Helper()
		t.Parallel()
		a, socket := startAgent(t)
		a.OtherTakes("a")
		p := start(t, socket, append(append([]string{"run"}, flags...), "a", "--", "echo", "started")...)
		await(t, a, "wait a")
		return a, p
	}
	t.Run("granted", func(t *testing.T) {
		a, p := waiter(t)
		a.EndSessions()
		awaitTimes(t, a, "wait a", 2)
		a.OtherLeaves("a")
		p.printsOnly("started\n")
		p.exits(0)
		p.says("queuing again")
	})
	t.Run("the limit counts from the start", func(t *testing.T) {
		a, p := waiter(t, "--wait", "6s", "-E", "9")
		var ending sync.WaitGroup
		defer ending.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ending.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
				a.EndSessions()
			}
		})
		p.exits(9)
		p.says("still held after 6s")
	})
	t.Run("lost between the grant and the start", func(t *testing.T) {
		t.Parallel()
		a, socket := startAgent(t)
		a.IgnoreJoins(func(int) bool { return true })
		p := start(t, socket, "run", "a", "--", "echo", "started")
		await(t, a, "join")
		await(t, a, "grant a 1")
		a.IgnoreJoins(func(int) bool { return false })
		a.EndSessions()
		p.printsOnly("started\n")
		p.exits(0)
	})
	t.Run("the cluster has forgotten the wait", func(t *testing.T) {
		a, p := waiter(t)
		a.RefuseAcquires(raftlockv1.Reason_REASON_NOT_WAITING, "")
		a.EndSessions()
		await(t, a, "refuse")
		a.RefuseAcquires(raftlockv1.Reason_REASON_UNSPECIFIED, "")
		a.OtherLeaves("a")
		p.exits(0)
	})
	t.Run("refused", func(t *testing.T) {
		a, p := waiter(t)
		a.RefuseAcquires(raftlockv1.Reason_REASON_DENIED, "the policy does not allow it")
		a.EndSessions()
		p.exits(77)
	})
}

// A wait limits the time in the queue, and not the time that the agent needs to answer.
func TestRunWithATinyWait(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	for _, wait := range []string{"1ns", "1ms"} {
		start(t, socket, "run", "--wait", wait, "a", "--", "true").exits(0)
	}
	a.OtherTakes("a")
	p := start(t, socket, "run", "--wait", "1ms", "-E", "9", "a", "--", "true")
	p.exits(9)
	p.says("still held after 1ms")
}

// With --try, the program does not wait for an agent either, unless --timeout is given.
func TestTryWithoutAnAgent(t *testing.T) {
	t.Parallel()
	socket := t.TempDir() + "/nobody"
	for _, c := range []struct {
		flags    []string
		from, to time.Duration
	}{
		{nil, 0, 5 * time.Second},
		{[]string{"--timeout", "1.5"}, 1500 * time.Millisecond, 8 * time.Second},
	} {
		began := time.Now()
		p := start(t, socket, append(append([]string{"run", "--try"}, c.flags...), "a", "--", "true")...)
		p.exits(69)
		p.says("no such file or directory")
		if took := time.Since(began); took < c.from || took > c.to {
			t.Errorf("%q: it took %v", c.flags, took)
		}
	}
}

// systemd keeps the socket open while the agent fails at each start.
func TestRunGivesUpOnASocketThatNobodyServes(t *testing.T) {
	t.Parallel()
	socket := t.TempDir() + "/s"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, flag := range []string{"--quiet", "--try", "--wait=1h", "--wait=1ms"} {
		p := start(t, socket, "run", "--timeout", "200ms", flag, "a", "--", "true")
		p.exits(69)
		p.says("no agent answers on " + socket)
	}
}

// serveNothing returns the socket of a gRPC server without RaftLock's services.
func serveNothing(t *testing.T, opts ...grpc.ServerOption) string {
	t.Helper()
	socket := t.TempDir() + "/s"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(opts...)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return socket
}

func TestTheWrongSocketIsNamed(t *testing.T) {
	t.Parallel()
	socket := serveNothing(t)
	for command, code := range map[string]int{
		"status": 2, "get a": 69, "ls": 69, "acquire a --owner o --wait 1m": 69, "release a --token 1": 69,
		"acquire a --owner o --shared": 75, "watch": 75, "history": 75, "run --try --timeout 2s a -- true": 75,
	} {
		p := start(t, socket, strings.Fields(command)...)
		p.exits(code)
		p.says(socket + ": this is the admin socket")
	}
	p := start(t, socket, "admin", "voters", "3", "--admin-socket", socket)
	p.exits(75)
	p.says(socket + " is not the admin socket")
}

func TestRunShowsAnUnknownError(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	socket := serveNothing(t, grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return errors.New("out of order") }))
	p := start(t, socket, "run", "a", "--", "true")
	p.stderr.await(patience)
	p.signal(syscall.SIGTERM)
	p.exits(143)
	p.says("out of order")
}

func TestAdminCommandsAreKeptOut(t *testing.T) {
	t.Parallel()
	socket := keptOut(t)
	for _, command := range []string{"admin drain --cancel", "admin drain", "admin voters 3", "admin transfer-leader", "admin force-release a", "admin recover"} {
		p := ordinary(t, append(strings.Fields(command), "--admin-socket", socket, "--socket", socket)...)
		p.exits(77)
		p.says("permission denied; run it as root (sudo)")
	}
}
