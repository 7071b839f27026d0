package contract

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

const (
	lockName = "nightly-report"
	// patience limits each wait for something that has to happen.
	patience = 90 * time.Second
	// never is a TTL, grace or maximum time that does not end in any scenario. So if the rival gets the
	// lock, that time is not the cause.
	never = time.Hour
	// moment is how long a scenario watches for something that must not happen.
	moment = 1500 * time.Millisecond
)

// A trial is one scenario for one kind: an agent, a worker, and the rival that waits for its lock.
type trial struct {
	*testing.T
	program program
	kind    kind

	agent       *raftlocktest.Agent
	rivalClient *raftlock.Client
	rival       atomic.Pointer[raftlock.Lock] // nil until the rival is granted the lock

	worker      *devagent.Process
	cmd         *exec.Cmd // the worker's
	began       time.Time
	commands    io.Writer
	events, log output
	seen        map[string]int // how many of each event were expected so far
	token       uint64         // of the last work that started
}

// times are the worker's options. 0 means the client's default.
type times struct{ ttl, grace, atMost time.Duration }

// output collects what the worker writes.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// lines returns the complete lines that match.
func (o *output) lines(match func(string) bool) (found []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for line := range strings.Lines(o.text.String()) {
		if line, whole := strings.CutSuffix(line, "\n"); whole && match(line) {
			found = append(found, line)
		}
	}
	return found
}

func (t *trial) startAgent(flags ...string) {
	t.agent = raftlocktest.Start(t.T, flags...)
	t.rivalClient = t.agent.Client(raftlock.WithTTL(never), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
}

// startWorker starts the worker. If no agent was started, its socket does not exist.
func (t *trial) startWorker(with times) {
	socket := "/nonexistent/raftlock.sock"
	if t.agent != nil {
		socket = t.agent.Socket
	}
	if t.kind.ownTTL {
		with.atMost = cmp.Or(with.atMost, never)
	}
	t.spawn(socket, t.kind.name, lockName, millis(with.ttl), millis(with.grace), millis(with.atMost))
}

// spawn starts the program, which ends with the test.
func (t *trial) spawn(socket string, args ...string) {
	cmd := exec.Command(t.program.args[0], slices.Concat(t.program.args[1:], args)...)
	cmd.Env = slices.Concat(os.Environ(), t.program.env, []string{"RAFTLOCK_SOCKET=" + socket})
	cmd.Stdout, cmd.Stderr = &t.events, &t.log
	var err error
	t.commands, err = cmd.StdinPipe()
	must(t, err)
	t.cmd, t.began, t.seen = cmd, time.Now(), map[string]int{}
	t.worker, err = devagent.Spawn(cmd)
	must(t, err)
	t.Cleanup(func() {
		t.worker.Kill()
		if t.Failed() {
			t.Logf("the worker's events:\n%s\nits log:\n%s", &t.events.text, &t.log.text)
		}
	})
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// startWork returns when the worker works, and the rival waits. It sends the commands before that.
func (t *trial) startWork(with times, commands ...string) {
	t.Helper()
	t.startAgent()
	t.startWorker(with)
	for _, command := range commands {
		t.send(command)
	}
	t.expectStart()
	go func() {
		if lock, err := t.rivalClient.Lock(t.Context(), lockName); err == nil {
			t.rival.Store(lock)
		}
	}()
	t.await("the rival waits", func() bool { return t.rival.Load() != nil || t.somebodyWaits() })
}

// startStandby returns when the rival holds the lock, and the worker waits.
func (t *trial) startStandby(with times) {
	t.Helper()
	t.startAgent()
	lock, err := t.rivalClient.Lock(t.Context(), lockName)
	must(t, err)
	t.rival.Store(lock)
	t.startWorker(with)
	t.await("the worker waits", t.somebodyWaits)
}

func (t *trial) somebodyWaits() bool {
	info, err := t.rivalClient.Get(t.Context(), lockName)
	must(t, err)
	return info.Waiters > 0
}

func (t *trial) revoke() {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "raftlock"), "admin", "force-release", lockName)
	cmd.Env = append(os.Environ(), "RAFTLOCK_ADMIN_SOCKET="+t.agent.AdminSocket)
	devagent.Output(t, cmd)
}

// send returns a time at which the worker did not have the command yet.
func (t *trial) send(command string) time.Time {
	t.Helper()
	before := time.Now()
	_, err := fmt.Fprintln(t.commands, command)
	must(t, err)
	return before
}

func (t *trial) printed(event string) []string {
	return t.events.lines(func(line string) bool { return strings.HasPrefix(line+" ", event+" ") })
}

// expect waits for the next event of this kind, and returns the rest of its line.
func (t *trial) expect(event string) string {
	t.Helper()
	t.await(fmt.Sprintf("the worker prints %q", event), func() bool { return len(t.printed(event)) > t.seen[event] })
	t.seen[event]++
	return strings.TrimSpace(strings.TrimPrefix(t.printed(event)[t.seen[event]-1], event))
}

// expectNo watches for a moment that the worker prints no more of these events.
func (t *trial) expectNo(events ...string) {
	t.Helper()
	time.Sleep(moment)
	for _, event := range events {
		if len(t.printed(event)) > t.seen[event] {
			t.Fatalf("the worker has printed %q too early", event)
		}
	}
}

func (t *trial) expectStart() {
	t.Helper()
	token, err := strconv.ParseUint(t.expect("start"), 10, 64)
	if err != nil || token <= t.token {
		t.Fatalf("the work has token %d after %d: %v", token, t.token, err)
	}
	t.token = token
}

func (t *trial) expectTold() {
	t.Helper()
	if !t.kind.deaf {
		t.expect("told")
	}
}

// expectHeld watches for a moment that the rival still waits, and that none of these events comes.
func (t *trial) expectHeld(events ...string) {
	t.Helper()
	t.expectNo(events...)
	if t.rival.Load() != nil {
		t.Fatal("the rival has the lock while the work runs")
	}
}

func (t *trial) expectFree() {
	t.Helper()
	t.await("the rival gets the lock", func() bool { return t.rival.Load() != nil })
	if token, err := t.rival.Load().Token(); token <= t.token {
		t.Fatalf("the rival has token %d after the work's %d: %v", token, t.token, err)
	}
}

// expectSince fails if less than this time has passed. Only lower bounds hold on a busy host.
func (t *trial) expectSince(since time.Time, least time.Duration) {
	t.Helper()
	if passed := time.Since(since); passed < least*99/100 {
		t.Fatalf("that came after %v, and must take %v", passed, least)
	}
}

func (t *trial) finishWork() {
	t.Helper()
	t.send("work return")
	t.expect("end")
}

// expectKeptForWork follows the end of the grace: the handle is invalid, and the lock is free only when the
// work has returned.
func (t *trial) expectKeptForWork() {
	t.Helper()
	t.expectWarning(graceEnded)
	t.expectInvalid()
	t.expectHeld()
	t.finishWork()
	t.expectFree()
}

func (t *trial) expectInvalid() {
	t.Helper()
	t.send("work check")
	if state := t.expect("handle"); state != "invalid" {
		t.Fatalf("the work's handle is still %s", state)
	}
}

// expectAfterGrace follows a close that waits in vain for work that is not managed. Only a block keeps its lock.
func (t *trial) expectAfterGrace(closed time.Time, grace time.Duration) {
	t.Helper()
	if t.kind.holds == inBlock {
		t.expect("done close")
		t.expectSince(closed, grace)
		t.expectKeptForWork()
		t.expectLog(graceEnded)
		return
	}
	t.expectFree()
	t.expectSince(closed, grace)
	t.expect("done close")
	t.expectInvalid()
	t.expectLog(unreleased, lost)
}

// expectNextTerm checks what follows a term that has ended: another one, or the end of the call.
func (t *trial) expectNextTerm() {
	t.Helper()
	if !t.kind.loop {
		t.expect("ended")
		return
	}
	must(t, t.rival.Load().Unlock(t.Context()))
	t.expectStart()
}

// finishLateWork ends work that has outlived its lock. Until then no other work may start, although the
// lock is free.
func (t *trial) finishLateWork() {
	t.Helper()
	must(t, t.rival.Load().Unlock(t.Context()))
	t.expectNo("start")
	t.finishWork()
	t.expectNextTerm()
}

func (t *trial) warnings(phrase string) []string {
	return t.log.lines(func(line string) bool { return strings.Contains(line, phrase) && strings.Contains(line, lockName) })
}

func (t *trial) expectWarning(phrase string) {
	t.Helper()
	t.await(fmt.Sprintf("the client warns with %q", phrase), func() bool { return len(t.warnings(phrase)) > 0 })
}

// expectLog checks that the log has one warning with this phrase, or none for "". Of the other
// phrases, it may have only those that are allowed.
func (t *trial) expectLog(phrase string, allowed ...string) {
	t.Helper()
	if phrase != "" {
		t.expectWarning(phrase)
	}
	t.expectNo("error")
	if phrase != overdue && time.Since(t.began) > overdueAfter { // on a slow host
		allowed = append(allowed, overdue)
	}
	for _, other := range phrases {
		most := 0
		if other == phrase {
			most = 1
		}
		if n := len(t.warnings(other)); n > most && !slices.Contains(allowed, other) {
			t.Errorf("the log has %d warnings with %q, want %d", n, other, most)
		}
	}
}

func (t *trial) await(what string, happened func() bool) {
	t.Helper()
	devagent.Await(t, patience, what, func() bool {
		done := happened()
		if failed := t.printed("error"); !done && len(failed) > 0 {
			t.Fatalf("waited until %s, but it printed %q", what, failed)
		}
		return done
	})
}

var must = devagent.Must
