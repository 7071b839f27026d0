package devagent

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// patience bounds each wait for a member. It is long, because the host may be busy.
	patience = 3 * time.Minute
	// statusWithin bounds one request for the status.
	statusWithin = 3 * time.Second
	pollEvery    = 50 * time.Millisecond
)

// A Member is an agent of a Cluster. Changes to its Bin and Flags take effect at its next start.
type Member struct {
	Agent
	Name  string
	Flags []string
	// Launcher is a command that replaces itself with the agent, such as nsenter with its flags. It may be empty.
	Launcher []string
	// Client uses the agent's application socket. The cluster closes it.
	Client *raftlock.Client

	log     string
	env     []string
	process *Process // nil if it has never started
	paused  bool
}

// Start starts a dead agent with the data that it had, and returns when it answers.
func (m *Member) Start(ctx context.Context) error {
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	words := slices.Concat(m.Launcher, []string{filepath.Join(m.Bin, "raftlock-sidecar")}, m.Flags)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append([]string{}, m.env...) // nil would inherit ours
	process, err := Spawn(cmd)
	if err != nil {
		return err
	}
	m.process, m.paused = process, false
	return m.poll(ctx, "an answer", func(raftlock.Status) bool { return true })
}

// Kill ends the agent with SIGKILL, and waits for its exit.
func (m *Member) Kill() {
	if m.process != nil {
		m.process.Kill()
	}
}

// Stop sends a running agent a signal that ends it, and waits for its exit.
func (m *Member) Stop(signal syscall.Signal) {
	m.process.Signal(signal)
	<-m.process.ended
}

// Restart kills the agent if it is alive, starts it again, and returns when it answers.
func (m *Member) Restart(t testing.TB) {
	t.Helper()
	m.Kill()
	must(t, m.Start(t.Context()))
}

// Pause stops the agent with SIGSTOP. Its sockets stay open.
func (m *Member) Pause() {
	m.paused = true
	m.process.Signal(syscall.SIGSTOP)
}

// Resume ends a Pause.
func (m *Member) Resume() {
	m.paused = false
	m.process.Signal(syscall.SIGCONT)
}

func (m *Member) runs() bool { return !m.paused && !m.process.exited() }

// PID returns the id of the agent's latest process.
func (m *Member) PID() int { return m.process.pid }

// Log returns what the agent has printed since its first start.
func (m *Member) Log() string {
	text, _ := os.ReadFile(m.log) // without the file there is nothing to show
	return string(text)
}

// Status returns the agent's status, which is empty if the agent does not answer.
func (m *Member) Status(ctx context.Context) raftlock.Status {
	ctx, cancel := context.WithTimeout(ctx, statusWithin)
	defer cancel()
	s, _ := m.Client.Status(ctx)
	return s
}

// Ready waits until the agent has a leader and has finished starting.
func (m *Member) Ready(ctx context.Context) error { return m.poll(ctx, "a leader", isReady) }

func isReady(s raftlock.Status) bool { return s.HasQuorum && s.Starting == "" }

// Await waits until the agent answers with a status that is as wanted. what names that for a failure.
func (m *Member) Await(t testing.TB, what string, wanted func(raftlock.Status) bool) {
	t.Helper()
	must(t, m.poll(t.Context(), what, wanted))
}

func (m *Member) poll(ctx context.Context, what string, wanted func(raftlock.Status) bool) error {
	for late := time.After(patience); ; {
		s := m.Status(ctx)
		if s.Agent != "" && wanted(s) {
			return nil
		}
		select {
		case <-time.After(pollEvery):
		case <-m.process.ended:
			return fmt.Errorf("wait for %s at %s: the agent has exited", what, m.Name)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s at %s: %w", what, m.Name, ctx.Err())
		case <-late:
			return fmt.Errorf("wait for %s at %s: after %v, its status is %+v", what, m.Name, patience, s)
		}
	}
}
