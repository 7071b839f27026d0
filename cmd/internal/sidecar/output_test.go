package sidecar

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// asAgent is the variable that turns the test binary into the program itself.
const asAgent = "TEST_AS_AGENT"

func TestMain(m *testing.M) {
	if os.Getenv(asAgent) != "" {
		os.Exit(Main())
	}
	os.Exit(m.Run())
}

// inTime is how long one step of these tests may take on a busy machine.
const inTime = 30 * time.Second

// agent is an agent that runs in a process of its own.
type agent struct {
	t      *testing.T
	cmd    *exec.Cmd
	dir    string
	socket string
	ended  chan struct{}
}

// start runs "raftlock-sidecar --dev" until the test ends, with these files as its
// standard output and standard error. The agent logs as much as it can.
func start(t *testing.T, stdout, stderr *os.File, env ...string) *agent {
	t.Helper()
	return startWith(t, stdout, stderr, env, "--log-level", "debug")
}

func startWith(t *testing.T, stdout, stderr *os.File, env []string, flags ...string) *agent {
	t.Helper()
	return startThrough(t, nil, stdout, stderr, env, flags...)
}

// startThrough starts the agent through a command that execs its further arguments.
func startThrough(t *testing.T, command []string, stdout, stderr *os.File, env []string, flags ...string) *agent {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	a := &agent{t: t, dir: dir, socket: filepath.Join(dir, "raftlock.sock"), ended: make(chan struct{})}
	args := slices.Concat(command, []string{os.Args[0], "--dev", "--dev-dir", dir}, flags)
	a.cmd = exec.Command(args[0], args[1:]...)
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, envPrefix) })
	a.cmd.Env = append(append(inherited, asAgent+"=1"), env...)
	a.cmd.Stdout, a.cmd.Stderr = stdout, stderr
	if err := a.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = a.cmd.Wait()
		close(a.ended)
	}()
	t.Cleanup(func() {
		_ = a.cmd.Process.Kill()
		<-a.ended
		_ = os.RemoveAll(dir)
	})
	a.serves()
	return a
}

// call sends a request of the JSON API. An answer other than 200 is an error.
func (a *agent) call(request, body string) error {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", a.socket)
		},
	}, Timeout: inTime}
	r, err := client.Post("http://agent/locks/"+request, "application/json", strings.NewReader(body))
	if err != nil {
		return err
	}
	_ = r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return errors.New(r.Status)
	}
	return nil
}

// serves waits until the agent grants a lock.
func (a *agent) serves() {
	a.t.Helper()
	over := time.After(inTime)
	for {
		err := a.call("acquire", `{"key":"k","owner":"o","request_id":"serves","ttl":"30s"}`)
		if err == nil {
			return
		}
		select {
		case <-over:
			a.t.Fatalf("the agent does not serve: %v", err)
		case <-a.ended:
			a.t.Fatalf("the agent ended: %v", a.cmd.ProcessState)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (a *agent) signal(s syscall.Signal) {
	a.t.Helper()
	if err := a.cmd.Process.Signal(s); err != nil {
		a.t.Fatal(err)
	}
}

// stops checks that the agent ends cleanly after SIGTERM.
func (a *agent) stops() {
	a.t.Helper()
	a.signal(unix.SIGTERM)
	a.ends("exit status 0")
}

func (a *agent) ends(how string) {
	a.t.Helper()
	select {
	case <-a.ended:
		if got := a.cmd.ProcessState.String(); got != how {
			a.t.Errorf("it ended with %q, not %q", got, how)
		}
	case <-time.After(inTime):
		a.t.Fatal("it does not end")
	}
}

func pipe(t *testing.T) (read, write *os.File) {
	t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = read.Close(), write.Close() })
	return read, write
}

// full returns the write end of a pipe that is full.
func full(t *testing.T) *os.File {
	t.Helper()
	_, write := pipe(t)
	size, err := unix.FcntlInt(write.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = write.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return write
}

// The agent serves and stops whatever happens to its output. For example, a container's
// log driver can block, "| head -3" exits early, and a disk can be full.
func TestOutputThatIsNotTaken(t *testing.T) {
	needs.Slow(t)
	for _, c := range []struct {
		name string
		file func(*testing.T) *os.File
	}{
		{"a full pipe", full},
		{"a pipe without a reader", func(t *testing.T) *os.File {
			read, write := pipe(t)
			_ = read.Close()
			return write
		}},
		{"a full disk", func(t *testing.T) *os.File {
			f, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = f.Close() })
			return f
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := c.file(t)
			// The exporter itself prints spans to standard output.
			a := start(t, f, f, "OTEL_TRACES_EXPORTER=console", "OTEL_BSP_SCHEDULE_DELAY=10")
			for range 3 {
				a.serves()
			}
			a.stops()
		})
	}
}

// A crash prints all stacks, and they are longer than a pipe can hold. The process must
// end nevertheless, so that it can be started again.
func TestCrashEndsThoughNobodyReads(t *testing.T) {
	f := full(t)
	a := start(t, f, f)
	over := time.After(inTime)
	for path := ""; path != os.DevNull; { // after a second, the agent notices that nobody reads
		path, _ = os.Readlink(filepath.Join("/proc", strconv.Itoa(a.cmd.Process.Pid), "fd", "2"))
		select {
		case <-over:
			t.Fatalf("standard error is still %s", path)
		case <-time.After(20 * time.Millisecond):
		}
	}
	a.signal(unix.SIGQUIT)
	a.ends("exit status 2")
}

// Services sometimes get signals that are not meant to end them. The agent must survive
// these.
func TestSignalsThatEndNothing(t *testing.T) {
	read, write := pipe(t)
	a := start(t, write, write)
	_ = write.Close() // so that the reader sees when the agent ends
	lines := make(chan string, 100)
	go func() {
		defer close(lines)
		for in := bufio.NewScanner(read); in.Scan(); {
			if strings.Contains(in.Text(), "SIGHUP") {
				lines <- in.Text()
			}
		}
	}()
	for _, s := range []syscall.Signal{unix.SIGPIPE, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM, unix.SIGHUP} {
		a.signal(s)
	}
	if line := <-lines; !strings.Contains(line, "nothing to do") {
		t.Errorf("after SIGHUP it says %q", line)
	}
	a.serves()
	a.stops()
}

// logrotate renames the log file and sends SIGHUP.
func TestHangupOpensTheLogFileAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	a := start(t, f, f)
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	a.signal(unix.SIGHUP)
	over := time.After(inTime)
	for text := []byte(nil); !strings.Contains(string(text), "log file opened again"); text, err = os.ReadFile(path) {
		select {
		case <-over:
			t.Fatalf("the new file: %v\n%s", err, text)
		case <-time.After(20 * time.Millisecond):
		}
	}
	a.serves()
	a.stops()
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "msg=stopped") {
		t.Errorf("the new file: %v\n%s", err, text)
	}
}

// If an agent crashes and somebody reads its output, the crash is printed there.
func TestCrashIsPrinted(t *testing.T) {
	read, write := pipe(t)
	a := start(t, write, write)
	_ = write.Close()
	said := make(chan string)
	go func() {
		text, _ := io.ReadAll(read)
		said <- string(text)
	}()
	a.signal(unix.SIGQUIT)
	if text := <-said; !strings.Contains(text, "SIGQUIT") || !strings.Contains(text, "goroutine 1 ") {
		t.Errorf("it left no stacks:\n%s", text)
	}
	a.ends("exit status 2")
}
