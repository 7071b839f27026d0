package cli

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/demo"
	"github.com/raftlock/raftlock/cmd/internal/demo/show"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const fakeSidecarName = "raftlock-sidecar"

// fakeSidecar runs this binary in place of the agent. It serves a socket and reports that
// n1 leads. It accepts the flags that a demo gives to the real agent.
func fakeSidecar() int {
	if slices.Equal(os.Args[1:], []string{"key", "new"}) {
		fmt.Println("a key")
		return 0
	}
	f := flag.NewFlagSet(fakeSidecarName, flag.ContinueOnError)
	name, socket, role := f.String("name", "", ""), f.String("socket", "", ""), f.String("role", "", "")
	for _, other := range []string{"data-dir", "admin-socket", "key-file", "bind", "advertise", "gossip-port", "peer-port", "join", "expect", "http", "log-format", "log-level"} {
		f.String(other, "", "")
	}
	f.Bool("join-only", true, "")
	f.Bool("demo", false, "")
	fails, deaf := f.Bool("fake-fails", false, ""), f.Bool("fake-deaf", false, "")
	if err := f.Parse(os.Args[1:]); err != nil {
		return 2
	}
	if *fails {
		fmt.Fprintln(os.Stderr, "this agent cannot start")
		return 3
	}
	if leaked := slices.ContainsFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "RAFTLOCK_") }); leaked {
		fmt.Fprintln(os.Stderr, "the environment has RAFTLOCK_*")
		return 4
	}
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	_ = os.Remove(*socket)
	a, err := fakeagent.Listen(*socket)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 5
	}
	node := &raftlockv1.Node{Name: *name, Role: raftlockv1.Node_ROLE_VOTER, Alive: true}
	if *role == "forwarder" {
		node.Role = raftlockv1.Node_ROLE_FORWARDER
	}
	a.SetStatus(&raftlockv1.StatusResponse{Agent: *name, ClusterId: "c", Reach: raftlockv1.Reason_REASON_OK,
		LeaderName: "n1", Term: 7, HasQuorum: true, QuorumSize: 2, Nodes: []*raftlockv1.Node{node}})
	for {
		<-term
		if !*deaf {
			a.Close()
			return 0
		}
	}
}

// sidecar returns a path under which this binary has the agent's name.
func sidecar(t *testing.T) string {
	t.Helper()
	self := testProgram(t)
	path := filepath.Join(t.TempDir(), fakeSidecarName)
	if err := os.Symlink(self, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// startDemo starts three voters and a forwarder, and waits until all of them are ready.
func startDemo(t *testing.T, dir string, extra ...string) (*program, demo.Cluster) {
	t.Helper()
	args := []string{"demo", "--voters", "3", "--forwarders", "1", "--dir", dir, "--sidecar", sidecar(t)}
	p := start(t, "/nowhere", append(args, extra...)...)
	p.until("ready: all agents serve, n1 leads")
	p.until("In other terminals")
	c := cluster(t, dir)
	// The next commands to type must show that no lock is lost when the leader dies.
	for _, next := range []struct {
		words string
		at    demo.Agent
	}{{"run hello -- sleep 60", c.Agents[3]}, {"run hello -- echo", c.Agents[2]}} {
		if line := p.until(next.words); !strings.Contains(line, " --socket "+next.at.Socket+" ") {
			t.Errorf("not at %s: %q", next.at.Name, line)
		}
	}
	p.until("kill -9 $(cat " + filepath.Join(dir, "leader.pid") + ")")
	p.until("kill -9 $(cat " + filepath.Join(dir, "f1.pid") + ")")
	hasPID(t, dir, "leader", c.Agents[0].PID)
	hasPID(t, dir, "f1", c.Agents[3].PID)
	p.until("Ctrl-C ends")
	return p, c
}

// hasPID checks a pid file. With pid 0, there must be none.
func hasPID(t *testing.T, dir, name string, pid int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name+".pid"))
	if pid == 0 && !os.IsNotExist(err) || pid != 0 && string(text) != fmt.Sprintln(pid) {
		t.Errorf("%s.pid has %q (%v), want %d", name, text, err, pid)
	}
}

func cluster(t *testing.T, dir string) (c demo.Cluster) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// until reads lines until one contains the words, and returns that line.
func (p *program) until(words string) string {
	p.t.Helper()
	for {
		if line := p.line(); strings.Contains(line, words) {
			return line
		}
	}
}

// watch returns a function that waits for the end of the process.
func watch(t *testing.T, pid int) (gone func()) {
	t.Helper()
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatalf("process %d: %v", pid, err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	return func() {
		t.Helper()
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for {
			n, err := unix.Poll(fds, int(patience.Milliseconds()))
			if err == unix.EINTR {
				continue
			}
			if n != 1 {
				t.Errorf("process %d lives on: %v", pid, err)
			}
			return
		}
	}
}

func TestDemo(t *testing.T) {
	needs.Only(t, "agents")
	t.Parallel()
	dir := fakeagent.SocketDir(t)
	p, c := startDemo(t, dir)
	var names []string
	var gone []func()
	for _, a := range c.Agents {
		names = append(names, a.Name)
		gone = append(gone, watch(t, a.PID))
		host, _, _ := strings.Cut(a.HTTP, ":")
		if a.HTTP != host+":7951" || a.Gossip != host+":7946" || a.Peer != host+":7950" ||
			a.Socket != filepath.Join(dir, a.Name+".sock") || a.Admin != filepath.Join(dir, a.Name+".admin.sock") {
			t.Errorf("%+v", a)
		}
	}
	if want := []string{"n1", "n2", "n3", "f1"}; !slices.Equal(names, want) {
		t.Fatalf("agents %q, want %q", names, want)
	}
	if joins := strings.Count(strings.Join(c.Agents[0].Command, " "), "--join 127."); joins != 3 {
		t.Errorf("%d joins in %q", joins, c.Agents[0].Command)
	}
	if err := syscall.Kill(c.Agents[1].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if line := p.until("n2 (pid"); !strings.Contains(line, "signal: killed") {
		t.Errorf("%q", line)
	}
	p.signal(syscall.SIGINT)
	p.until("stopping f1")
	p.until("stopping n1 n3")
	p.until("kept in " + dir)
	p.exits(0)
	for _, wait := range gone {
		wait()
	}
}

func TestDemoAgain(t *testing.T) {
	t.Parallel()
	dir := fakeagent.SocketDir(t)
	var addresses [2][]string
	for round := range addresses {
		p, c := startDemo(t, dir)
		for _, a := range c.Agents {
			addresses[round] = append(addresses[round], a.Gossip)
		}
		if round == 0 {
			second := start(t, "/nowhere", "demo", "--dir", dir, "--sidecar", sidecar(t))
			second.exits(1)
			second.says("another demo runs in " + dir)
		}
		p.signal(syscall.SIGTERM)
		p.exits(0)
	}
	if !slices.Equal(addresses[0], addresses[1]) {
		t.Errorf("addresses %q, then %q", addresses[0], addresses[1])
	}
	other := start(t, "/nowhere", "demo", "--voters", "5", "--dir", dir, "--sidecar", sidecar(t))
	other.exits(1)
	other.says("3 voters and 1 forwarders")
}

func TestDemosDeathIsItsAgents(t *testing.T) {
	t.Parallel()
	p, c := startDemo(t, fakeagent.SocketDir(t))
	var gone []func()
	for _, a := range c.Agents {
		gone = append(gone, watch(t, a.PID))
	}
	p.signal(syscall.SIGKILL)
	for _, wait := range gone {
		wait()
	}
}

func TestDemoIsInAHurry(t *testing.T) {
	t.Parallel()
	p, _ := startDemo(t, fakeagent.SocketDir(t), "--", "--fake-deaf")
	p.signal(syscall.SIGINT)
	p.until("stopping f1")
	p.signal(syscall.SIGINT)
	p.until("killed f1")
	p.until("killed n1 n2 n3")
	p.exits(0)
}

func TestDemoOfAgentsThatCannotStart(t *testing.T) {
	t.Parallel()
	dir := fakeagent.SocketDir(t)
	p := start(t, "/nowhere", "demo", "--voters", "1", "--forwarders", "0", "--dir", dir, "--sidecar", sidecar(t), "--", "--fake-fails")
	p.until("n1: this agent cannot start")
	p.exits(1)
	p.says("all agents have exited")
	if c := cluster(t, dir); len(c.Agents) != 1 {
		t.Errorf("%+v", c)
	}
}

// On the page, a visitor kills an agent, pauses it, and brings it back.
func TestDemoPage(t *testing.T) {
	t.Parallel()
	dir := fakeagent.SocketDir(t)
	p := start(t, "/nowhere", "demo", "--voters", "3", "--forwarders", "0", "--dir", dir, "--sidecar", sidecar(t))
	link := strings.TrimSpace(p.until("http://127.0.0.1:"))
	answer, err := http.Get(link + "state")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	states := bufio.NewScanner(answer.Body)
	states.Buffer(nil, 1<<20)
	until := func(what string, seen func(*show.State) bool) {
		t.Helper()
		for states.Scan() {
			var s show.State
			if text, ok := strings.CutPrefix(states.Text(), "data: "); ok && json.Unmarshal([]byte(text), &s) == nil && seen(&s) {
				return
			}
		}
		t.Fatalf("%s: the stream has ended: %v", what, states.Err())
	}
	do := func(action, name string) {
		t.Helper()
		r, err := http.Post(link+"do", "application/json", strings.NewReader(fmt.Sprintf(`{"do":%q,"name":%q}`, action, name)))
		if err != nil {
			t.Fatal(err)
		}
		if r.Body.Close(); r.StatusCode != http.StatusNoContent {
			t.Errorf("%s %s: %s", action, name, r.Status)
		}
	}
	until("a worker holds the lock", func(s *show.State) bool { return s.Worker("Ann").Doing == show.Holds && s.Worker("Ann").Token > 0 })
	first := cluster(t, dir).Agents[1].PID
	for _, c := range []struct {
		action string
		want   show.Condition
	}{{"cut", show.CutOff}, {"pause", show.Paused}, {"kill", show.Dead}, {"restore", show.Up}} {
		do(c.action, "n2")
		until(c.action, func(s *show.State) bool { return s.Agent("n2").Condition == c.want })
	}
	if again := cluster(t, dir).Agents[1].PID; again == first {
		t.Errorf("cluster.json has still the process %d", first)
	}
	// An agent is killed, and started in a terminal. The page, its buttons and the files follow it.
	n3 := cluster(t, dir).Agents[2]
	is := func(want show.Condition) {
		t.Helper()
		until("n3 is "+string(want), func(s *show.State) bool { return s.Agent("n3").Condition == want })
	}
	do("kill", "n3")
	is(show.Dead)
	p.until("n3 (pid")
	byHand := exec.CommandContext(t.Context(), n3.Command[0], n3.Command[1:]...)
	byHand.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "RAFTLOCK_") })
	if err := byHand.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = byHand.Wait() })
	gone := watch(t, byHand.Process.Pid)
	is(show.Up)
	hasPID(t, dir, "n3", byHand.Process.Pid)
	if told := cluster(t, dir).Agents[2].PID; told != byHand.Process.Pid {
		t.Errorf("cluster.json has the process %d, not %d", told, byHand.Process.Pid)
	}
	do("kill", "n3")
	is(show.Dead)
	do("restore", "n3")
	gone()
	is(show.Up)
	do("pause", "Ann")
	until("Ann is paused", func(s *show.State) bool { return s.Worker("Ann").Condition == show.Paused })
	// If a visitor has killed all agents, the demo goes on: they can be brought back.
	for _, name := range []string{"n1", "n2", "n3"} {
		do("kill", name)
	}
	until("all are dead", func(s *show.State) bool { return s.Leader == "" && s.Agent("n3").Condition == show.Dead })
	do("restore", "n1")
	until("one is back", func(s *show.State) bool { return s.Agent("n1").Condition == show.Up })
	// The commands that were printed at the start kill the new process, and none after the end.
	hasPID(t, dir, "leader", cluster(t, dir).Agents[0].PID)
	p.signal(syscall.SIGINT)
	p.exits(0)
	hasPID(t, dir, "leader", 0)
	hasPID(t, dir, "n1", 0)
}

func TestDemoRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		args []string
		want int
		says string
	}{
		{"an even number of voters", []string{"--voters", "4"}, 64, "1, 3 or 5"},
		{"too many", []string{"--forwarders", "1000"}, 64, "between 0 and 95"},
		{"arguments", []string{"five"}, 64, "only flags"},
		{"a page for the network", []string{"--page", "0.0.0.0:8080"}, 64, "loopback"},
		{"a path too long", []string{"--dir", "/tmp/" + strings.Repeat("long", 30), "--sidecar", "/bin/true"}, 1, "shorter by"},
		{"no such agent", []string{"--sidecar", "/nowhere/sidecar"}, 64, "--sidecar"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := start(t, "/nowhere", append([]string{"demo"}, c.args...)...)
			p.exits(c.want)
			p.says(c.says)
		})
	}
}

func TestDemoRemovesItsTemporaryPlace(t *testing.T) {
	t.Parallel()
	tmp := fakeagent.SocketDir(t)
	p := startWith(t, []string{"TMPDIR=" + tmp, "RAFTLOCK_NAME=not for agents"}, "demo", "--voters", "1", "--forwarders", "0", "--sidecar", sidecar(t))
	p.until("Ctrl-C ends")
	if left, err := os.ReadDir(tmp); err != nil || len(left) != 1 {
		t.Errorf("%v, %v", left, err)
	}
	p.signal(syscall.SIGINT)
	p.exits(0)
	if left, err := os.ReadDir(tmp); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// Files that a person may still need must not be removed: the logs that say why all
// agents have exited, and the data of an agent that was started again by hand.
func TestDemoKeepsWhatIsNeeded(t *testing.T) {
	t.Parallel()
	for _, again := range []bool{false, true} {
		tmp := fakeagent.SocketDir(t)
		p := startWith(t, []string{"TMPDIR=" + tmp}, "demo", "--voters", "1", "--forwarders", "0", "--sidecar", sidecar(t))
		p.until("Ctrl-C ends")
		left, err := os.ReadDir(tmp)
		if err != nil || len(left) != 1 {
			t.Fatalf("%v, %v", left, err)
		}
		dir := filepath.Join(tmp, left[0].Name())
		one := cluster(t, dir).Agents[0]
		if again {
			p.signal(syscall.SIGSTOP) // so that it sees both events at the same time
		}
		if err := syscall.Kill(one.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if again {
			_ = os.Remove(one.Socket)
			a, err := fakeagent.Listen(one.Socket)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(a.Close)
			p.signal(syscall.SIGCONT)
			p.until("n1 is still running, because this demo did not start it: " + dir + " is kept")
		}
		p.exits(1)
		p.says(filepath.Join(dir, "*.log"))
		if _, err := os.Stat(filepath.Join(dir, "n1.log")); err != nil {
			t.Error(err)
		}
	}
}

// As in "raftlock demo | head -1".
func TestDemoWithoutAReaderCleansUp(t *testing.T) {
	t.Parallel()
	temporary := fakeagent.SocketDir(t)
	p := prepare(t, []string{"TMPDIR=" + temporary}, "demo", "--voters", "1", "--forwarders", "0", "--page", "off", "--sidecar", sidecar(t))
	_ = p.out.Close()
	p.begin()
	p.exits(128 + int(syscall.SIGPIPE))
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
