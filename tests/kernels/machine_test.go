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
	ctx         context.Context
	kernel      kernel
	place       string
	dir, socket string
	agent       *process
	client      *raftlock.Client // of the test itself, for reads
}

func newMachine(t *testing.T, k kernel, place string) *machine {
	dir, err := os.MkdirTemp("", "rl") // short: a socket's path has a limit
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	m := &machine{T: t, ctx: ctx, kernel: k, place: place, dir: dir, socket: filepath.Join(dir, "raftlock.sock")}
	m.must(os.WriteFile(filepath.Join(dir, "policy.yaml"), []byte(policy), 0o600))
	m.client, err = raftlock.NewClient(raftlock.WithSocket(m.socket), raftlock.WithGrace(0))
	m.must(err)
	t.Cleanup(func() { _ = m.client.Close() })
	m.startAgent()
	return m
}

func (m *machine) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// startAgent returns when the agent leads.
func (m *machine) startAgent() {
	m.Helper()
	m.agent = m.start(m.place, nil, filepath.Join(bin, "raftlock-sidecar"), "--dev", "--dev-dir", m.dir, "--gossip-port", "0", "--peer-port", "0",
		"--policy-file", filepath.Join(m.dir, "policy.yaml"),
		"--election-timeout", "30s") // an only voter stops if a commit takes three times that, as it can in a pause
	m.await("a leader", func() bool { return m.status().HasQuorum })
}

func (m *machine) status() raftlock.Status {
	m.Helper()
	s, err := m.client.Status(m.ctx)
	m.must(err)
	return s
}

func (m *machine) held(name string) bool {
	m.Helper()
	l, err := m.client.Get(m.ctx, name)
	m.must(err)
	return l.Held
}

func (m *machine) awaitFree(name string) {
	m.Helper()
	m.await("the release of "+name, func() bool { return !m.held(name) })
}

func (m *machine) await(what string, done func() bool) {
	m.Helper()
	for !done() {
		select {
		case <-time.After(200 * time.Millisecond):
		case <-m.ctx.Done():
		}
		if deadline, _ := m.ctx.Deadline(); time.Until(deadline) < time.Second {
			m.Fatalf("waited in vain for %s", what)
		}
	}
}

// process runs until the test ends.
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

func (m *machine) start(place string, env []string, argv ...string) *process {
	m.Helper()
	cmd := exec.CommandContext(m.ctx, os.Args[0], append([]string{"launch", m.kernel.String(), place}, argv...)...)
	cmd.Env = append(append(os.Environ(), env...), "RAFTLOCK_SOCKET="+m.socket, "RAFTLOCK_ADMIN_SOCKET="+filepath.Join(m.dir, "admin.sock"))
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
	log, err := os.CreateTemp(m.dir, "log")
	m.must(err)
	defer log.Close()
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	m.must(err)
	output, err := cmd.StdoutPipe()
	m.must(err)
	m.must(child.Start(cmd))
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
	p.m.must(err)
	return p.line()
}

// kill returns when the process is dead.
func (p *process) kill() { _, _ = p.Process.Kill(), p.Wait() }

// signal sends a signal to processes. After SIGSTOP, it waits until they have stopped.
func (m *machine) signal(s syscall.Signal, pids ...int) {
	m.Helper()
	for _, pid := range pids {
		m.must(syscall.Kill(pid, s))
		m.await("a process to stop", func() bool {
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return s != syscall.SIGSTOP || strings.Contains(string(stat), ") T ")
		})
	}
}
