package clients

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// patience limits each wait. A command may have to download and compile its dependencies.
const patience = 5 * time.Minute

// A program is a process whose output the test can read while it runs. It ends with the test.
type program struct {
	*devagent.Process
	t   *testing.T
	cmd *exec.Cmd
	log string // the file with its standard output and error
}

func startProgram(t *testing.T, cmd *exec.Cmd) program {
	t.Helper()
	log, err := os.CreateTemp(t.TempDir(), "")
	must(t, err)
	defer func() { _ = log.Close() }()
	cmd.Stdout, cmd.Stderr = log, log
	process, err := devagent.Spawn(cmd)
	must(t, err)
	t.Cleanup(process.Kill)
	return program{process, t, cmd, log.Name()}
}

func (p program) output() string {
	text, err := os.ReadFile(p.log)
	must(p.t, err)
	return string(text)
}

// await waits for something that the program has to do before it exits.
func (p program) await(what string, happened func() bool) {
	p.t.Helper()
	late := time.After(patience)
	for !happened() {
		select {
		case <-time.After(50 * time.Millisecond):
			continue
		case <-p.Done():
		case <-late:
		}
		if !happened() {
			p.t.Fatalf("waited in vain for %s from %s:\n%s", what, p.cmd, p.output())
		}
	}
}

// prints waits until the output has matched the patterns in this order.
func (p program) prints(patterns ...string) {
	p.t.Helper()
	all := regexp.MustCompile("(?m)" + strings.Join(patterns, "(?s:.*)"))
	p.await(strconv.Quote(all.String()), func() bool { return all.MatchString(p.output()) })
}

// exits waits for an exit with this status, and then expects the patterns in the output.
func (p program) exits(status int, patterns ...string) {
	p.t.Helper()
	select {
	case <-p.Done():
	case <-time.After(patience):
		p.t.Fatalf("%s has not exited:\n%s", p.cmd, p.output())
	}
	if p.cmd.ProcessState.ExitCode() != status {
		p.t.Fatalf("%s: %v, want status %d:\n%s", p.cmd, p.cmd.ProcessState, status, p.output())
	}
	p.prints(patterns...)
}

// token waits for the first token that the program prints.
func (p program) token() uint64 {
	p.t.Helper()
	p.prints(shownToken.String() + "\n")
	token, err := strconv.ParseUint(shownToken.FindStringSubmatch(p.output())[1], 10, 64)
	must(p.t, err)
	return token
}
