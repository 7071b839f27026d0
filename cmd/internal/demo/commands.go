package demo

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftlock/raftlock/internal/shell"
)

// leaderName stands for the current leader in the name of a pid file.
const leaderName = "leader"

// printNextCommands prints the commands to type next. It does so only once, and they are read much
// later. So they name neither a process id nor the leader, which change.
func (c *cluster) printNextCommands() {
	if !c.state.ready || c.shown {
		return
	}
	c.shown = true
	c.print("ready: all agents serve, %s leads", c.state.leader)
	// The last agents are forwarders, if there are any. Then the holder's agent never leads.
	holder, waiter := c.processes[len(c.processes)-1], c.processes[max(0, len(c.processes)-2)]
	_, _ = fmt.Fprintf(c.cfg.Out, `
In other terminals, type next:

  %[1]s --socket %[2]s status
  %[1]s --socket %[2]s run hello -- sleep 60
  %[1]s --socket %[3]s run hello -- echo "my turn"    # waits for the sleep
  %[1]s --socket %[2]s get hello
`, shell.Quote(fromAnywhere(c.cfg.Program)), shell.Quote(holder.Socket), shell.Quote(waiter.Socket))
	kill := func(name, comment string) {
		_, _ = fmt.Fprintf(c.cfg.Out, "  kill -9 $(cat %s)    # %s\n", shell.Quote(c.pidFile(name)), comment)
	}
	switch {
	case c.cfg.Voters > 1 && c.cfg.Forwarders > 0:
		kill(leaderName, "another voter takes over, and the sleep goes on")
	case c.cfg.Voters > 1:
		kill(leaderName, "another voter takes over")
	}
	if len(c.processes) > 1 { // the demo ends with its last agent
		kill(holder.Name, "the sleep's own agent: start it again soon, or the sleep is stopped")
		_, _ = fmt.Fprintf(c.cfg.Out, "\n%s has the commands that start a killed agent again.", filepath.Join(c.dir, "cluster.json"))
	}
	_, _ = fmt.Fprint(c.cfg.Out, "\nCtrl-C ends the cluster.\n")
	if link := c.stage.link(); link != "" {
		_, _ = fmt.Fprintf(c.cfg.Out, `
Open this link in a browser on this host. There you see the cluster work, and can break it:

  %s

`, link)
	}
}

// fromAnywhere returns a program's name as it can be typed in any directory.
func fromAnywhere(program string) string {
	if path, err := filepath.Abs(program); err == nil && strings.Contains(program, "/") {
		return path
	}
	return program
}

func (c *cluster) pidFile(name string) string { return filepath.Join(c.dir, name+".pid") }

// runningPIDs returns the process ids of the running agents by name, and that of the last known leader.
func (c *cluster) runningPIDs() map[string]int {
	pids := map[string]int{}
	for _, p := range c.processes {
		if !p.ended {
			pids[p.Name] = p.PID
		}
	}
	if pid, runs := pids[c.state.leader]; runs {
		pids[leaderName] = pid
	}
	return pids
}

// writePIDs writes a pid file for each name, and removes those of other names.
func (c *cluster) writePIDs(pids map[string]int) {
	for name, pid := range c.pids {
		if pids[name] != pid {
			_ = os.Remove(c.pidFile(name)) // it fails only if the file is gone already
		}
	}
	for name, pid := range pids {
		if c.pids[name] == pid {
			continue
		}
		if err := writeAtomically(c.pidFile(name), fmt.Appendln(nil, pid)); err != nil {
			c.print("%v", err)
		}
	}
	c.pids = pids
}
