package datadir

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// asUser calls f on a thread that belongs to user 4242, and has only these capabilities.
func asUser(t *testing.T, capabilities uint32, f func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0)
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 4242, 4242, 4242); errno != 0 { // only this thread
			err = errno
		}
		sets := [2]unix.CapUserData{{Effective: capabilities, Permitted: capabilities}}
		err = errors.Join(err, unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]))
		if err == nil {
			f()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		needs.LeaveOut(t, "the capabilities of a real root: "+err.Error())
	}
}

// openAsAStart opens what a start opens.
func openAsAStart(dataPath, auditPath string) error {
	log := slog.New(slog.DiscardHandler)
	events, err := audit.Open(auditPath, log)
	if err != nil {
		return err
	}
	events.Close()
	data, err := Open(dataPath)
	if err != nil {
		return err
	}
	defer data.Close()
	if _, err := os.Stat(data.File(memberFile)); err != nil {
		return nil
	}
	stores, err := hraft.OpenStores(data.RaftDir(), log)
	if err != nil {
		return err
	}
	return stores.Close()
}

func TestOwnerWatchAgreesWithAStart(t *testing.T) {
	for _, c := range []struct {
		change       string
		capabilities uint32
		tenant       bool
		rotated      bool   // the agent has another file open than the audit log
		unit         string // a directory that systemd manages
		want         string
	}{
		{change: "true"},
		{change: "chown 0 data; chmod 777 data", want: "/data belongs to user id 0"},
		{change: "chown 0 data; chmod 777 data", capabilities: 1<<unix.CAP_FOWNER | 1<<unix.CAP_DAC_OVERRIDE},
		{change: "chown 0 data; chmod 777 data", tenant: true, want: "/data belongs to user id 0"},
		{change: "install -m 600 /dev/null data/LOCK", tenant: true, want: "/LOCK: permission denied"},
		{change: "chown 0 data/raft", want: "/raft belongs to user id 0"},
		{change: "chown 0 data/raft; rm data/member"},
		{change: "chown 0 data/raft/snapshots", want: "/snapshots belongs to user id 0"},
		{change: "chown 0 data/raft", unit: "data", want: "/raft belongs to user id 0"},
		{change: "chown 0 data", unit: "data"},
		{change: "install -m 644 /dev/null logs/audit", want: "/logs/audit: permission denied"},
		{change: "install -m 644 /dev/null logs/audit", unit: "logs", want: "/logs/audit: permission denied"},
		{change: "install -m 644 /dev/null logs/audit; chgrp 4 logs", unit: "logs"},
		{change: "rm logs/audit; install -d -o 4242 logs/audit", want: "/logs/audit is a directory"},
		{change: "install -m 644 /dev/null logs/audit", rotated: true, want: "/logs/audit belongs to user id 0: give it to the agent's user (user id 4242); then send"},
		{change: "rm logs/audit; chown 0 logs", rotated: true, want: "events are not being written to it now"},
		{change: "rm logs/audit", rotated: true},
		{change: "rm logs/audit"},
		{change: "rm logs/audit; chown 0 logs", want: "/logs: permission denied"},
		{change: "rm -r logs", want: "/logs: no such file"},
		{change: "rm -r logs", unit: "logs"},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			dir, err := os.MkdirTemp("", "rl") // the other user could not reach t.TempDir
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			w := OwnerWatch{Dir: &Dir{path: filepath.Join(dir, "data")}, Tenant: c.tenant, AuditPath: filepath.Join(dir, "logs", "audit")}
			w.AuditWritesTo = func(os.FileInfo) bool { return !c.rotated }
			if c.unit != "" {
				w.Unit = []string{filepath.Join(dir, c.unit)}
			}
			setUp := exec.Command("sh", "-ec", "umask 22; mkdir -p logs data/raft/snapshots; touch logs/audit data/member; "+
				"chown -R 4242 .; "+c.change)
			setUp.Dir = dir
			if out, err := setUp.CombinedOutput(); err != nil {
				needs.LeaveOut(t, fmt.Sprintf("the right to give files away: %s", out))
			}
			var fault, start error
			asUser(t, c.capabilities, func() { fault, start = errors.Join(w.Faults()...), openAsAStart(w.Dir.path, w.AuditPath) })
			if (fault == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(fault), c.want) {
				t.Errorf("got %v, want %q", fault, c.want)
			}
			if c.unit == "" && (fault == nil) != (start == nil) {
				t.Errorf("the fault is %v, but a start ends with %v", fault, start)
			}
		})
	}
}
