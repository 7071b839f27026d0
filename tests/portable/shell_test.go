//go:build linux || darwin

package portable

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const root = "../.."

// patience limits every wait. It is shorter than the TTL of a killed holder, so no test passes by an expiry.
const patience = 25 * time.Second

var bin string

var must = devagent.Must

func startAgent(t *testing.T) *devagent.Agent {
	t.Helper()
	needs.Long(t)
	t.Parallel()
	return devagent.Start(t, bin, "--http=") // a Mac has only one loopback address
}

// script is a running shell.
type script struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr bytes.Buffer
}

// shell prepares bash in a directory whose bin/ has the programs, as in a clone.
func shell(t *testing.T, a *devagent.Agent, text string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-c", text)
	cmd.Dir, cmd.Env, cmd.WaitDelay = t.TempDir(), append(a.Env(), "HOME="+a.Home, "XDG_STATE_HOME="), time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	must(t, os.Symlink(bin, cmd.Dir+"/bin"))
	return cmd
}

func start(t *testing.T, a *devagent.Agent, text string) *script {
	t.Helper()
	s := &script{t: t, cmd: shell(t, a, text)}
	out, write, err := os.Pipe()
	must(t, err)
	defer write.Close()
	_ = out.SetReadDeadline(time.Now().Add(patience))
	s.out, s.cmd.Stdout, s.cmd.Stderr = bufio.NewReader(out), write, &s.stderr
	if s.in, err = s.cmd.StdinPipe(); err == nil {
		err = s.cmd.Start()
	}
	must(t, err)
	t.Cleanup(func() { _, _ = s.cmd.Wait(), out.Close() }) // the context has ended, and killed the shell
	return s
}

func (s *script) line() string {
	s.t.Helper()
	line, err := s.out.ReadString('\n')
	if err != nil {
		_ = s.cmd.Wait()
		s.t.Fatalf("after %q: %v; stderr: %s", line, err, &s.stderr)
	}
	return strings.TrimSpace(line)
}

// ends waits until no process has the output open, checks the exit status and standard error, and
// returns the rest of the output.
func (s *script) ends(status int, says string) string {
	s.t.Helper()
	rest, err := io.ReadAll(s.out)
	if err != nil {
		s.t.Errorf("the output stays open: %v", err)
	}
	_ = s.cmd.Wait()
	if got := s.cmd.ProcessState.ExitCode(); got != status || !strings.Contains(s.stderr.String(), says) {
		s.t.Errorf("exit status %d, want %d and %q; output: %s%s", got, status, says, rest, &s.stderr)
	}
	return string(rest)
}
