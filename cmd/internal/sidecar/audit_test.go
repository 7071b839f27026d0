package sidecar

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/local/audit"
)

// logrotate renames the audit log and sends SIGHUP. What happens later is in a new file.
func TestAuditLog(t *testing.T) {
	read, write := pipe(t)
	path := filepath.Join(t.TempDir(), "audit.log")
	a := startWith(t, write, write, nil, "--audit-log", path, "--log-level", "info")
	// The agent writes its log a moment after it has answered.
	for over := time.After(inTime); ; {
		if text, err := os.ReadFile(path); err == nil && strings.HasSuffix(string(text), "\n") {
			break
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-over:
			t.Fatal("no line in the audit log")
		}
	}
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	a.signal(unix.SIGHUP)
	in := make([]byte, 1<<16)
	for text := ""; !strings.Contains(text, "audit log opened again"); {
		n, err := read.Read(in)
		if err != nil {
			t.Fatal(err)
		}
		if text += string(in[:n]); strings.Contains(text, "SIGHUP: nothing to do") {
			t.Error(text)
		}
	}
	if err := a.call("release", `{"key":"k","owner":"o"}`); err != nil {
		t.Fatal(err)
	}
	a.stops()
	for name, want := range map[string]string{path + ".1": audit.Took, path: audit.Released} {
		text, err := os.ReadFile(name)
		var x audit.Line
		if err := json.Unmarshal(text, &x); err != nil {
			t.Fatalf("%s: %q, %v", name, text, err)
		}
		if err != nil || x.Event.What != want || x.Lock != "k" || x.Owner != "o" || x.Token == 0 || int(x.PID) != os.Getpid() ||
			!strings.HasPrefix(filepath.Base(os.Args[0]), x.Command) || !strings.HasPrefix(x.User, "uid:") {
			t.Errorf("%s: %s, %v", name, text, err)
		}
	}
}

// The agent serves and stops although nobody reads its audit log.
func TestAuditLogThatIsNotTaken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	size, err := unix.FcntlInt(f.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = f.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	_, write := pipe(t)
	a := startWith(t, write, write, nil, "--audit-log", path)
	for range 3 {
		a.serves()
	}
	a.stops()
}
