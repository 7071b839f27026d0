package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

// TestMain lets this binary be five programs: the tests; the supervisor that cleans up
// after them; raftlock itself, including its warden; a fake agent for demos; and the helper
// that tests run as a command under a lock.
func TestMain(m *testing.M) {
	if os.Args[0] == "raftlock" {
		os.Exit(Main())
	}
	if filepath.Base(os.Args[0]) == fakeSidecarName {
		os.Exit(fakeSidecar())
	}
	switch os.Getenv("RAFTLOCK_TEST_HELPER") {
	case "deaf":
		signal.Ignore(syscall.SIGTERM)
		tick()
	case "tool":
		os.Exit(tool())
	case "tick":
		tick()
	}
	if os.Getenv(supervisedEnv) == "" {
		code, err := supervise()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
		os.Exit(code)
	}
	if err := os.Unsetenv(supervisedEnv); err != nil {
		panic(err)
	}
	// The tests may run under nohup or in the background. Their programs must not inherit that these
	// signals are ignored, and a caught signal has its default action in a child.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	goleak.VerifyTestMain(m)
}

// tick prints the clock again and again until it is killed. If a pipe is named, tick
// first writes to it that it has started.
func tick() {
	if ready := os.Getenv("RAFTLOCK_TEST_READY"); ready != "" {
		if err := os.WriteFile(ready, []byte("ready\n"), 0o600); err != nil {
			panic(err)
		}
	}
	// Do not print too fast. On a busy host, these processes must not delay their own
	// end.
	for range time.Tick(500 * time.Microsecond) {
		fmt.Println(int64(fakeagent.Clock()))
	}
}

// patience limits every wait in these tests. Only tests that fail wait so long.
const patience = 20 * time.Second

func patient(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

func startAgent(t *testing.T) (*fakeagent.Agent, string) {
	t.Helper()
	socket := fakeagent.Socket(t)
	a, err := fakeagent.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	return a, socket
}

// serve serves a test's own answers, and returns their socket.
func serve(t *testing.T, agent raftlockv1.RaftLockServer) string {
	socket := fakeagent.Socket(t)
	fakeagent.Serve(t, socket, agent)
	return socket
}

// program is a raftlock process.
type program struct {
	t      testing.TB
	cmd    *exec.Cmd
	lines  *bufio.Reader // reads the program's standard output
	out    *os.File
	write  *os.File // the other end of the pipe, until the program has started
	stderr transcript
}

// transcript is everything that a program has printed so far. The program may still be
// running.
type transcript struct {
	mu   sync.Mutex // guards the other fields
	text bytes.Buffer
	said chan struct{} // closed when the first text is printed; nil: nobody waits for it
}

func (tr *transcript) Write(p []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.said != nil && tr.text.Len() == 0 {
		close(tr.said)
	}
	return tr.text.Write(p)
}

// await returns when something was printed, or after the time in most.
func (tr *transcript) await(most time.Duration) {
	tr.mu.Lock()
	said := make(chan struct{})
	if tr.text.Len() > 0 {
		close(said)
	} else {
		tr.said = said
	}
	tr.mu.Unlock()
	select {
	case <-said:
	case <-time.After(most):
	}
}

func (tr *transcript) String() string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.text.String()
}

// start runs the real program in a process of its own.
func start(t *testing.T, socket string, args ...string) *program {
	t.Helper()
	return startWith(t, nil, append([]string{"--socket", socket}, args...)...)
}

func startWith(t *testing.T, environ []string, args ...string) *program {
	t.Helper()
	p := prepare(t, environ, args...)
	p.begin()
	return p
}

func prepare(t *testing.T, environ []string, args ...string) *program {
	t.Helper()
	p := &program{t: t, cmd: exec.CommandContext(patient(t), "/proc/self/exe")}
	p.cmd.Args, p.cmd.Env = append([]string{"raftlock"}, args...), append(os.Environ(), environ...)
	p.cmd.Stderr = &p.stderr
	// If the program fails and its command lives on, the test must not wait for the
	// command.
	p.cmd.WaitDelay = time.Second
	out, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.out, p.write, p.lines, p.cmd.Stdout = out, write, bufio.NewReader(out), write
	t.Cleanup(func() { _ = out.Close() })
	return p
}

func (p *program) begin() {
	p.t.Helper()
	err := p.cmd.Start()
	_ = p.write.Close()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = p.cmd.Process.Kill(); _ = p.cmd.Wait() })
}

// line reads the next line from standard output.
func (p *program) line() string {
	p.t.Helper()
	line, err := p.lines.ReadString('\n')
	if err != nil {
		p.t.Fatalf("after %q: %v; stderr: %s", line, err, p.stderr.String())
	}
	return strings.TrimSuffix(line, "\n")
}

// rest reads until all processes that had the output open have closed it.
func (p *program) rest() string {
	p.t.Helper()
	if err := p.out.SetReadDeadline(time.Now().Add(patience)); err != nil {
		p.t.Fatal(err)
	}
	var b bytes.Buffer
	if _, err := b.ReadFrom(p.lines); err != nil {
		p.t.Fatalf("the output stays open: %v; at last %q", err, b.Bytes()[max(0, b.Len()-200):])
	}
	return b.String()
}

// printsLine checks the next line of standard output.
func (p *program) printsLine(want string) {
	p.t.Helper()
	if got := p.line(); got != want {
		p.t.Errorf("got the line %q, want %q; stderr: %s", got, want, p.stderr.String())
	}
}

// printsOnly checks all the rest of standard output.
func (p *program) printsOnly(want string) {
	p.t.Helper()
	if got := p.rest(); got != want {
		p.t.Errorf("got the output %q, want %q; stderr: %s", got, want, p.stderr.String())
	}
}

func (p *program) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// exits waits for the end of the program and checks its exit status.
func (p *program) exits(want int) {
	p.t.Helper()
	_ = p.cmd.Wait()
	got := p.cmd.ProcessState.ExitCode()
	if status := p.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGINT {
		got = 130 // if the tests run on a terminal, SIGINT counts as Ctrl-C
	}
	if got != want {
		p.t.Errorf("exit status %d (%v), want %d; stderr: %s", got, p.cmd.ProcessState, want, p.stderr.String())
	}
}

// says checks that standard error contains the text. Call it after exits.
func (p *program) says(want string) {
	p.t.Helper()
	if !strings.Contains(p.stderr.String(), want) {
		p.t.Errorf("stderr %q does not say %q", p.stderr.String(), want)
	}
}

func await(t *testing.T, a *fakeagent.Agent, event string) {
	t.Helper()
	if err := a.Await(patient(t), func(events []string) bool { return slices.Contains(events, event) }); err != nil {
		t.Fatalf("no %q: %v", event, err)
	}
}
