package cli

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

// tool is the process that does a job's work. It reports each signal, and the first one begins its clean-up.
func tool() int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	fmt.Fprintln(os.Stderr, "tool is ready")
	var cleanUp <-chan time.Time
	for {
		select {
		case s := <-signals:
			fmt.Fprintln(os.Stderr, "tool got", unix.SignalName(s.(syscall.Signal)))
			if cleanUp == nil {
				cleanUp = time.After(2 * time.Second)
			}
		case <-cleanUp:
			fmt.Println("saved")
			return 0
		}
	}
}

// wrapper passes a signal on as SIGTERM. It pauses, because the kernel merges signals that arrive together.
const wrapper = `trap : TERM INT; "$TOOL" & wait; sleep 0.5; kill $!; sleep 0.5; `

// shapes are the commands that start the tool, and shapeFiles the files that they read.
var (
	shapes = map[string][]string{
		"direct":        {"sh", "-c", `exec "$TOOL"`},
		"shell":         {"sh", "-c", `"$TOOL"; true`},
		"wrapper waits": {"sh", "-c", wrapper + "wait"},
		"wrapper exits": {"sh", "-c", wrapper + "exit"},
		"make":          {"make", "--silent"},
		"npm":           {"npm", "--silent", "--offline", "--no-update-notifier", "--cache=.", "start"},
		"filter":        {"bash", "-c", `exec "$TOOL" > >(read -r line; sleep 1; echo "$line")`},
	}
	shapeFiles = map[string]string{
		"Makefile":     "all:\n\texec \"$$TOOL\"\n",
		"package.json": `{"scripts": {"start": "\"$TOOL\"; true"}}`,
	}
)

// stopKinds are the ways in which a run is stopped.
var stopKinds = map[string]struct {
	flags   []string
	waiting bool // the run is stopped before it has the lock
	stop    stopper
}{
	"TERM":          {stop: termToRunner},
	"TERM to group": {stop: termToGroup},
	"Ctrl-C":        {stop: func(t *testing.T, _ *fakeagent.Agent, p *program) { send(t, -p.cmd.Process.Pid, syscall.SIGINT) }},
	"KILL":          {stop: func(_ *testing.T, _ *fakeagent.Agent, p *program) { p.signal(syscall.SIGKILL) }},
	"revoked":       {stop: forceRelease},
	"not renewed":   {stop: func(_ *testing.T, a *fakeagent.Agent, _ *program) { a.Silence() }},
	"hold-at-most":  {flags: []string{"--hold-at-most", "10s"}, stop: func(*testing.T, *fakeagent.Agent, *program) {}},
	"TERM to a suspended waiter": {waiting: true, stop: func(t *testing.T, a *fakeagent.Agent, p *program) {
		time.Sleep(time.Second) // time to join the session, in the releases that do so while they wait
		halt(t, p.cmd.Process.Pid)
		p.signal(syscall.SIGTERM)
		a.OtherLeaves("a")
		time.Sleep(2 * time.Second) // time to make the mistake
		p.signal(syscall.SIGCONT)
	}},
}

// stopCell is a place in the table of stops.
type stopCell struct {
	shape, stop string
	singleChild bool
}

func (c stopCell) String() string {
	return fmt.Sprintf("%s/%s/single-child=%v", c.shape, c.stop, c.singleChild)
}

// run runs the cell with this raftlock program, and returns its result. It calls started before it stops the run.
func (c stopCell) run(t *testing.T, raftlock string, started func()) string {
	t.Helper()
	a, socket := startAgent(t)
	kind := stopKinds[c.stop]
	args := append([]string{"--socket", socket, "run", "--ttl", "14s", "--stop-timeout", "4s", fmt.Sprint("--single-child=", c.singleChild)}, kind.flags...)
	p := prepare(t, []string{"RAFTLOCK_TEST_HELPER=tool", "TOOL=" + testProgram(t), "MAKEFLAGS=", "GORACE=atexit_sleep_ms=0"}, append(append(args, "a", "--"), shapes[c.shape]...)...)
	p.cmd.Path, p.cmd.Dir, p.cmd.SysProcAttr = raftlock, filepath.Dir(socket), &syscall.SysProcAttr{Setpgid: true}
	p.cmd.Cancel, p.cmd.WaitDelay = nil, 0 // the start and the stop each have their own time limit
	for name, text := range shapeFiles {
		if err := os.WriteFile(filepath.Join(p.cmd.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if kind.waiting {
		a.OtherTakes("a")
		p.begin()
		await(t, a, "wait a")
	} else {
		p.begin()
		for ctx := patient(t); !strings.Contains(p.stderr.String(), "tool is ready"); time.Sleep(10 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("the tool does not start; stderr: %s", p.stderr.String())
			}
		}
	}
	started()
	time.Sleep(time.Second) // npm catches signals only after it has started its child
	kind.stop(t, a, p)
	out := p.rest()
	_ = p.cmd.Wait()
	t.Logf("stderr: %s", p.stderr.String())
	return stopResult(out, p.stderr.String(), p.cmd.ProcessState.Sys().(syscall.WaitStatus))
}

var toolSignal = regexp.MustCompile(`tool got SIG(\w+)`)

// stopResult describes a stop in the words of the table.
func stopResult(stdout, stderr string, status syscall.WaitStatus) string {
	code := status.ExitStatus()
	if status.Signaled() {
		code = 128 + int(status.Signal())
	}
	if !strings.Contains(stderr, "tool is ready") {
		return fmt.Sprint("not started, ", code)
	}
	var signals []string
	for _, match := range toolSignal.FindAllStringSubmatch(stderr, -1) {
		signals = append(signals, match[1])
	}
	if len(signals) == 0 {
		signals = []string{"none"}
	}
	if strings.Contains(stderr, "the command ended") {
		signals = append(signals, "late")
	}
	cleanUp := "cut"
	if strings.Contains(stdout, "saved") {
		cleanUp = "saved"
	}
	return fmt.Sprintf("%s, %s, %d", strings.Join(signals, " "), cleanUp, code)
}
