package devagent

import (
	"context"
	"fmt"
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
)

// A Member is an agent of a Cluster. Changes to its Bin and Flags take effect at its next start.
type Member struct {
	Agent
	// Process is that of the latest start, and nil before the first.
	*Process
	Name  string
	Flags []string
	// Launcher is a command that replaces itself with the agent, such as nsenter with its flags. It may be empty.
	Launcher []string
	// LogFile has the output of all starts.
	LogFile string

	env    []string
	paused bool
}

// Start starts a dead agent with the data that it had, and returns when it answers.
func (m *Member) Start(ctx context.Context) error {
	if err := m.Launch(Spawn); err != nil {
		return err
	}
	return m.poll(ctx, "an answer", func(raftlock.Status) bool { return true })
}

// Launch is like Start, but returns at once. spawn is Spawn, or changes the command before it calls that.
func (m *Member) Launch(spawn func(*exec.Cmd) (*Process, error)) (err error) {
	words := slices.Concat(m.Launcher, []string{filepath.Join(m.Bin, "raftlock-sidecar")}, m.Flags)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = append([]string{}, m.env...) // nil would inherit ours
	m.paused = false
	m.Process, err = spawnLogged(spawn, cmd, m.LogFile)
	return err
}

// Restart kills the agent if it is alive, starts it again, and returns when it answers.
func (m *Member) Restart(t testing.TB) {
	t.Helper()
	m.Kill()
	Must(t, m.Start(t.Context()))
}

// Pause stops the agent with SIGSTOP. Its sockets stay open.
func (m *Member) Pause() {
	m.paused = true
	m.Signal(syscall.SIGSTOP)
}

// Resume ends a Pause.
func (m *Member) Resume() {
	m.paused = false
	m.Signal(syscall.SIGCONT)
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
	Must(t, m.poll(t.Context(), what, wanted))
}

func (m *Member) poll(ctx context.Context, what string, wanted func(raftlock.Status) bool) error {
	for late := time.After(patience); ; {
		s := m.Status(ctx)
		if s.Agent != "" && wanted(s) {
			return nil
		}
		select {
		case <-time.After(pollEvery):
		case <-m.ended:
			return fmt.Errorf("wait for %s at %s: the agent has exited", what, m.Name)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s at %s: %w", what, m.Name, ctx.Err())
		case <-late:
			return fmt.Errorf("wait for %s at %s: after %v, its status is %+v", what, m.Name, patience, s)
		}
	}
}
