//go:build linux && !portable

package runner

import (
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// With the mount option hidepid, /proc hides the processes of other users, and also a user's own
// processes that are not dumpable: programs with a file capability or a set-id bit, and ssh-agent.
// Their parents still list them as children. Their own visible children are found by a scan of /proc. A
// hidden one is found only when its parent has exited, and this process has adopted it.

// describeHidden returns what system calls tell about a hidden process. It returns false if the
// process is gone.
func (f *family) describeHidden(pid, parent int) (descendant, bool) {
	d := descendant{pid: pid, parent: parent, group: -1, session: -1, hidden: true, ownChild: parent == f.self.pid}
	group, err := unix.Getpgid(pid)
	if err == unix.ESRCH {
		return d, false
	}
	if group == f.group {
		d.group = f.self.group
	}
	if session, _ := unix.Getsid(pid); session == f.session {
		d.session = f.self.session
	}
	if pidfd, err := unix.PidfdOpen(pid, 0); err == nil {
		d.exited = hasEnded(uintptr(pidfd))
		_ = unix.Close(pidfd)
	}
	return d, true
}

// signalHidden is signal for a hidden process. Its start time is unknown, so its parent must confirm
// that the PID was not reused. The PID of an own child is not reused before this process reaps it.
func (d descendant) signalHidden(signals []syscall.Signal) {
	process, _ := os.FindProcess(d.pid) // never fails on Linux; it opens a pidfd if it can
	defer func() { _ = process.Release() }()
	if d.ownChild || slices.Contains(childrenOf(d.parent), d.pid) {
		for _, s := range signals {
			_ = process.Signal(s)
		}
	}
}
