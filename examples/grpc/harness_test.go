//go:build linux

package main

import (
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	root     = "../.."
	lockName = "report"
	// waitTimeout limits each wait for a condition.
	waitTimeout = time.Minute
)

var bin string

var must = devagent.Must

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "5") // the tests mostly wait, so the default need not depend on the CPUs
	needs.OnlyPackage(m, "protocols")
	os.Exit(devagent.Main(m, root, &bin, "./examples/grpc"))
}

// clients returns the command of each client. The tests know only its flags, output and exit status.
var clients = map[string]func(*testing.T) []string{
	"go":     func(*testing.T) []string { return []string{filepath.Join(bin, "grpc")} },
	"python": pythonCommand,
}

var generateStubs sync.Once

func pythonCommand(t *testing.T) []string {
	python, env := devagent.Python(t, root)
	command := slices.Concat([]string{"env"}, env, []string{"PYTHONPATH=" + bin, python, "lock.py"})
	generateStubs.Do(func() {
		protos, _ := filepath.Glob(root + "/api/raftlock/v1/*.proto")
		args := []string{"-m", "grpc_tools.protoc", "-I", root, "--python_out", bin, "--grpc_python_out", bin}
		devagent.Output(t, exec.Command(python, append(args, protos...)...))
		devagent.Output(t, exec.Command(command[0], append(command[1:], "--help")...)) // fills the cache
	})
	return command
}

// A fixture is one client, with a cluster of its own.
type fixture struct {
	t       *testing.T
	command []string
	cluster *devagent.Cluster
	// agent serves the first holder. It does not vote, so the cluster works without it.
	agent *devagent.Member
	// voter serves the next holder.
	voter *devagent.Member
}

// forEachClient runs a test for all clients at once.
func forEachClient(t *testing.T, voters int, test func(*testing.T, *fixture)) {
	t.Parallel()
	var running sync.WaitGroup
	for name, command := range clients {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				f := &fixture{t: t, command: command(t)}
				f.cluster = devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: voters})
				f.agent, f.voter = f.cluster.AddHost(t, "--role", "forwarder"), f.cluster.Hosts[0]
				f.cluster.AwaitReady(t)
				test(t, f)
			})
		})
	}
	running.Wait()
}

// start runs the client. Unless flags say otherwise, it waits and works for longer than any test.
func (f *fixture) start(socket string, ttl time.Duration, flags ...string) *program {
	f.t.Helper()
	args := slices.Concat(f.command, []string{"--ttl", strconv.Itoa(int(ttl.Seconds()))}, flags)
	for name, value := range map[string]string{"--timeout": "3600", "--work": "3600", "--step": "0.02"} {
		if !slices.Contains(flags, name) {
			args = append(args, name, value)
		}
	}
	cmd := exec.Command(args[0], append(args[1:], lockName)...)
	cmd.Env = append(os.Environ(), "RAFTLOCK_SOCKET="+socket)
	return &program{devagent.Run(f.t, cmd), f.t}
}

// holderAndWaiter starts a holder with this TTL and these flags, and a waiter at another agent.
func (f *fixture) holderAndWaiter(ttl time.Duration, flags ...string) (holder, waiter *program) {
	f.t.Helper()
	holder = f.start(f.agent.Socket, ttl, flags...)
	holder.awaitHeld()
	waiter = f.start(f.voter.Socket, longTTL)
	f.awaitWaiters(1)
	return holder, waiter
}

func (f *fixture) awaitWaiters(want uint64) {
	f.t.Helper()
	devagent.Await(f.t, waitTimeout, fmt.Sprint(want, " waiters"), func() bool {
		info, err := f.voter.Client.Get(f.t.Context(), lockName)
		return err == nil && info.Waiters == want
	})
}

func (f *fixture) admin(args ...string) {
	f.t.Helper()
	devagent.Output(f.t, f.agent.Command("raftlock", append([]string{"admin", "--admin-socket", f.agent.AdminSocket}, args...)...))
}

// listen returns a socket on which the test stands in for an agent.
func (f *fixture) listen() net.Listener {
	f.t.Helper()
	listener, err := net.Listen("unix", filepath.Join(f.cluster.Dir, "test.sock"))
	must(f.t, err)
	f.t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// proxy returns a socket that forwards one connection to the agent. The agent then watches the
// test's process, so the client's exit cannot make up for a missing End.
func (f *fixture) proxy() string {
	f.t.Helper()
	listener := f.listen()
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		agent, err := net.Dial("unix", f.agent.Socket)
		if err != nil {
			return
		}
		defer agent.Close()
		go func() { _, _ = io.Copy(client, agent) }()
		_, _ = io.Copy(agent, client)
	}()
	return listener.Addr().String()
}

// A program is one run of a client.
type program struct {
	*devagent.Process
	t *testing.T
}

// lines returns the rest of each complete line of output that starts with prefix.
func (p *program) lines(prefix string) (found []string) {
	for line := range strings.Lines(p.Log()) {
		if rest, ok := strings.CutPrefix(line, prefix); ok && strings.HasSuffix(rest, "\n") {
			found = append(found, strings.TrimSpace(rest))
		}
	}
	return found
}

func (p *program) numbers(prefix string) (found []uint64) {
	for _, text := range p.lines(prefix) {
		n, err := strconv.ParseUint(text, 10, 64)
		must(p.t, err)
		found = append(found, n)
	}
	return found
}

func (p *program) tail() []string {
	all := p.lines("")
	return all[max(0, len(all)-5):]
}

// awaitHeld returns when the program has got the lock.
func (p *program) awaitHeld() {
	p.t.Helper()
	p.awaitHeldAfter(0)
}

func (p *program) awaitHeldAfter(clock uint64) {
	p.t.Helper()
	devagent.Await(p.t, waitTimeout, "the client holds the lock", func() bool {
		return slices.ContainsFunc(p.numbers("held at"), func(at uint64) bool { return at > clock })
	})
}

// awaitExit expects this exit status, and one line that starts with prefix. It returns the rest of the line.
func (p *program) awaitExit(status int, prefix string) string {
	p.t.Helper()
	if !p.Exits(waitTimeout) {
		p.t.Errorf("the client still runs, want %q: %q", prefix, p.tail())
		return ""
	}
	found := p.lines(prefix)
	if got := p.Cmd.ProcessState.ExitCode(); got != status || len(found) != 1 {
		p.t.Fatalf("exit status %d after %q, want %d after %q", got, p.tail(), status, prefix)
	}
	p.t.Log(prefix, found[0])
	return found[0]
}

// checkHandOff waits until next has the lock, and checks that first has not claimed it since.
func checkHandOff(t *testing.T, first, next *program) {
	t.Helper()
	next.awaitHeld()
	gap := time.Duration(next.numbers("held at")[0]) - time.Duration(slices.Max(first.numbers("held at")))
	if gap <= 0 {
		t.Fatalf("the first holder said \"held\" %v after the next one had the lock", -gap)
	}
	t.Logf("%v between the holders", gap)
	a, b := first.numbers("acquired with token"), next.numbers("acquired with token")
	if len(a) != 1 || len(b) != 1 || a[0] >= b[0] {
		t.Errorf("tokens %v and then %v, want one each, and rising", a, b)
	}
}
