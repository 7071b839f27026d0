//go:build linux && !portable

package runner

import (
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasOutput reports whether a process has this process's standard output or standard error open,
// which are the job's too. A daemon closes them; a process that only left the login session, as
// under su, does not. The error means that /proc does not show the process's descriptors.
//
// It compares the links in /proc, because stat could hang on a network file system.
func (d descendant) hasOutput() (bool, error) {
	if d.hidden {
		return false, os.ErrPermission
	}
	dir := "/proc/" + strconv.Itoa(d.pid) + "/fd/"
	open, err := os.ReadDir(dir)
	if os.IsPermission(err) {
		return false, err
	}
	outputs := map[int]string{}
	for _, own := range []int{syscall.Stdout, syscall.Stderr} {
		outputs[own], _ = os.Readlink("/proc/self/fd/" + strconv.Itoa(own))
	}
	for _, entry := range open {
		target, err := os.Readlink(dir + entry.Name())
		if os.IsPermission(err) {
			return false, err
		}
		fd, _ := strconv.Atoi(entry.Name())
		if err != nil || fd == syscall.Stdin { // on a terminal, the input is the same file as the output
			continue
		}
		for own, output := range outputs {
			if target == output && d.inherited(fd, own, target) {
				return true, nil
			}
		}
	}
	return false, nil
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
