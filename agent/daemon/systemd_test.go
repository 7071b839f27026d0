package daemon

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// manager is the other end of NOTIFY_SOCKET.
type manager struct {
	t    *testing.T
	conn *net.UnixConn
	said []string
}

func manage(t *testing.T, watchdog time.Duration) *manager {
	t.Helper()
	path := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", strconv.FormatInt(watchdog.Microseconds(), 10))
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getpid()))
	return &manager{t: t, conn: conn}
}

// await reads until the service manager gets this state.
func (m *manager) await(state string) {
	m.t.Helper()
	if err := m.conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		m.t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	for {
		n, err := m.conn.Read(buffer)
		if err != nil {
			m.t.Fatalf("not told %s, but %q: %v", state, m.said, err)
		}
		m.said = append(m.said, string(buffer[:n]))
		if string(buffer[:n]) == state {
			return
		}
	}
}

func TestServiceManagerIsTold(t *testing.T) {
	m := manage(t, 300*time.Millisecond)
	o := alone(t)
	if err := o.FromSystemd(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES"} {
		if value, ok := os.LookupEnv(name); ok {
			t.Errorf("a child would inherit %s=%s", name, value)
		}
	}
	stop := start(t, o)
	m.await("READY=1")
	m.await("STATUS=leader, 0 sessions")
	m.await("WATCHDOG=1")
	m.await("WATCHDOG=1")
	stop()
	m.await("STOPPING=1")
}

// If a variable cannot be used, the agent must not start without a watchdog.
func TestBadNotificationIsRefused(t *testing.T) {
	for name, value := range map[string]string{"NOTIFY_SOCKET": "/nowhere/at/all", "WATCHDOG_USEC": "soon"} {
		t.Run(name, func(t *testing.T) {
			manage(t, time.Second)
			t.Setenv(name, value)
			var o options.Options
			if err := o.FromSystemd(); err == nil || !strings.HasPrefix(err.Error(), "service notification: ") {
				t.Errorf("FromSystemd: %v", err)
			}
		})
	}
}

// activatedSocket returns a listener like those from systemd, which leave their file behind.
func activatedSocket(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "s"), Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	return l
}

// A socket that was handed in is served instead of the path, and its file stays.
func TestHandedInSocketIsServed(t *testing.T) {
	o := alone(t)
	o.AppListener = activatedSocket(t)
	path := o.AppListener.Addr().String()
	stop := start(t, o)
	c, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	if _, err := os.Stat(o.Socket); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("--socket was made as well: %v", err)
	}
	stop()
	if _, err := os.Stat(path); err != nil {
		t.Errorf("the file is gone: %v", err)
	}
}

// Open takes the listeners over, even if it fails.
func TestOpenClosesWhatWasHandedIn(t *testing.T) {
	for name, change := range map[string]func(*options.Options){
		"invalid":          func(o *options.Options) { o.Expect = 2 },
		"a missing folder": func(o *options.Options) { o.AdminSocket = filepath.Join(o.DataDir, "none", "s") },
	} {
		t.Run(name, func(t *testing.T) {
			o := alone(t)
			o.AppListener = activatedSocket(t)
			change(&o)
			if _, err := Open(o); err == nil {
				t.Fatal("it opened")
			}
			if _, err := o.AppListener.Accept(); !errors.Is(err, net.ErrClosed) {
				t.Errorf("still open: %v", err)
			}
		})
	}
}
