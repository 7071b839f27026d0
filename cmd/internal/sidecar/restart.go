//go:build linux || darwin

package sidecar

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// errRestartInPlace makes the agent re-exec itself. After a recovery, exiting would stop the container, and
// kill the CLI command that waits there for the restart. After a change of address, nobody may be there to restart it.
var errRestartInPlace = errors.New("restarting the agent")

// startAgain replaces this program with the one at path. It returns only if that fails.
func startAgain(path string) {
	// Go raises RLIMIT_NOFILE at startup, and even a failed Exec resets it. Restore the raised limit then.
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return
	}
	_ = syscall.Exec(path, os.Args, os.Environ())
	_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)
}

// ownPath resolves os.Args[0], and reports whether that file is still the running executable. Another path, such as
// /proc/self/exe, would change the name that ps shows and pkill looks for.
func ownPath() (path string, found bool) {
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return "", false
	}
	named, namedErr := os.Stat(path)
	running, runningErr := os.Stat("/proc/self/exe")
	return path, namedErr == nil && runningErr == nil && os.SameFile(named, running)
}
