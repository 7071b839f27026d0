package hraft

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// asNobody calls f on a thread that belongs to the user nobody, and has only these capabilities.
func asNobody(t *testing.T, capabilities uint32, f func()) {
	t.Helper()
	const nobody = 65534
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0)
		// unix.Setresuid would change all threads.
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, nobody, nobody, nobody); errno != 0 {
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

// The file and its directory are root's, and closed to everybody else.
func TestCheckAccessCountsCapabilities(t *testing.T) {
	if !needs.Root(t, "access by capabilities") {
		return
	}
	path := filepath.Join(t.TempDir(), "raft.db")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(filepath.Dir(path), 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name         string
		capabilities uint32
		mode         uint32
		allowed      bool
	}{
		{"read without capabilities", 0, unix.R_OK, false},
		{"read with CAP_DAC_READ_SEARCH", 1 << unix.CAP_DAC_READ_SEARCH, unix.R_OK, true},
		{"write with CAP_DAC_READ_SEARCH", 1 << unix.CAP_DAC_READ_SEARCH, unix.R_OK | unix.W_OK, false},
		{"write with CAP_DAC_OVERRIDE", 1 << unix.CAP_DAC_OVERRIDE, unix.R_OK | unix.W_OK, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			asNobody(t, c.capabilities, func() {
				if err := CheckAccess(path, c.mode); (err == nil) != c.allowed {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
