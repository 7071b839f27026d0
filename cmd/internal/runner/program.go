//go:build linux || darwin

package runner

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/shell"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// execute runs a program with start. Like execvp(3), it gives a script without "#!" to the shell.
func execute(program string, argv []string, start func(program string, argv []string) error) error {
	err := start(program, argv)
	if err == syscall.ENOEXEC {
		err = start("/bin/sh", append([]string{"/bin/sh", program}, argv[1:]...))
	}
	return err
}

// lookup finds the program as a shell does, even if PATH is not set. It accepts a program
// in the current directory if PATH includes that directory.
func lookup(name string) (string, error) {
	if _, given := os.LookupEnv("PATH"); !given {
		_ = os.Setenv("PATH", "/usr/bin:/bin") // the default of execvp(3)
		defer func() { _ = os.Unsetenv("PATH") }()
	}
	program, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		err = nil
	}
	return program, err
}

// lookupError explains why lookup has failed.
func lookupError(name string, err error) error {
	next := "check the command's name and PATH"
	switch {
	case statusOf(err) == exitcode.NotRunnable:
		next = "the command must be an executable file"
	case strings.ContainsAny(name, " |&;<>$"):
		next = "to run a shell command line, write sh -c " + shell.Quote(name)
	}
	return fmt.Errorf("%s: %w; %s", name, errors.Unwrap(err), next) // an exec.Error repeats the name
}

// startError explains why a program that lookup has found did not start. The kernel reports a problem
// with the interpreter as if it were one with the program.
func startError(program string, err error) error {
	unusable := errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EACCES)
	if info, statErr := os.Stat(program); unusable && statErr == nil && info.Mode().IsRegular() {
		return fmt.Errorf("%s: %w; the file exists, so check its #! line, that it has no CRLF line endings, and that it can run on this system", program, err)
	}
	return fmt.Errorf("%s: %w", program, err)
}

// statusOf returns the exit status that shells use for a command that does not exist, or
// that cannot be executed.
func statusOf(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return exitcode.NotFound
	}
	return exitcode.NotRunnable
}

// exitCode returns the exit status as a shell would.
func exitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return exitcode.Signal + int(status.Signal())
	}
	return status.ExitStatus()
}

// environ returns the command's environment.
func (c *Config) environ(lock *raftlock.Lock, token uint64) []string {
	var env []string
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		switch name {
		case "RAFTLOCK_TOKEN", "RAFTLOCK_LOCK", "RAFTLOCK_SOCKET", permitVariable, runsVariable:
		default:
			env = append(env, v)
		}
	}
	if permit := lock.Permit(); permit >= 0 {
		env = append(env, permitVariable+"="+strconv.Itoa(permit))
	}
	return append(env, "RAFTLOCK_TOKEN="+strconv.FormatUint(token, 10), "RAFTLOCK_LOCK="+c.Lock, "RAFTLOCK_SOCKET="+absolute(c.socket()),
		runsVariable+"="+withRun(variable(os.Environ(), runsVariable), token))
}

// absolute returns a path that other processes can use, whatever their working directory.
func absolute(path string) string {
	whole, _ := filepath.Abs(path)
	return cmp.Or(whole, path)
}
