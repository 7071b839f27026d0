package demo

import (
	"fmt"
	"slices"
	"syscall"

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
		p.killed = true
		_ = p.cmd.Process.Kill() // fails only if the process has already exited
		c.state.forget(p.Name)
		c.stage.tell(p.Name + " was killed")
	case show.Pause:
		p.paused = true
		_ = p.cmd.Process.Signal(syscall.SIGSTOP)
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
		_ = p.cmd.Process.Signal(syscall.SIGCONT)
	}
	for p.killed && !p.ended {
		c.ended(<-c.exits) // wait until the killed process has exited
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
