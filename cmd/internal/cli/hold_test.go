package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/runner"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

// script starts a shell in which this program is raftlock.
func script(t *testing.T, socket, text string) *program {
	t.Helper()
	p := prepare(t, []string{inPath(t), "RAFTLOCK_SOCKET=" + socket})
	p.cmd.Path, p.cmd.Args = "/bin/sh", []string{"sh", "-c", text}
	p.begin()
	return p
}

// backgroundHolders returns the processes in the background that keep a lock of this agent.
func backgroundHolders(t *testing.T, socket string) (pids []int) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		words, err := os.ReadFile(file)
		if err != nil || !bytes.Contains(words, []byte(holderCommand)) || !bytes.Contains(words, []byte(socket)) {
			continue
		}
		pid, err := strconv.Atoi(strings.Split(file, "/")[2])
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return pids
}

// awaitEnd waits until a process has ended.
func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	process, err := runner.OpenProcess(pid)
	if err != nil {
		return // it has ended already
	}
	living, done := process.While(patient(t))
	defer done()
	<-living.Done()
	if patient := living.Err(); patient == context.DeadlineExceeded {
		t.Errorf("process %d lives on", pid)
	}
}

// awaitTimes waits until an event has happened so many times.
func awaitTimes(t *testing.T, a *fakeagent.Agent, event string, times int) {
	t.Helper()
	if err := a.Await(patient(t), func(events []string) bool { return count(events, event) >= times }); err != nil {
		t.Fatalf("not %d times %q: %v", times, event, err)
	}
}

// A flood can fill the socket's backlog before the first renewal. This agent never answers a status.
func TestHoldConnectsAtItsStart(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.SetStatus(nil)
	p := script(t, socket, `raftlock hold --pid $$ --ttl 1h a; exec sleep 60`)
	p.printsLine("1")
	awaitTimes(t, a, "status", 1)
	_ = p.cmd.Process.Kill()
	awaitTimes(t, a, "release a 1", 1)
}

// The lock is renewed while the shell lives. When the shell has ended, the lock is free, even if
// nobody told the background holder.
func TestHold(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	// The shell waits until all that the command has inherited is closed. So the background holder must
	// keep nothing open, neither descriptor 1 nor 4.
	p := script(t, socket, `token=$(raftlock hold --pid $$ --ttl 600ms a 4>&1) || exit; echo "$token"; exec sleep 60`)
	p.printsLine("1")
	awaitTimes(t, a, "renew a 1", 3)
	if slices.Contains(a.Events(), "release a 1") {
		t.Errorf("released too early: %q", a.Events())
	}
	code, out, errs := typed("get", "a", "--socket", socket)
	if pid := fmt.Sprint(p.cmd.Process.Pid); code != 0 || !strings.Contains(out, "held by pid:"+pid+"@") || !strings.Contains(out, "metadata: pid="+pid+"\n") {
		t.Errorf("%d, %s, %s", code, out, errs)
	}
	holder := backgroundHolders(t, socket)
	if len(holder) != 1 {
		t.Fatalf("backgroundHolders: %v", holder)
	}
	// What ends a whole service must not end the background holder before the process.
	send(t, holder[0], unix.SIGTERM)
	p.signal(unix.SIGKILL)
	await(t, a, "release a 1")
	awaitEnd(t, holder[0])
}

// A second call is refused, even for the same PID and owner. raftlock release ends a hold early.
func TestHoldIsReleasedEarly(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := script(t, socket, `
raftlock hold --pid $$ --ttl 600ms a; raftlock hold --pid $$ a; echo "again $?"
raftlock hold --pid $$ --ttl 600ms --owner me b; raftlock hold --pid $$ --owner me b; echo "again $?"
raftlock release b --token 2; echo "released $?"; exec sleep 60`)
	for _, want := range []string{"1", "again 75", "2", "again 75", "released 0"} {
		p.printsLine(want)
	}
	// The background holder of b notices it, and that of a goes on.
	for len(backgroundHolders(t, socket)) > 1 {
		awaitTimes(t, a, "renew a 1", count(a.Events(), "renew a 1")+1)
	}
	awaitTimes(t, a, "renew a 1", count(a.Events(), "renew a 1")+2)
	p.signal(unix.SIGKILL)
	await(t, a, "release a 1")
	for _, pid := range backgroundHolders(t, socket) {
		awaitEnd(t, pid)
	}
	if n := count(a.Events(), "release b 2"); n != 1 {
		t.Errorf("b was released %d times", n)
	}
}

// So two calls also exclude each other before cluster version 5, where an owner's second acquire succeeds.
func TestEachHoldHasItsOwnOwner(t *testing.T) {
	if owner := holdOwner(7, "r1"); owner == holdOwner(7, "r2") || owner != holdOwner(7, "r1") {
		t.Errorf("the owner %q does not follow the request id", owner)
	}
}

// The agent is just restarting when the process ends. The lock must not stay taken for its long TTL.
func TestHoldEndsWhileTheAgentRestarts(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := script(t, socket, `raftlock hold --pid $$ --ttl 1h a; exec sleep 60`)
	p.line()
	a.Refuse(raftlockv1.Reason_REASON_NO_LEADER)
	p.signal(unix.SIGKILL)
	await(t, a, "no release a")
	a.Refuse(raftlockv1.Reason_REASON_UNSPECIFIED)
	await(t, a, "release a 1")
}

func TestHoldFails(t *testing.T) {
	a, socket := startAgent(t)
	gone := exec.CommandContext(patient(t), "true")
	if err := gone.Run(); err != nil {
		t.Fatal(err)
	}
	parent := fmt.Sprint(os.Getppid())
	for _, c := range []struct {
		args []string
		want int
		says string
	}{
		{[]string{"a"}, 64, "--pid is missing"},
		{[]string{"--pid", parent}, 64, "one lock name"},
		{[]string{"--pid", "", "a"}, 64, "--pid"}, // an unset variable
		{[]string{"--pid", "0", "a"}, 64, "pass the ID of a running process"},
		{[]string{"--pid", "-1", "a"}, 64, "pass the ID of a running process"},
		{[]string{"--pid", fmt.Sprint(gone.Process.Pid), "a"}, 64, "no such process; pass the ID of a running process, such as $$"},
		{[]string{"--pid", fmt.Sprint(os.Getpid()), "a"}, 64, "is this command itself"},
		{[]string{"--pid", parent, "--wait", "-1s", "a"}, 64, "--wait must not be negative, got -1s"},
		{[]string{"--pid", parent, "--timeout", "50ms", "--socket", socket + "x", "a"}, 69, "is the agent running"},
	} {
		code, out, errs := typed(append([]string{"hold", "--socket", socket}, c.args...)...)
		if code != c.want || out != "" || !strings.Contains(errs, c.says) {
			t.Errorf("%q: %d, %q, %q", c.args, code, out, errs)
		}
	}
	if events := a.Events(); len(events) > 0 {
		t.Errorf("something was done: %q", events)
	}
	a.OtherTakes("a")
	for flags, want := range map[string]int{"": 75, "-E 9 -q": 9} {
		code, out, errs := typed(append([]string{"hold", "--socket", socket, "--pid", parent, "a"}, strings.Fields(flags)...)...)
		if code != want || out != "" || (errs == "") != strings.Contains(flags, "-q") {
			t.Errorf("%q: %d, %q, %q", flags, code, out, errs)
		}
	}
	if all := backgroundHolders(t, socket); len(all) > 0 {
		t.Errorf("backgroundHolders: %v", all)
	}
}

// Nobody needs the lock any more if the process ends during the wait.
func TestHoldForAProcessThatEndsMeanwhile(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	work := script(t, socket, "echo ready; exec sleep 60")
	work.line()
	p := start(t, socket, "hold", "--pid", fmt.Sprint(work.cmd.Process.Pid), "--wait", "1h", "a")
	await(t, a, "wait a")
	work.signal(unix.SIGKILL)
	_ = work.cmd.Wait()
	p.exits(76)
	p.says("has ended")
	await(t, a, "cancel")
}

func count(events []string, event string) (n int) {
	for _, e := range events {
		if e == event {
			n++
		}
	}
	return n
}
