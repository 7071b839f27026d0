package processes

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A thread is an operating system thread that starts processes. They inherit its network
// namespace, and are killed when it ends.
type thread struct {
	work chan func()
	tid  int
}

// home is the thread in the run's own network namespace.
var home *thread

func newThread() *thread {
	h := &thread{work: make(chan func())}
	ready := make(chan struct{})
	go func() {
		// The thread is never unlocked. So it ends together with this goroutine, and its
		// processes and its namespace end with it.
		runtime.LockOSThread()
		h.tid = unix.Gettid()
		close(ready)
		for f := range h.work {
			f()
		}
	}()
	<-ready
	return h
}

func (h *thread) end() { close(h.work) }

// do calls f on the thread and waits for it.
func (h *thread) do(f func()) {
	done := make(chan struct{})
	h.work <- func() { f(); close(done) }
	<-done
}

func (h *thread) run(name string, args ...string) error {
	return h.feed("", name, args...)
}

// feed runs a command with text as its input, and waits for its end.
func (h *thread) feed(text, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(text)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	var err error
	h.do(func() { err = cmd.Start() })
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out.String())
	}
	return nil
}

// A process was started by a thread.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has been waited for
	// meant is true if a test has ended it on purpose.
	meant bool
}

// spawn says how to start a process.
type spawn struct {
	path string
	args []string
	part string // if path is this binary: for what it is started (partApplication and so on)
	in   *os.File
	out  *os.File // nil means that the output goes into log
	log  *os.File
	// pidNamespace makes it the first process of a new PID namespace.
	pidNamespace bool
	cage         *cage    // nil if it runs without one
	env          []string // variables besides those that every process gets
}

func (h *thread) start(t testing.TB, s spawn) *process {
	t.Helper()
	path, args, part := s.path, s.args, s.part
	attr := &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	if s.pidNamespace {
		path, args, part = self(t), append([]string{s.path}, s.args...), partInit
		attr.Cloneflags = unix.CLONE_NEWPID | unix.CLONE_NEWNS
	}
	var theirs, ours *os.File
	if s.cage != nil {
		path, args, part = self(t), append([]string{s.path}, s.args...), partCage
		var err error
		theirs, ours, err = doors()
		must(t, err)
	}
	cmd := exec.Command(path, args...)
	if theirs != nil {
		cmd.ExtraFiles = []*os.File{theirs}
	}
	cmd.Env, cmd.SysProcAttr = append(environment(), partEnv+"="+part, thenEnv+"="+s.part), attr
	cmd.Env = append(cmd.Env, s.env...)
	cmd.Stdout, cmd.Stderr = s.log, s.log
	if s.in != nil {
		cmd.Stdin = s.in
	}
	if s.out != nil {
		cmd.Stdout = s.out
	}
	var err error
	h.do(func() { err = cmd.Start() })
	if err != nil {
		t.Fatalf("start %s: %v", s.path, err)
	}
	p := &process{cmd: cmd, done: make(chan struct{})}
	if s.cage != nil {
		_ = theirs.Close()
		go func() {
			if err := s.cage.keep(ours); err != nil {
				complain(err)
			}
		}()
	}
	go func() {
		_ = cmd.Wait() // ignore the error: the log says how it ended, or the test has killed it
		close(p.done)
	}()
	return p
}

// environment returns the variables of this process, except those that would change
// settings of an agent or of the CLI without the test's knowledge.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(e string) bool {
		name, _, _ := strings.Cut(e, "=")
		return strings.HasPrefix(name, "RAFTLOCK_") && name != dirEnv || strings.HasPrefix(name, "OTEL_")
	})
}

func self(t testing.TB) string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return exe
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) signal(t testing.TB, s syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		t.Fatalf("signal %v to %s: %v", s, p.cmd.Path, err)
	}
}

// kill kills the process and waits for its end. It does no harm if the process has ended
// already.
func (p *process) kill() {
	p.meant = p.meant || p.running()
	_ = p.cmd.Process.Kill()
	<-p.done
}

// stop sends SIGSTOP and waits until the process has really stopped, which takes a moment.
func (p *process) stop(t testing.TB) {
	t.Helper()
	p.signal(t, unix.SIGSTOP)
	until(t, 10*time.Second, "the process is stopped", func() error {
		state, err := p.stat(0)
		if err == nil && state != "T" {
			err = fmt.Errorf("its state is %s", state)
		}
		return err
	})
}

func (p *process) running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// stat returns a field of /proc/PID/stat. Field 0 is the process's state.
func (p *process) stat(field int) (string, error) { return statOf(p.pid(), field) }

func statOf(pid, field int) (string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", err
	}
	// The process's name is in brackets and may contain any character, also spaces and
	// brackets. So skip everything up to the last bracket.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if field >= len(fields) {
		return "", fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	return fields[field], nil
}

// cpu returns the CPU time that the process has used, exact to a hundredth of a second.
func (p *process) cpu(t testing.TB) time.Duration {
	t.Helper()
	var ticks int64
	for _, field := range []int{11, 12} { // utime and stime
		text, err := p.stat(field)
		if err != nil {
			t.Fatal(err)
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

// until calls ask again and again until it returns no error. If the time is up before
// that, it ends the test.
func until(t testing.TB, within time.Duration, what string, ask func() error) {
	t.Helper()
	if err := eventually(within, ask); err != nil {
		t.Fatalf("not within %s: %s: %v", within, what, err)
	}
}

func eventually(within time.Duration, ask func() error) error {
	over := time.After(within)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ask()
		if err == nil {
			return nil
		}
		select {
		case <-over:
			return err
		case <-tick.C:
		}
	}
}

// pass lets some time pass, for example while a fault lasts. To wait for something to
// happen, use until.
func pass(d time.Duration) { <-time.After(d) }
