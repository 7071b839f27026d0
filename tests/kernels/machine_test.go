//go:build linux

package kernels

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/child"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// patience limits one whole story. It is long because QEMU is slow.
const patience = 8 * time.Minute

// policy refuses a lock to callers whose unit the agent cannot find out.
const policy = `rules:
- {locks: placed, who: "unit:no-such.service", may: []}
- {who: anyone, may: [take, read]}
`

// machine is an agent and its clients on one kernel.
type machine struct {
	*testing.T
	ctx    context.Context
	kernel kernel
	place  string
	agent  *devagent.Member
}

func newMachine(t *testing.T, k kernel, place string) *machine {
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Policy: policy, Env: os.Environ()})
	agent, err := c.Define("host1", "--dev", "--dev-dir", c.Dir, "--gossip-port", "0", "--peer-port", "0",
		"--election-timeout", "30s") // an only voter stops if a commit takes three times that, as it can in a pause
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	m := &machine{T: t, ctx: ctx, kernel: k, place: place, agent: agent}
	m.startAgent()
	return m
}

var must = devagent.Must

// startAgent returns when the agent leads.
func (m *machine) startAgent() {
	m.Helper()
	must(m, m.agent.Launch(func(cmd *exec.Cmd) (*devagent.Process, error) { return devagent.Spawn(m.in(m.place, cmd)) }))
	m.await("a leader", func() bool { return m.status().HasQuorum })
}

func (m *machine) status() raftlock.Status {
	m.Helper()
	s, err := m.agent.Client.Status(m.ctx)
	must(m, err)
	return s
}

func (m *machine) held(name string) bool {
	m.Helper()
	l, err := m.agent.Client.Get(m.ctx, name)
	must(m, err)
	return l.Held
}

func (m *machine) awaitFree(name string) {
	m.Helper()
	m.await("the release of "+name, func() bool { return !m.held(name) })
}

func (m *machine) await(what string, done func() bool) {
	m.Helper()
	deadline, _ := m.ctx.Deadline()
	devagent.Await(m, time.Until(deadline)-time.Second, what, done)
}

// A process is a client. Unlike a devagent.Process, it stays a zombie until the test waits for it.
type process struct {
	*exec.Cmd
	m      *machine
	input  io.WriteCloser
	output *bufio.Reader
}

func (m *machine) cli(args ...string) *process {
	m.Helper()
	return m.start(host, nil, append([]string{filepath.Join(bin, "raftlock")}, args...)...)
}

// in changes cmd so that it runs in a place, on the machine's kernel.
func (m *machine) in(place string, cmd *exec.Cmd) *exec.Cmd {
	cmd.Path, cmd.Args = os.Args[0], append([]string{os.Args[0], "launch", m.kernel.String(), place}, cmd.Args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if place != host {
		cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS // Go then makes all mounts private
	}
	switch place {
	case sidecar:
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID
	case hidepid:
		cmd.SysProcAttr.Credential = &syscall.Credential{Gid: 65534} // /proc shows everything to group 0
	}
	return cmd
}

func (m *machine) start(place string, env []string, argv ...string) *process {
	m.Helper()
	cmd := m.in(place, exec.CommandContext(m.ctx, argv[0], argv[1:]...))
	cmd.Env = append(m.agent.Env(), env...)
	input, err := cmd.StdinPipe()
	must(m, err)
	output, err := cmd.StdoutPipe()
	must(m, err)
	log, err := os.CreateTemp(m.TempDir(), "log")
	must(m, err)
	defer log.Close()
	cmd.Stderr = log
	must(m, child.Start(cmd))
	m.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if said, _ := os.ReadFile(log.Name()); m.Failed() && len(said) > 0 {
			m.Logf("%v said:\n%s", argv, said)
		}
	})
	return &process{Cmd: cmd, m: m, input: input, output: bufio.NewReader(output)}
}

func (p *process) line() string {
	p.m.Helper()
	line, err := p.output.ReadString('\n')
	if err != nil {
		p.m.Fatalf("%v printed %q: %v", p.Args[4:], line, err)
	}
	return strings.TrimSpace(line)
}

func (p *process) ask(question string) string {
	p.m.Helper()
	_, err := fmt.Fprintln(p.input, question)
	must(p.m, err)
	return p.line()
}

// kill returns when the process is dead.
func (p *process) kill() { _, _ = p.Process.Kill(), p.Wait() }
