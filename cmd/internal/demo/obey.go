package demo

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
)

// obey performs an action requested on the web page.
func (c *cluster) obey(o show.Order) error {
	i := slices.IndexFunc(c.processes, func(p *process) bool { return p.Name == o.Name })
	if i < 0 {
		return c.stage.pauseWorker(o)
	}
	p := c.processes[i]
	switch o.Do {
	case show.Kill:
		if err := p.signal(syscall.SIGKILL); err != nil {
			return err
		}
		p.killed = true
		c.state.forget(p.Name)
		c.stage.tell(p.Name + " was killed")
	case show.Pause:
		if err := p.signal(syscall.SIGSTOP); err != nil {
			return err
		}
		p.paused = true
		c.stage.tell(p.Name + " was paused")
	case show.Cut:
		if c.relay == nil {
			return fmt.Errorf("this cluster was started by an older raftlock demo, which could not cut agents off; use another --dir")
		}
		if err := c.relay.Cut(i); err != nil {
			return err
		}
		p.cut = true
		c.stage.tell(p.Name + " was cut off from the others")
	case show.Restore:
		c.stage.tell(p.Name + " was brought back")
		return c.restore(i)
	default:
		return fmt.Errorf("unknown action %q: must be kill, pause, cut or restore", o.Do)
	}
	return nil
}

// restore heals an agent's partition, resumes it if paused, and restarts it if dead.
func (c *cluster) restore(i int) error {
	p := c.processes[i]
	if p.cut {
		p.cut = false
		c.relay.Heal(i)
	}
	if p.paused {
		p.paused = false
		_ = p.signal(syscall.SIGCONT) // the pause has shown that it can be signalled
	}
	for c.follow(i); p.killed && !p.ended; c.follow(i) { // wait until the killed process has exited
		select {
		case other := <-c.exits:
			c.ended(other)
		case <-time.After(askEvery):
		}
	}
	if !p.ended {
		return nil
	}
	if err := c.launch(i, p.Agent); err != nil {
		return err
	}
	c.print("%s runs again (pid %d)", p.Name, c.processes[i].PID)
	return c.write()
}
