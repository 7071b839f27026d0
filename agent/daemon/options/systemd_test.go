package options

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// listening returns the descriptor of a new listener, under the given name.
func listening(t *testing.T, network, name string) *os.File {
	t.Helper()
	at := "127.0.0.1:0"
	if network != "tcp" {
		at = filepath.Join(t.TempDir(), "s")
	}
	l, err := net.Listen(network, at)
	if err != nil {
		t.Fatal(err)
	}
	if u, ok := l.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false)
	}
	f, err := l.(interface{ File() (*os.File, error) }).File()
	_ = l.Close()
	if err != nil {
		t.Fatal(err)
	}
	return named(t, f, name)
}

// named returns a copy of f's descriptor, with a name like those that activation.Files
// gives.
func named(t *testing.T, f *os.File, name string) *os.File {
	t.Helper()
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	g := os.NewFile(uintptr(fd), name)
	t.Cleanup(func() { _ = g.Close() })
	return g
}

func TestHandedInSockets(t *testing.T) {
	for _, c := range []struct {
		name       string
		files      func(*testing.T) []*os.File
		app, admin bool
		wrong      string
	}{
		{"none", func(*testing.T) []*os.File { return nil }, false, false, ""},
		{"both", func(t *testing.T) []*os.File {
			return []*os.File{listening(t, "unix", "admin"), listening(t, "unix", "app")}
		}, true, true, ""},
		{"one", func(t *testing.T) []*os.File { return []*os.File{listening(t, "unix", "app")} }, true, false, ""},
		{"one without a name", func(t *testing.T) []*os.File { return []*os.File{listening(t, "unix", "LISTEN_FD_3")} }, true, false, ""},
		{"two without names", func(t *testing.T) []*os.File {
			return []*os.File{listening(t, "unix", "LISTEN_FD_3"), listening(t, "unix", "LISTEN_FD_4")}
		}, false, false, "FileDescriptorName"},
		{"a name that says nothing", func(t *testing.T) []*os.File { return []*os.File{listening(t, "unix", "raftlock.socket")} }, false, false, "FileDescriptorName"},
		{"one twice", func(t *testing.T) []*os.File {
			return []*os.File{listening(t, "unix", "app"), listening(t, "unix", "app")}
		}, false, false, "two"},
		{"a TCP port", func(t *testing.T) []*os.File { return []*os.File{listening(t, "tcp", "app")} }, false, false, "path"},
		{"no socket", func(t *testing.T) []*os.File {
			f, err := os.Open(os.DevNull)
			if err != nil {
				t.Fatal(err)
			}
			return []*os.File{named(t, f, "app")}
		}, false, false, "ListenStream"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var o Options
			err := o.activate(c.files(t))
			defer o.CloseActivated()
			if c.wrong != "" {
				if err == nil || !strings.Contains(err.Error(), c.wrong) {
					t.Errorf("%v does not say %s", err, c.wrong)
				}
				return
			}
			if err != nil || (o.AppListener != nil) != c.app || (o.AdminListener != nil) != c.admin {
				t.Errorf("%v, %v, %v", o.AppListener, o.AdminListener, err)
			}
		})
	}
}

// The number in LISTEN_FDS is checked before it is used, because the library would create
// that many files.
func TestManyHandedInAreRefused(t *testing.T) {
	t.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
	t.Setenv("LISTEN_FDNAMES", "app")
	t.Setenv("LISTEN_FDS", strconv.Itoa(listenFDsMax+1))
	var o Options
	// No files were created, so none of this process's own descriptors was closed.
	if err := o.FromSystemd(); err == nil || !strings.Contains(err.Error(), "LISTEN_FDS") {
		t.Errorf("FromSystemd: %v", err)
	}
}
