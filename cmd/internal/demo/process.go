package demo

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/child"
)

const (
	// stopTimeout is the time between SIGTERM and SIGKILL when an agent is stopped.
	stopTimeout = 5 * time.Second
	// logTailLines is how many lines of the log are shown when an agent ends by itself.
	logTailLines = 3
	logTailBytes = 4 << 10
)

// start starts an agent or a worker, which dies with the demo.
func start(cmd *exec.Cmd) error {
	cmd.Env = withoutRaftLockVariables(os.Environ()) // they could point to an agent outside the demo
	return child.Start(cmd)
}

// process is an agent's process. gone is closed when the process has exited.
type process struct {
	Agent
	log  string
	cmd  *exec.Cmd
	gone chan struct{}
	// byHand is the process that the user has started in place of cmd's. Agent.PID and the flags are then about it.
	byHand *os.Process

	// Only Run's goroutine uses these flags. ended is true once the exit was printed. The others record
	// actions from the web page.
	ended, killed, paused, cut bool
}

// launch starts an agent in a process group of its own. So Ctrl-C at the terminal reaches
// only the demo, which then stops the agents in the right order.
func launch(a Agent, dir string, exits chan<- *process, waits *sync.WaitGroup) (*process, error) {
	p := &process{Agent: a, log: filepath.Join(dir, a.Name+".log"), gone: make(chan struct{})}
	log, err := os.OpenFile(p.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd = exec.Command(a.Command[0], a.Command[1:]...)
	p.cmd.Dir = dir
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if err := start(p.cmd); err != nil {
		return nil, fmt.Errorf("start %s: %w", a.Name, err)
	}
	p.PID = p.cmd.Process.Pid
	waits.Go(func() {
		// ProcessState says how the process ended.
		_ = p.cmd.Wait()
		close(p.gone)
		exits <- p // the channel has room for every agent
	})
	return p, nil
}

// tail returns the last lines of the log, to show them to the user.
func (p *process) tail() []string {
	f, err := os.Open(p.log)
	if err != nil {
		return nil
	}
	defer f.Close()
	text := make([]byte, logTailBytes)
	from := int64(0)
	if info, err := f.Stat(); err == nil {
		from = max(0, info.Size()-logTailBytes)
	}
	n, _ := f.ReadAt(text, from)
	lines := strings.Split(strings.TrimSpace(string(text[:n])), "\n")
	return lines[max(0, len(lines)-logTailLines):]
}

// signal sends a signal to the agent, whoever has started it. One that has exited needs none.
func (p *process) signal(s syscall.Signal) error {
	if err := cmp.Or(p.byHand, p.cmd.Process).Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %s (pid %d): %w", p.Name, p.PID, err)
	}
	return nil
}

func (p *process) alive() bool {
	select {
	case <-p.gone:
		return false
	default:
		return true
	}
}

// stop sends SIGTERM to all processes, then SIGKILL after stopTimeout or when hurry is closed. It
// waits for their exits, and returns the names of the killed agents.
func stop(all []*process, hurry <-chan struct{}) (killed []string) {
	for _, p := range all {
		// Errors only mean that the process is gone. A paused process must be continued to handle SIGTERM.
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		_ = p.cmd.Process.Signal(syscall.SIGCONT)
	}
	timer := time.After(stopTimeout)
	late := false
	for _, p := range all {
		if !late {
			select {
			case <-p.gone:
				continue
			case <-timer:
			case <-hurry:
			}
			late = true
		}
		if p.alive() {
			killed = append(killed, p.Name)
			_ = p.cmd.Process.Kill()
		}
	}
	for _, p := range all {
		<-p.gone
	}
	slices.Sort(killed)
	return killed
}
