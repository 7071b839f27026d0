package sidecar

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// testAgent is "raftlock-sidecar --test" in a process of its own.
type testAgent struct {
	Socket string
	t      *testing.T
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	client *raftlock.Client
}

func testAgentCommand(env []string, flags ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], append([]string{"--test"}, flags...)...)
	cmd.Env = append(append(os.Environ(), asAgent+"=1"), env...)
	return cmd
}

func mustWork(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startTestAgent(t *testing.T, cmd *exec.Cmd) *testAgent {
	t.Helper()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	cmd.Stderr = os.Stderr
	mustWork(t, errors.Join(inErr, outErr, cmd.Start()))
	a := &testAgent{t: t, cmd: cmd, in: in, out: bufio.NewReader(out)}
	t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	line, err := a.out.ReadBytes('\n')
	mustWork(t, errors.Join(err, json.Unmarshal(line, a)))
	a.client, err = raftlock.NewClient(raftlock.WithSocket(a.Socket), raftlock.WithGrace(0))
	mustWork(t, err)
	t.Cleanup(func() { _ = a.client.Close() })
	return a
}

// grants takes a lock with a minimum time.
func (a *testAgent) grants(name string) *raftlock.Lock {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), 4*inTime)
	defer cancel()
	lock, err := a.client.TryLock(ctx, name, raftlock.WithHoldAtLeast(time.Minute))
	mustWork(a.t, err)
	return lock
}

func (a *testAgent) answer(command string) string {
	a.t.Helper()
	_, err := fmt.Fprintln(a.in, command)
	mustWork(a.t, err)
	line, err := a.out.ReadString('\n')
	mustWork(a.t, err)
	return strings.TrimSpace(line)
}

// stop closes the agent's input, and expects a clean end.
func (a *testAgent) stop() {
	a.t.Helper()
	mustWork(a.t, errors.Join(a.client.Close(), a.in.Close(), a.cmd.Wait()))
	isGone(a.t, filepath.Dir(a.Socket))
}

func isGone(t *testing.T, dir string) {
	t.Helper()
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is left behind: %v", dir, err)
	}
}

// Clusters that are founded today begin above 3 * 10^15. No fault makes the tokens jump there.
func TestEachTestAgentBeginsAtTheSameLongToken(t *testing.T) {
	dir, err := os.MkdirTemp("", "rl") // a socket's path must be short
	mustWork(t, err)
	for range 2 {
		a := startTestAgent(t, testAgentCommand(nil, "--dev-dir", dir))
		for i, do := range []string{"disconnect", "reset", "expire"} {
			lock := a.grants(do)
			token, err := lock.Token()
			if want := uint64(1_000_000_001_671_169 + i); token != want || err != nil {
				t.Errorf("the token before %s is %d (%v), want %d", do, token, err, want)
			}
			mustWork(t, lock.Unlock(t.Context()))
			a.answer(`{"do":"` + do + `"}`)
			a.answer(`{"do":"reconnect"}`)
		}
		a.stop()
	}
}

func TestBadFaultCommandsChangeNothing(t *testing.T) {
	a := startTestAgent(t, testAgentCommand(nil))
	lock := a.grants("a")
	for command, want := range map[string]string{
		``:                               "is not a command",
		`reset`:                          "is not a command",
		`{"do":"reset"} {"do":"expire"}`: "is not a command",
		`{"do":"lose","name":"a"}`:       "is not a command",
		strings.Repeat("x", 1<<20):       "is not a command",
		`null`:                           "give disconnect, reconnect",
		`{"do":"explode"}`:               "give disconnect, reconnect",
		`{"do":"lose"}`:                  "needs the name",
		`{"do":"lose","lock":""}`:        "cannot lose",
		`{"do":"lose","lock":"b"}`:       "nobody holds",
		`{"do":"expire","lock":"a"}`:     "concerns all locks",
	} {
		if got := a.answer(command); !strings.HasPrefix(got, `{"error":`) || !strings.Contains(got, want) {
			t.Errorf("%.40s: the answer is %s, want an error with %q", command, got, want)
		}
	}
	for _, do := range []string{"reconnect", "disconnect", "disconnect", "reconnect"} {
		if got := a.answer(`{"do":"` + do + `"}`); got != `{"ok":true}` {
			t.Errorf("%s: %s", do, got)
		}
	}
	mustWork(t, lock.Unlock(t.Context()))
	a.stop()
}

func TestOtherAgentsAcceptNoFaults(t *testing.T) {
	dir := fakeagent.SocketDir(t)
	cmd := exec.Command(os.Args[0], "--dev", "--dev-dir", dir)
	cmd.Env, cmd.Stdin = append(os.Environ(), asAgent+"=1", "RAFTLOCK_TEST=true"), strings.NewReader(`{"do":"disconnect"}`+"\n")
	mustWork(t, cmd.Start())
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	(&agent{t: t, cmd: cmd, socket: filepath.Join(dir, "raftlock.sock")}).serves()
}

func TestTestAgentIgnoresTheDevelopersSettings(t *testing.T) {
	own := t.TempDir()
	long := filepath.Join(own, strings.Repeat("long", 30))
	mustWork(t, os.Mkdir(long, 0o700))
	a := startTestAgent(t, testAgentCommand([]string{
		"TMPDIR=" + long, "RAFTLOCK_CONFIG=" + own + "/missing", "RAFTLOCK_DATA_DIR=" + own + "/data", "RAFTLOCK_DEV_DIR=" + own + "/dev",
		"RAFTLOCK_SOCKET=" + own + "/socket", "RAFTLOCK_EXPECT=3", "RAFTLOCK_AUDIT_LOG=" + own + "/audit", "OTEL_TRACES_EXPORTER=console",
	}))
	a.grants("a")
	if files, _ := os.ReadDir(own); len(files) != 1 {
		t.Errorf("it has made files: %v", files)
	}
	a.stop()
}

func TestTestAgentRefusesFlagsOfRealAgents(t *testing.T) {
	full := t.TempDir()
	mustWork(t, os.WriteFile(full+"/work", nil, 0o600))
	for flag, want := range map[string]string{
		"--data-dir=" + full: "--data-dir does not go with --test",
		"--expect=3":         "--expect does not go with --test",
		"--dev-dir=" + full:  "give a new or empty directory",
		"--limit-rate=0":     "would refuse every request",
	} {
		cmd := testAgentCommand(nil, flag)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitUsage || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", flag, cmd.ProcessState, out)
		}
	}
	_, err := os.Stat(full + "/work")
	mustWork(t, err)
}

// The runner is a shell that keeps the agent's input open. Its process group gets the signal, and
// nobody reads the agent's output by then.
func TestTestAgentEndsWithItsRunner(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGINT, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			ended, alive, err := os.Pipe() // only the end of all processes closes it
			mustWork(t, err)
			defer func() { _ = ended.Close() }()
			cmd := exec.Command("sh", "-c", `{ echo '{"do":"disconnect"}'; exec cat; } | "$0" --test --log-level debug 2>&1`, os.Args[0])
			cmd.Env, cmd.ExtraFiles, cmd.SysProcAttr = append(os.Environ(), asAgent+"=1"), []*os.File{alive}, &syscall.SysProcAttr{Setpgid: true}
			in, inErr := cmd.StdinPipe()
			out, outErr := cmd.StdoutPipe()
			mustWork(t, errors.Join(inErr, outErr, cmd.Start(), alive.Close()))
			var a testAgent
			for lines := bufio.NewScanner(out); a.Socket == "" && lines.Scan(); {
				_ = json.Unmarshal(lines.Bytes(), &a) // most lines are of the log
			}
			// Closing in ends cat even if this test was started with the signal ignored.
			mustWork(t, errors.Join(out.Close(), syscall.Kill(-cmd.Process.Pid, signal), in.Close(), ended.SetReadDeadline(time.Now().Add(inTime))))
			_ = cmd.Wait()
			if _, err := ended.Read(make([]byte, 1)); err != io.EOF || a.Socket == "" {
				t.Fatalf("the agent at %q did not end: %v", a.Socket, err)
			}
			isGone(t, filepath.Dir(a.Socket))
		})
	}
}

// The stall lasts until a lease of 2 s has ended, which is longer than all of Raft's timeouts.
func TestTestAgentOutlastsAStall(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	a := startTestAgent(t, testAgentCommand(nil))
	before, err := a.client.Status(t.Context())
	mustWork(t, err)
	session, err := a.client.Session(t.Context(), raftlock.WithTTL(2*time.Second))
	mustWork(t, err)
	short, err := session.Lock(t.Context(), "short")
	mustWork(t, errors.Join(err, a.cmd.Process.Signal(syscall.SIGSTOP)))
	<-short.Lost()
	mustWork(t, a.cmd.Process.Signal(syscall.SIGCONT))
	_ = session.Close(t.Context()) // it may have expired
	a.grants("a")
	if after, err := a.client.Status(t.Context()); err != nil || after.Term != before.Term {
		t.Errorf("the term was %d, and is %d: %v", before.Term, after.Term, err)
	}
	a.stop()
}

// With these timers, Raft alone would start the election after ten minutes.
func TestDevDoesNotWaitForAnElection(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	mustWork(t, err)
	defer func() { _ = null.Close() }()
	startWith(t, null, null, nil, "--heartbeat-interval", "1m", "--election-timeout", "10m").stops()
}

// With -v, it prints the times to the first lock. They mean something only on an idle machine.
func TestFiftyTestAgents(t *testing.T) {
	needs.Long(t)
	times := make([]time.Duration, 50)
	measure := func(t *testing.T, i int) *testAgent {
		began := time.Now()
		a := startTestAgent(t, testAgentCommand(nil))
		a.grants("first")
		times[i] = time.Since(began).Round(time.Millisecond)
		return a
	}
	report := func(how string) {
		slices.Sort(times)
		t.Logf("%s: median %s, longest %s", how, times[len(times)/2], times[len(times)-1])
	}
	for i := range times {
		measure(t, i).stop()
	}
	report("one at a time")
	var started, ended sync.WaitGroup
	started.Add(len(times))
	for i := range times {
		ended.Go(func() {
			t.Run("agent", func(t *testing.T) {
				a := func() *testAgent { defer started.Done(); return measure(t, i) }()
				started.Wait()
				a.grants("second")
				a.stop()
			})
		})
	}
	ended.Wait()
	report("all at once")
}
