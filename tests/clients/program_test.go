package clients

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// patience limits each wait. A command may have to download and compile its dependencies.
const patience = 10 * time.Minute

// A program is a process whose output the test can read while it runs. It ends with the test.
type program struct {
	*devagent.Process
	t *testing.T
}

func startProgram(t *testing.T, cmd *exec.Cmd) program { return program{devagent.Run(t, cmd), t} }

// await waits for something that the program has to do before it exits.
func (p program) await(what string, happened func() bool) {
	p.t.Helper()
	var done bool
	devagent.Happens(patience, func() bool {
		exited := !p.Running()
		done = happened()
		return done || exited
	})
	if !done {
		p.t.Fatalf("waited in vain for %s from %s", what, p.Cmd)
	}
}

// prints waits until the output has matched the patterns in this order.
func (p program) prints(patterns ...string) {
	p.t.Helper()
	all := regexp.MustCompile("(?m)" + strings.Join(patterns, "(?s:.*)"))
	p.await(strconv.Quote(all.String()), func() bool { return all.MatchString(p.Log()) })
}

// exits waits for an exit with this status, and then expects the patterns in the output.
func (p program) exits(status int, patterns ...string) {
	p.t.Helper()
	if !p.Exits(patience) {
		p.t.Fatalf("%s has not exited", p.Cmd)
	}
	if p.Cmd.ProcessState.ExitCode() != status {
		p.t.Fatalf("%s: %v, want status %d", p.Cmd, p.Cmd.ProcessState, status)
	}
	p.prints(patterns...)
}

// token waits for the first token that the program prints.
func (p program) token() uint64 {
	p.t.Helper()
	p.prints(shownToken.String() + "\n")
	token, err := strconv.ParseUint(shownToken.FindStringSubmatch(p.Log())[1], 10, 64)
	must(p.t, err)
	return token
}
