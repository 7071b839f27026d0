package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestRunExitStatus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := dir + "/not-executable"
	if err := os.WriteFile(script, []byte("#!/bin/sh\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	bare := dir + "/bare"
	// A shell writes it. If this process did, another test's fork could keep it open, and busy.
	if err := exec.CommandContext(patient(t), "sh", "-c", `echo 'exit $1' > "$0"; chmod +x "$0"`, bare).Run(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		args    []string
		want    int
		says    string
		started bool
	}{
		{"success", []string{"run", "a", "--", "true"}, 0, "", true},
		{"the command's own", []string{"run", "a", "--", "sh", "-c", "exit 3"}, 3, "", true},
		{"a signal", []string{"run", "a", "--", "sh", "-c", "kill -9 $$"}, 137, "", true},
		{"no -- before a command with flags", []string{"run", "a", "ls", "-d"}, 64, "then --, then a command", false},
		{"not found", []string{"run", "a", "--", "no-such-command"}, 127, "PATH", true},
		{"a path not found", []string{"run", "a", "--", dir + "/nothing"}, 127, "nothing", true},
		{"not executable", []string{"run", "a", "--", script}, 126, "permission denied", true},
		{"a shell's line", []string{"run", "a", "--", "echo hi | cat"}, 127, "sh -c", true},
		{"a script without #!", []string{"run", "a", "--", bare, "7"}, 7, "", true},
		{"a folder", []string{"run", "a", "--", dir}, 126, dir, true},
		{"no dashes", []string{"run", "a", "true"}, 64, "--", false},
		{"no command", []string{"run", "a", "--"}, 64, "--", false},
		{"two names", []string{"run", "a", "b", "--", "true"}, 64, "one lock name", false},
		{"a flag of nobody's", []string{"run", "--bogus", "a", "--", "true"}, 64, "raftlock run --help", false},
		{"a TTL too short", []string{"run", "--ttl", "1ms", "a", "--", "true"}, 64, "must be at least 200ms", false},
		{"a TTL too long", []string{"run", "--ttl", "48h", "a", "--", "true"}, 64, "must be at most 24h", false},
		{"a stopping time too long", []string{"run", "--stop-timeout", "16s", "a", "--", "true"}, 64, "half the TTL", false},
		{"negative wait", []string{"run", "--wait", "-1s", "a", "--", "true"}, 64, "--wait must not be negative, got -1s", false},
		{"try and wait", []string{"run", "--try", "--wait", "1s", "a", "--", "true"}, 64, "--try cannot be combined with --wait", false},
		{"an impossible name", []string{"run", "a\nb", "--", "true"}, 64, "control characters", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := start(t, socket, c.args...)
			p.exits(c.want)
			p.says(c.says)
			events := a.Events()
			// A join uses its own connection, so it may come late.
			calls := slices.DeleteFunc(slices.Clone(events), func(e string) bool { return e == "join" })
			if c.started {
				wantGivenBack(t, calls)
			}
		})
	}
}

// wantGivenBack checks that the program's last acts were to release the lock and to end its session.
func wantGivenBack(t *testing.T, events []string) {
	t.Helper()
	if !slices.Equal(events[max(0, len(events)-2):], []string{"release a 1", "end"}) {
		t.Errorf("not given back: %q", events)
	}
}

func TestRunEnvironment(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("other")
	p := start(t, socket, "run", "a b", "--", "sh", "-c",
		`echo "$RAFTLOCK_TOKEN/$RAFTLOCK_LOCK/$RAFTLOCK_SOCKET"; env; cat /proc/$$/cmdline`)
	if got, want := p.line(), "2/a b/"+socket; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	rest := p.rest()
	p.exits(0)
	if strings.Contains(rest, "raftlock1.") {
		t.Errorf("the pass can be seen by others:\n%s", rest)
	}
	events := a.Events()
	if len(events) > 4 {
		slices.Sort(events[2:4]) // the acquire and the join are sent at the same time
	}
	if want := []string{"grant other 1", "open", "grant a b 2", "join", "release a b 2", "end"}; !slices.Equal(events, want) {
		t.Errorf("events %q, want %q", events, want)
	}
}

func TestRunPassesDescriptorsThrough(t *testing.T) {
	t.Parallel()
	const list = "ls /proc/$$/fd; cat <&3"
	_, socket := startAgent(t)
	outputs := map[string]string{}
	for name, argv := range map[string][]string{
		"direct": {"sh", "-c", list},
		"run":    {"raftlock", "--socket", socket, "run", "a", "--", "sh", "-c", list},
	} {
		read, write, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := write.WriteString("from three\n"); err != nil {
			t.Fatal(err)
		}
		_ = write.Close()
		cmd := exec.CommandContext(patient(t), argv[0])
		if name == "run" {
			cmd = exec.CommandContext(patient(t), "/proc/self/exe")
		}
		cmd.Args, cmd.ExtraFiles = argv, []*os.File{read}
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_ = read.Close()
		outputs[name] = string(out)
	}
	if outputs["run"] != outputs["direct"] || !strings.Contains(outputs["run"], "from three") {
		t.Errorf("got %q, want %q", outputs["run"], outputs["direct"])
	}
}

func TestRunForwardsSignals(t *testing.T) {
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH} {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			_, socket := startAgent(t)
			// The shell's child process belongs to the group too, so it must get the
			// signal.
			p := start(t, socket, "run", "a", "--", "sh", "-c", fmt.Sprintf(
				`trap 'echo outer; exit 42' %d; sh -c 'trap "echo inner; exit" %d; echo ready; while :; do sleep 0.01; done'; while :; do sleep 0.01; done`, s, s))
			if got := p.line(); got != "ready" {
				t.Fatalf("got %q", got)
			}
			p.signal(s)
			both := []string{p.line(), p.line()}
			slices.Sort(both)
			if !slices.Equal(both, []string{"inner", "outer"}) {
				t.Errorf("heard by %q", both)
			}
			p.exits(42)
		})
	}
}

func TestRunStopsAndContinues(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	// Use a command that does not fork. While a shell waits for a child that was stopped
	// before it could execute its program, the shell itself does not count as stopped.
	p := start(t, socket, "run", "a", "--", "sh", "-c", "echo $$; exec sleep 60")
	pid := p.line()
	p.signal(syscall.SIGTSTP)
	awaitState(t, pid, "T")
	p.signal(syscall.SIGCONT)
	awaitState(t, pid, "S")
	p.signal(syscall.SIGTSTP)
	awaitState(t, pid, "T")
	p.signal(syscall.SIGTERM)
	p.exits(143)
}

// awaitState waits until a process is in this state, which is a letter from proc(5).
func awaitState(t *testing.T, pid, state string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; {
		text, err := os.ReadFile("/proc/" + pid + "/stat")
		if err != nil {
			t.Fatal(err)
		}
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if fields[0] == state {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("process %s is %q, not %s", pid, fields[0], state)
		}
	}
}

func TestRunWaitsItsTurn(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, "run", "a", "--", "sh", "-c", "echo $RAFTLOCK_TOKEN")
	await(t, a, "wait a")
	a.OtherLeaves("a")
	p.printsLine("2")
	p.exits(0)
}

func TestRunIsNotAcquired(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		args []string
		says string
	}{
		{"try", []string{"run", "--try", "a", "--", "echo", "started"}, `lock is held by "stranger" on "fake" with token 1 in exclusive mode; the command was not started`},
		{"wait", []string{"run", "--wait", "1s", "a", "--", "echo", "started"}, `still held after 1s by "stranger" on "fake" with token 1 in exclusive mode; the command was not started`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			a.OtherTakes("a")
			p := start(t, socket, c.args...)
			p.printsOnly("")
			p.exits(75)
			p.says(c.says)
			// On a busy host, the wait may end before the session is opened.
			if slices.Contains(a.Events(), "wait a") {
				await(t, a, "end")
			}
		})
	}
}

func TestRunFindsNoAgent(t *testing.T) {
	t.Parallel()
	socket := t.TempDir() + "/nobody.sock"
	p := start(t, socket, "run", "--wait", "2s", "a", "--", "echo", "started")
	p.exits(69)
	p.says(socket)
	p.says("no such file or directory")
	p.says("RAFTLOCK_SOCKET")
}

func TestRunInterruptedWhileWaiting(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, "run", "a", "--", "echo", "started")
	await(t, a, "wait a")
	p.signal(syscall.SIGTERM)
	p.exits(143)
	p.printsOnly("")
	await(t, a, "end")
}

func TestRunIsRenewed(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	a, socket := startAgent(t)
	// Without renewals, the command would be stopped before the first TTL ends.
	p := start(t, socket, "run", "--ttl", "4s", "--stop-timeout", "100ms", "a", "--", "sleep", "5")
	p.exits(0)
	wantGivenBack(t, a.Events())
}

// ticking starts a command that prints the clock again and again.
func ticking(t *testing.T, socket, helper string, args ...string) *program {
	t.Helper()
	self := testProgram(t)
	return start(t, socket, append(args, "a", "--", "env", "RAFTLOCK_TEST_HELPER="+helper, self)...)
}

// lastTick reads all output and returns the latest clock reading, or 0 if there is none.
// If a reading is not before late, the test fails at once, so that it wastes no more time
// on a command that goes on running.
func (p *program) lastTick(late time.Duration) time.Duration {
	p.t.Helper()
	last, err := p.ticks(late, patience)
	if err != io.EOF { // the last part of a line can come with it
		p.t.Fatalf("the output stays open: %v; stderr: %s", err, p.stderr.String())
	}
	return last
}

// ticks reads the output for some time, or to its end.
func (p *program) ticks(late, while time.Duration) (last time.Duration, err error) {
	p.t.Helper()
	if err := p.out.SetReadDeadline(time.Now().Add(while)); err != nil {
		p.t.Fatal(err)
	}
	for {
		line, err := p.lines.ReadString('\n')
		if err != nil {
			return last, err
		}
		nanos, err := strconv.ParseInt(strings.TrimSuffix(line, "\n"), 10, 64)
		if err != nil {
			p.t.Fatal(err)
		}
		if last = max(last, time.Duration(nanos)); last >= late {
			p.t.Fatalf("the command runs on %v after it must not; stderr: %s", last-late, p.stderr.String())
		}
	}
}

// deaf is a command that only SIGKILL can end.
const deaf = `trap '' TERM; echo ready; while :; do sleep 0.01; done`

func TestRunStopsBeforeV(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	beforeV(t, 600*time.Millisecond, func() (v, last time.Duration) {
		a, socket := startAgent(t)
		p := ticking(t, socket, "tick", "run", "--ttl", "3s", "--stop-timeout", "200ms")
		p.line()
		v = a.Silence()
		last = p.lastTick(v + slack)
		p.exits(76)
		if last < v {
			p.says("not renewed in time")
		}
		return v, last
	})
}

// beforeV fails if in every try the command runs past the holder deadline, or does not run until shortly before the holder deadline.
// In a single try that may happen: a kill takes as long as any wake-up, and a host can be busy for
// longer than the margin before the holder deadline, or stand still until the holder deadline. But if the program itself is too late
// or too early, it is so every time.
func beforeV(t *testing.T, shortly time.Duration, try func() (v, last time.Duration)) {
	t.Helper()
	const tries = 5
	for range tries {
		v, last := try()
		if last < v && v-last <= shortly {
			return
		}
		t.Logf("the command ran until %v after the holder deadline", last-v)
	}
	t.Errorf("the command did not end shortly before the holder deadline in any of %d tries", tries)
}

func TestRunKillsBeforeV(t *testing.T) {
	t.Parallel()
	beforeV(t, time.Second, func() (v, last time.Duration) {
		a, socket := startAgent(t)
		p := ticking(t, socket, "deaf", "run", "--ttl", "3s")
		p.line()
		halt(t, p.cmd.Process.Pid) // the runner would kill the job too
		v = a.Silence()
		last = p.lastTick(v + slack) // the warden continues the runner when the job is gone
		p.exits(76)
		p.says("killed")
		return v, last
	})
}

func TestRunIsRevoked(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "--ttl", "1h", "--stop-timeout", "30m", "a", "--", "sh", "-c",
		`trap 'echo stopping; exit 0' TERM; echo ready; while :; do sleep 0.01; done`)
	p.line()
	a.Revoke("a")
	p.printsLine("stopping")
	p.exits(76)
	p.says("revoked")
	wantGivenBack(t, a.Events())
}

func TestRunIsRevokedAndDeaf(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	beforeV(t, time.Second, func() (v, last time.Duration) {
		a, socket := startAgent(t)
		p := ticking(t, socket, "deaf", "run", "--ttl", "3s")
		p.line()
		v = a.Revoke("a")
		last = p.lastTick(v + slack)
		p.exits(76)
		p.says("killed")
		return v, last
	})
}

func TestRunLosesItsSession(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "--ttl", "1h", "--stop-timeout", "30m", "a", "--", "sh", "-c", deaf)
	p.line()
	a.EndSessions()
	p.exits(76) // at once, because there is no time left for a stop
	p.says("lost")
}

func TestRunIsTooLate(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	a, socket := startAgent(t)
	a.IgnoreJoins(func(int) bool { return true })
	p := start(t, socket, "run", "--try", "--ttl", "8s", "--stop-timeout", "4s", "a", "--", "echo", "started")
	await(t, a, "join")
	await(t, a, "grant a 1")
	deadline := a.Silence()
	p.exits(76)
	p.printsOnly("")
	p.says("not started")
	if released := a.When("release a 1"); released == 0 || released >= deadline {
		t.Errorf("it kept the lock until it was lost: %q", a.Events())
	}
}

// slack is how long a busy host may take to end a process that was killed. Only tests
// that fail take so long.
const slack = 6 * time.Second

// The owner of a lock is only a user. A person who wants the lock back must be able to
// find the process.
func TestRunTellsWhoItIs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flags []string
		want  []string
	}{
		{nil, []string{"metadata: command=sh\n", "metadata: pid=PID\n", "metadata: started=20", "metadata: user="}},
		{[]string{"--metadata", "job=7", "--metadata", "command=backup"},
			[]string{"metadata: command=backup\n", "metadata: job=7\n", "metadata: pid=PID\n", "metadata: started=20", "metadata: user="}},
		{[]string{"--anonymous", "--metadata", "job=7"}, []string{"metadata: anonymous=true\n", "metadata: job=7\n"}},
	} {
		_, socket := startAgent(t)
		p := start(t, socket, append(append([]string{"run"}, c.flags...), "a", "--", "sh", "-c", "echo ready; exec sleep 60 # secret")...)
		p.line()
		code, out, errs := typed("get", "a", "--socket", socket)
		if code != 0 || strings.Count(out, "metadata: ") != len(c.want) || strings.Contains(out, "secret") {
			t.Errorf("%q: %d, %s%s", c.flags, code, out, errs)
		}
		if strings.Contains(out, "pid") == slices.Contains(c.flags, "--anonymous") {
			t.Errorf("%q: only --anonymous must hide every pid: %s", c.flags, out)
		}
		for _, want := range c.want {
			if want = strings.Replace(want, "PID", strconv.Itoa(p.cmd.Process.Pid), 1); !strings.Contains(out, want) {
				t.Errorf("%q: no %q in %s", c.flags, want, out)
			}
		}
		p.signal(syscall.SIGTERM)
		p.exits(143)
	}
}

// When the agent has ended, there is some time before the command is stopped. The user
// can do something in that time, but only after a warning.
func TestRunWarnsThatNothingIsRenewed(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "a", "--", "sh", "-c", "echo ready; exec sleep 60")
	p.line()
	a.Close()
	p.stderr.await(patience)
	p.signal(syscall.SIGKILL)
	_ = p.cmd.Wait()
	p.says(`"a": the lock has not been renewed for 5s: no agent answers on ` + socket + "; the command is stopped in 2")
}

// If the command ends while the runner is looking for the reason for a warning, there
// must be no warning, and the runner must not wait.
func TestRunWarnsOfNoCommandThatEnded(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "a", "--", "sh", "-c", "echo ready; exec sleep 60")
	p.line()
	a.Silence()
	a.SetStatus(nil)
	await(t, a, "status")
	p.signal(syscall.SIGTERM)
	p.exits(143)
	if took := fakeagent.Clock() - a.When("status"); took > 2900*time.Millisecond { // a look takes up to 3 s
		t.Errorf("it ended %v after the look had begun", took)
	}
	if said := p.stderr.String(); said != "" {
		t.Errorf("stderr: %s", said)
	}
}

// If the agent is gone, the lock cannot be released. After the command was stopped, there
// must be no further error about that.
func TestRunEndsWithoutItsAgent(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "--ttl", "4s", "a", "--", "sh", "-c", "echo ready; exec sleep 60")
	p.line()
	v := a.Silence()
	a.Close()
	p.exits(76)
	if late := fakeagent.Clock() - v; late > 4*time.Second {
		t.Errorf("it ended %v after the holder deadline", late)
	}
	p.says("no agent answers on " + socket)
	if said := p.stderr.String(); strings.Count(said, "\n") != 2 || strings.Contains(said, "unlock") {
		t.Errorf("stderr: %s", said)
	}
}
