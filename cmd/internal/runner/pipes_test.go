//go:build linux && !portable

package runner

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// startPipeline starts "sleep | cat" as children of this process, which keeps no end of their pipe. The
// channel is closed when cat has exited.
func startPipeline(t *testing.T) (f *family, writer *exec.Cmd, readerEnded chan struct{}) {
	t.Helper()
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	defer out.Close()
	writer, reader := exec.CommandContext(t.Context(), "sleep", "60"), exec.CommandContext(t.Context(), "cat")
	writer.Stdout, reader.Stdin = out, in
	for _, cmd := range []*exec.Cmd{writer, reader} {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	readerEnded = make(chan struct{})
	go func() { _ = reader.Wait(); close(readerEnded) }()
	t.Cleanup(func() { _ = writer.Wait(); <-readerEnded })
	self, _ := readStat("self")
	return &family{self: self}, writer, readerEnded
}

func TestHeldPipeEndsAtItsRelease(t *testing.T) {
	f, writer, readerEnded := startPipeline(t)
	release := f.holdPipes(everybody, never)
	startPipeline(t) // these processes must not inherit the pipe
	_ = writer.Process.Kill()
	if _ = writer.Wait(); closedBy(readerEnded, clock()+100*time.Millisecond) {
		t.Error("the input ended with its writer")
	}
	if release(); !closedBy(readerEnded, clock()+20*time.Second) {
		t.Error("the input did not end")
	}
}

func TestWhichSignalsHoldPipes(t *testing.T) {
	holds := func(t *testing.T, send func(*heldRun)) bool {
		t.Helper()
		f, _, _ := startPipeline(t)
		j := &job{family: f, ended: true, terminated: map[identity]bool{}, killDue: clock}
		send(&heldRun{warden: &warden{run: &run{}}, job: j, killAt: never, alarmAt: never})
		return f.pipesClosed != nil
	}
	for name, send := range map[string]func(*heldRun){
		"a forwarded signal": func(h *heldRun) { h.obey(order{Forward: syscall.SIGHUP}) },
		"SIGTERM":            func(h *heldRun) { h.terminate(everybody) },
		"SIGKILL":            func(h *heldRun) { h.killAt = clock(); h.kill() },
	} {
		t.Run(name, func(t *testing.T) {
			for range 3 { // the host may be too busy in one try
				if holds(t, send) {
					return
				}
			}
			t.Error("the pipes were not held")
		})
	}
	for name, send := range map[string]func(*heldRun){
		"a starved SIGTERM":      func(h *heldRun) { h.starvedUntil = never; h.terminate(everybody) },
		"a starved SIGKILL":      func(h *heldRun) { h.killAt, h.starvedUntil = clock(), never; h.kill() },
		"another signal":         func(h *heldRun) { h.obey(order{Forward: syscall.SIGUSR1}) },
		"a signal to the group":  func(h *heldRun) { h.obey(order{Forward: syscall.SIGTERM, SentToGroup: true}) },
		"processes that live on": func(h *heldRun) { h.terminate(func(descendant) bool { return false }) },
		"no time for SIGTERM":    func(h *heldRun) { h.alarmAt = clock(); h.terminate(everybody) },
		"a late SIGKILL":         func(h *heldRun) { h.killAt = clock() - pipeTimeMax; h.kill() },
		"after a slow SIGTERM":   func(h *heldRun) { h.killAt, h.stopTook = clock(), pipeTimeMax; h.kill() },
		"the lock is gone":       func(h *heldRun) { h.killAt, h.gone = clock()-pipeTimeUrgent, true; h.kill() },
		"a repeated SIGKILL":     func(h *heldRun) { h.killAt, h.killed = clock(), true; h.kill() },
	} {
		t.Run(name, func(t *testing.T) {
			if holds(t, send) {
				t.Error("the pipes were held")
			}
		})
	}
}

func TestInheritedPipesAreNotOpened(t *testing.T) {
	f, _, _, _ := startFamily(t, "sleep 60 & echo $!; wait")
	if pipes := f.findPipes(everybody, never); len(pipes) != 0 {
		t.Errorf("found %+v", pipes[0])
	}
}

func TestDescriptorThatLeadsElsewhereByNowIsNotOpened(t *testing.T) {
	if fd, ok := (&pipe{name: "pipe:[1]", links: []string{os.DevNull}}).open(); ok {
		_ = unix.Close(fd)
		t.Error("it opened a device")
	}
}
