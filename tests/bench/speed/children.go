package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// stopTimeout is how long a process may take to stop after SIGTERM, before SIGKILL.
const stopTimeout = 10 * time.Second

// children has the processes that this program has started.
type children struct {
	dir string // where their output goes
	all []*child
}

type child struct {
	name   string
	log    string // the file for its output
	cmd    *exec.Cmd
	start  startOptions
	stdin  io.WriteCloser
	stdout io.ReadCloser
	ended  chan struct{}
	err    error // set before ended is closed
	// reading has the goroutine that reads stdout. It ends with the process.
	reading sync.WaitGroup
}

// startOptions has the settings that differ between the processes.
type startOptions struct {
	path string
	args []string
	env  []string
	// connected connects stdin and stdout to this program.
	connected bool
}

// start starts a process. It must be called on the main goroutine: when the thread that
// started the process ends, the kernel kills the process.
func (c *children) start(name string, o startOptions) (*child, error) {
	p := &child{name: name, log: filepath.Join(c.dir, name+".log"), start: o}
	if err := p.begin(); err != nil {
		return nil, err
	}
	c.all = append(c.all, p)
	return p, nil
}

// begin starts the process, or starts it again after it has ended.
func (p *child) begin() error {
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	defer log.Close()
	cmd := exec.Command(p.start.path, p.start.args...)
	cmd.Env = append(os.Environ(), p.start.env...)
	cmd.Stderr = log
	// The process gets a group of its own. So Ctrl-C reaches only this program, which
	// then stops the others cleanly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if p.start.connected {
		if p.stdin, err = cmd.StdinPipe(); err == nil {
			p.stdout, err = cmd.StdoutPipe()
		}
	} else {
		cmd.Stdout = log
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	ended := make(chan struct{})
	p.cmd, p.ended = cmd, ended
	go func() {
		defer close(ended)
		state, err := cmd.Process.Wait()
		if p.err = err; err == nil {
			p.err = errors.New(state.String())
		}
	}()
	return nil
}

// stop sends a signal that ends the process, and waits until it is gone.
func (p *child) stop(signal syscall.Signal) error {
	if err := p.cmd.Process.Signal(signal); err != nil {
		return fmt.Errorf("stop %s: %w", p.name, err)
	}
	select {
	case <-p.ended:
		return nil
	case <-time.After(stopTimeout):
		return fmt.Errorf("stop %s: it is still there after %v", p.name, stopTimeout)
	}
}

// stop ends every process and waits until it is gone.
func (c *children) stop() {
	for _, p := range c.all {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
	}
	bound := time.After(stopTimeout)
	late := false
	for _, p := range c.all {
		for gone := false; !gone; {
			if late {
				_ = p.cmd.Process.Kill()
				<-p.ended
			}
			select {
			case <-p.ended:
				gone = true
			case <-bound:
				late = true
			}
		}
		if p.stdin != nil {
			_ = p.stdin.Close()
			_ = p.stdout.Close()
			p.reading.Wait()
		}
	}
	c.all = nil
}

// firstDead returns an error if a process has ended by itself.
func firstDead(list []*child) error {
	for _, p := range list {
		select {
		case <-p.ended:
			return fmt.Errorf("%s ended: %w", p.name, p.err)
		default:
		}
	}
	return nil
}

// pids returns the ids of the processes.
func pids(list []*child) []int {
	var out []int
	for _, p := range list {
		out = append(out, p.cmd.Process.Pid)
	}
	return out
}

// waitUntil calls done again and again until it returns true, a process ends, or ctx
// ends.
func waitUntil(ctx context.Context, what string, list []*child, done func() (bool, error)) error {
	t := time.NewTicker(50 * time.Millisecond)
	defer t.Stop()
	for {
		ok, err := done()
		if ok {
			return nil
		}
		if gone := firstDead(list); gone != nil {
			return fmt.Errorf("%s: %w", what, gone)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("%s: %w", what, ctx.Err()), err) // err says what was missing in the last call
		}
	}
}
