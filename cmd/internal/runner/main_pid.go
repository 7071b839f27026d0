//go:build linux && !portable

package runner

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ExecCommand is the hidden command that calls Exec.
const ExecCommand = "__exec"

// pidVariables are systemd's variables that name the process for which its sockets and its watchdog
// are meant. Programs ignore both unless they find their own PID there.
var pidVariables = []string{"LISTEN_PID", "WATCHDOG_PID"}

// namesProcess reports whether one of pidVariables has this PID.
func namesProcess(environ []string, pid int) bool {
	return slices.ContainsFunc(pidVariables, func(name string) bool { return variable(environ, name) == strconv.Itoa(pid) })
}

// Exec replaces this process by the command, after putting its own PID into those of systemd's
// variables that name the runner. The warden cannot do that, because it learns the PID only after
// the fork. args are the runner's PID, the program's path and its argv. Exec returns only if it fails.
func Exec(args []string) (int, error) {
	runner, program, argv := args[0], args[1], args[2:]
	var env []string
	for _, v := range os.Environ() {
		switch name, value, _ := strings.Cut(v, "="); {
		case slices.Contains(pidVariables, name) && value == runner:
			env = append(env, name+"="+strconv.Itoa(os.Getpid()))
		case name != "LISTEN_PIDFDID": // it names the runner too, and is optional
			env = append(env, v)
		}
	}
	// Only the thread that calls exec survives, and the kernel keeps PDEATHSIG for each thread.
	runtime.LockOSThread()
	err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0, 0, 0)
	if err == nil {
		err = execute(program, argv, func(program string, argv []string) error { return syscall.Exec(program, argv, env) })
	}
	return statusOf(err), startError(program, err)
}
