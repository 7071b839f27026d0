//go:build linux && !portable

package runner

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// startFamily runs a script that prints the PID of a descendant. It returns the script's family, that
// PID, and the script's input and output.
func startFamily(t *testing.T, script string) (f *family, pid int, in io.Writer, out io.Reader) {
	t.Helper()
	if _, ok := (thread{os.Getpid(), os.Getpid()}).children(); !ok {
		needs.LeaveOut(t, "a kernel with CONFIG_PROC_CHILDREN")
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, _ = cmd.StdinPipe()
	out, _ = cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); _ = cmd.Wait() })
	if _, err := fmt.Fscanln(out, &pid); err != nil {
		t.Fatal(err)
	}
	self, _ := readStat(strconv.Itoa(cmd.Process.Pid))
	return &family{self: self}, pid, in, out
}

func hasPID(members []descendant, pid int) bool {
	return slices.ContainsFunc(members, func(d descendant) bool { return d.pid == pid })
}

// readsOf returns how many read system calls do makes.
func readsOf(t *testing.T, do func()) int {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	count := func() (reads int) {
		text, _ := os.ReadFile("/proc/thread-self/io")
		if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d", new(int64), new(int64), &reads); err != nil {
			needs.LeaveOut(t, "a kernel with CONFIG_TASK_IO_ACCOUNTING")
		}
		return reads
	}
	before := count()
	do()
	return count() - before
}

// A scan of /proc would read at least once for each of the host's other processes.
func TestSignalsReadNothingOfOtherProcesses(t *testing.T) {
	const others = 60
	startFamily(t, fmt.Sprintf("for i in $(seq %d); do sleep 60 & done; echo $!; wait", others))
	for name, send := range map[string]func(*job){
		"forward":   func(j *job) { j.forward(syscall.SIGTERM, false, false, clock()) },
		"terminate": func(j *job) { j.terminate(everybody) },
		"kill":      func(j *job) { j.kill(everybody) },
	} {
		t.Run(name, func(t *testing.T) {
			f, _, _, out := startFamily(t, "sleep 20 & echo $!; wait $!; echo $?")
			j := &job{family: f, ended: true, terminated: map[identity]bool{}, killDue: func() time.Duration { return never }}
			if reads := readsOf(t, func() { send(j) }); reads >= others {
				t.Errorf("%d reads for a job of one process", reads)
			}
			var status int
			if _, err := fmt.Fscanln(out, &status); status < 128 {
				t.Errorf("the process got no signal: status %d, %v", status, err)
			}
		})
	}
}

func TestSearchFindsAChildThatAListLacked(t *testing.T) {
	f, first, in, out := startFamily(t, "sleep 60 & echo $!; read line; sleep 60 & echo $!; wait")
	var second int
	s := f.search(func(d descendant) {
		if d.pid == first {
			_, _ = fmt.Fprintln(in)
			_, _ = fmt.Fscanln(out, &second)
		}
	})
	if len(s.found) != 2 || !hasPID(s.found, second) {
		t.Errorf("found %+v, want %d and %d", s.found, first, second)
	}
}

func TestSearchSparesAProcessThatReusedAListedPID(t *testing.T) {
	f, _, _, _ := startFamily(t, "sleep 60 & echo $!; wait")
	_, stranger, _, _ := startFamily(t, "sleep 60 & echo $!; wait")
	s := f.search(func(descendant) {})
	if s.addChildren(f.self.pid, []int{stranger}); hasPID(s.found, stranger) {
		t.Errorf("found %+v", s.found)
	}
}

func TestScanBelowAHiddenProcessEndsAtItsDeadline(t *testing.T) {
	f, child, _, _ := startFamily(t, "sleep 60 & echo $!; wait")
	s := &search{
		family: &family{}, visit: func(descendant) {}, hasLists: true, deadline: never, lists: map[thread][]int{},
		found: []descendant{{pid: f.self.pid, hidden: true}}, seen: map[int]bool{f.self.pid: true},
	}
	if s.scanBelowHidden(everybody, clock()); len(s.found) != 1 {
		t.Errorf("after the deadline, it found %+v", s.found)
	}
	if s.scanBelowHidden(everybody, never); len(s.found) != 2 || !hasPID(s.found, child) {
		t.Errorf("found %+v, want the child %d", s.found, child)
	}
}

// gVisor's lists of children have all threads of each child.
func TestSearchCountsAProcessOnceIfItsThreadsAreListed(t *testing.T) {
	var listed []int
	for _, thread := range slices.Backward(threadsOf(os.Getpid())) {
		listed = append(listed, thread.id)
	}
	s := &search{
		family: &family{}, visit: func(descendant) {}, ours: true, deadline: never,
		lists: map[thread][]int{}, seen: map[int]bool{os.Getppid(): true},
	}
	s.addChildren(os.Getppid(), listed)
	for _, id := range listed {
		if found := hasPID(s.found, id); found != (id == os.Getpid()) {
			t.Errorf("thread %d of process %d: found is %v", id, os.Getpid(), found)
		}
	}
}

func TestSearchEndsAtItsDeadline(t *testing.T) {
	f, _, _, _ := startFamily(t, "sleep 60 & echo $!; wait")
	if s := f.searchUntil(clock(), func(descendant) {}); len(s.found) != 0 {
		t.Errorf("found %+v", s.found)
	}
}
