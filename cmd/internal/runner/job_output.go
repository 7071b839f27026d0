//go:build linux && !portable

package runner

import (
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// isDaemon reports whether a process has closed the job's standard output and standard
// error, which are this process's too. One that only left the login session, as under su, has not.
// A zombie is no daemon either: it may have forked one that has the output. If /proc does not show
// the descriptors, as for ssh-agent, only a process that leads its own session is one.
//
// It compares the links in /proc, because stat could hang on a network file system.
func (d descendant) isDaemon() bool {
	if d.hidden || d.exited {
		return false
	}
	leads := d.session == d.pid
	dir := "/proc/" + strconv.Itoa(d.pid) + "/fd/"
	open, err := os.ReadDir(dir)
	if err != nil {
		return os.IsPermission(err) && leads
	}
	outputs := map[int]string{}
	for _, own := range []int{syscall.Stdout, syscall.Stderr} {
		outputs[own], _ = os.Readlink("/proc/self/fd/" + strconv.Itoa(own))
	}
	for _, entry := range open {
		target, err := os.Readlink(dir + entry.Name())
		if os.IsPermission(err) {
			return leads
		}
		fd, _ := strconv.Atoi(entry.Name())
		if err != nil || fd == syscall.Stdin { // on a terminal, the input is the same file as the output
			continue
		}
		for own, output := range outputs {
			if target == output && d.inherited(fd, own, target) {
				return false
			}
		}
	}
	return true
}

// inherited reports whether the process's descriptor fd is a copy of this process's descriptor own.
// Both lead to target. A daemon that opens /dev/null or the job's log file for itself has no copy.
func (d descendant) inherited(fd, own int, target string) bool {
	if !strings.HasPrefix(target, "/") { // a pipe or a socket
		return true
	}
	if procIsOurs() {
		const kcmpFile = 0
		order, _, err := unix.Syscall6(unix.SYS_KCMP, uintptr(os.Getpid()), uintptr(d.pid), kcmpFile, uintptr(own), uintptr(fd), 0)
		if err == 0 {
			return order == 0
		}
	}
	return target != os.DevNull // a container may forbid kcmp
}
