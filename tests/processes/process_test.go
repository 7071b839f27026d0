package processes

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

var (
	must  = devagent.Must
	until = devagent.Until
)

// spawn says how to start a process.
type spawn struct {
	path string
	args []string
	part string // if path is this binary: for what it is started (partApplication and so on)
	in   *os.File
	out  *os.File // nil means that the output goes into log
	log  string   // the file to which its output is appended; by default, that goes to our standard error
	on   namespace
	// pidNamespace makes it the first process of a new PID namespace.
	pidNamespace bool
	cage         *cage    // nil if it runs without one
	env          []string // variables besides those that every process gets
}

// start starts a program other than an agent.
func start(t testing.TB, s spawn) *devagent.Process {
	t.Helper()
	log := os.Stderr
	if s.log != "" {
		var err error
		log, err = os.OpenFile(s.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		must(t, err)
		defer log.Close()
	}
	cmd := exec.Command(s.path, s.args...)
	cmd.Stdout, cmd.Stderr = log, log
	p, err := s.spawn(cmd)
	must(t, err)
	return p
}

// spawn is devagent.Spawn in the namespaces and the cage of s.
func (s spawn) spawn(cmd *exec.Cmd) (*devagent.Process, error) {
	words, part := cmd.Args, s.part
	if s.pidNamespace {
		words, part = append([]string{self}, cmd.Args...), partInit
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	}
	if s.cage != nil {
		words, part = append([]string{self}, cmd.Args...), partCage
		theirs, ours, err := doors()
		if err != nil {
			return nil, err
		}
		defer theirs.Close()
		cmd.ExtraFiles = []*os.File{theirs}
		go func() {
			if err := s.cage.keep(ours); err != nil {
				complain(err)
			}
		}()
	}
	whole := s.on.command(words...)
	cmd.Path, cmd.Args, cmd.Err = whole.Path, whole.Args, whole.Err
	cmd.Env = slices.Concat(environment(), []string{partEnv + "=" + part, thenEnv + "=" + s.part}, s.env)
	if s.in != nil {
		cmd.Stdin = s.in
	}
	if s.out != nil {
		cmd.Stdout = s.out
	}
	return devagent.Spawn(cmd)
}

// environment returns the variables of this process, except those that would change
// settings of an agent or of the CLI without the test's knowledge.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(e string) bool {
		name, _, _ := strings.Cut(e, "=")
		return strings.HasPrefix(name, "RAFTLOCK_") && name != dirEnv || strings.HasPrefix(name, "OTEL_")
	})
}

// self is the path of this binary.
var self, _ = os.Executable()

// send sends a signal to a process, but not to its children.
func send(t testing.TB, p *devagent.Process, s syscall.Signal) {
	t.Helper()
	must(t, p.Cmd.Process.Signal(s))
}

// statOf returns a field of /proc/PID/stat. Field 0 is the process's state.
func statOf(pid, field int) (string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", err
	}
	// The process's name is in brackets and may contain any character, also spaces and
	// brackets. So skip everything up to the last bracket.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if field >= len(fields) {
		return "", fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	return fields[field], nil
}

// cpu returns the CPU time that the agent has used, exact to a hundredth of a second.
func (a *agent) cpu(t testing.TB) time.Duration {
	t.Helper()
	var ticks int64
	for _, field := range []int{11, 12} { // utime and stime
		text, err := statOf(a.PID(), field)
		must(t, err)
		n, err := strconv.ParseInt(text, 10, 64)
		must(t, err)
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

// pass lets some time pass, for example while a fault lasts. To wait for something to
// happen, use until.
func pass(d time.Duration) { <-time.After(d) }
