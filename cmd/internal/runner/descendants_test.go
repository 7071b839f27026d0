//go:build linux && !portable

package runner

import (
	"bufio"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
)

// statLine returns a line of /proc/PID/stat for process 9, which ignores SIGINT.
func statLine(name, state, threads string) string {
	return "9 (" + name + ") " + state + " 1 77 78 0 -1 0 0 0 0 0 0 0 0 0 20 0 " + threads + " 0 555 0 0 0 0 0 0 0 0 0 0 2 0 0"
}

func TestParseStat(t *testing.T) {
	for _, c := range []struct {
		name, state, threads string
		exited               bool
	}{
		{"asleep", "S", "1", false},
		{"stopped", "T", "1", false},
		{"a zombie", "Z", "1", true},
		{"a first thread that ended", "Z", "3", false},
		{"being reaped", "X", "0", true},
	} {
		want := descendant{pid: 9, parent: 1, group: 77, session: 78, started: 555, ignored: 2, exited: c.exited}
		if got, ok := parseStat([]byte(statLine(c.name, c.state, c.threads))); !ok || got != want || !got.ignores(syscall.SIGINT) {
			t.Errorf("%s: %+v, %v", c.name, got, ok)
		}
	}
	for _, cut := range []string{"", "9 (sh) S 1 77"} {
		if got, ok := parseStat([]byte(cut)); ok {
			t.Errorf("%q: %+v", cut, got)
		}
	}
	if own, ok := readStat("self"); !ok || own.pid != os.Getpid() || own.group != syscall.Getpgrp() {
		t.Errorf("this process: %+v, %v", own, ok)
	}
}

// A process that is gone must never be mistaken for a later one with the same id.
func TestSignalSparesALaterProcess(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	later, _ := readStat(strconv.Itoa(cmd.Process.Pid))
	earlier := later
	earlier.started--
	earlier.signal(syscall.SIGKILL)
	later.signal(syscall.SIGTERM)
	_ = cmd.Wait()
	if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != syscall.SIGTERM {
		t.Errorf("it died of %v", got)
	}
}

// The death of an inner run's warden frees its lock, so it must outlive its job.
func TestInnerWardenIsKilledLast(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/"+WardenCommand, []byte("sleep 60 & echo began; wait; read line; exit 7"), 0o600); err != nil {
		t.Fatal(err)
	}
	inner := exec.CommandContext(t.Context(), "sh", WardenCommand)
	inner.Args[0], inner.Dir, inner.SysProcAttr = "raftlock", dir, &syscall.SysProcAttr{Setsid: true}
	in, err := inner.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := inner.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := inner.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	self, _ := readStat("self")
	(&family{self: self}).kill(func(d descendant) bool { return d.session == inner.Process.Pid })
	_ = in.Close() // only now, or the warden could exit before a wrong signal comes
	if err := inner.Wait(); inner.ProcessState.ExitCode() != 7 {
		t.Errorf("the warden did not see its job end: %v", err)
	}
}

// A hidden process gets a signal only while the parent under which it was found still has it.
func TestSignalToAHiddenProcess(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	descendant{pid: cmd.Process.Pid, parent: os.Getppid(), hidden: true}.signal(syscall.SIGKILL)
	descendant{pid: cmd.Process.Pid, parent: os.Getpid(), hidden: true}.signal(syscall.SIGTERM)
	_ = cmd.Wait()
	if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != syscall.SIGTERM {
		t.Errorf("it died of %v", got)
	}
}

// A clean-up that the job starts after a SIGTERM to its group has not had that signal, and still gets one.
func TestProcessThatMissedTheGroupsSignalIsTerminated(t *testing.T) {
	arrived := clock()
	cleanUp := exec.CommandContext(t.Context(), "sleep", "20")
	if err := cleanUp.Start(); err != nil {
		t.Fatal(err)
	}
	self, _ := readStat("self")
	j := &job{family: &family{self: self}, ended: true, terminated: map[identity]bool{}, killDue: clock}
	j.forward(syscall.SIGTERM, true, false, arrived)
	j.terminate(func(d descendant) bool { return d.pid == cleanUp.Process.Pid })
	_ = cleanUp.Wait()
	if got := cleanUp.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != syscall.SIGTERM {
		t.Errorf("it ended with %v", cleanUp.ProcessState)
	}
}
