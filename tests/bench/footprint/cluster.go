package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/child"
)

const (
	// members is how many agents are voters or standbys.
	voters, members = 5, 7
	// joinTimeout is how long agents may take to join.
	joinTimeout = 30 * time.Second
)

// system is a program whose agents are measured.
type system struct {
	name, path string
	args       func(c *cluster, i int) []string
	// joined matches the log line of an agent that has joined. trouble matches lines that a healthy
	// cluster does not log after its start.
	joined, trouble *regexp.Regexp
	nice            int    // added for the agents that do not vote
	others          string // their program, if it is not path
}

func raftLock(name, path string) system {
	return system{name, path, func(c *cluster, i int) []string {
		return append([]string{
			"--name", agentName(i), "--expect", fmt.Sprint(voters), "--initial", "n0,n1,n2,n3,n4", "--key-file", c.keyFile,
			"--bind", c.address(i), "--join", c.address(0), "--join", c.address(1), "--join-only=false",
		}, c.localArgs(i)...)
	}, regexp.MustCompile(`msg=linked|msg="connected to leader"`), regexp.MustCompile(`msg=leading|msg="serving as leader"|msg="agent failed"`), 0, ""}
}

// mixed is RaftLock with one program for the voters, and another for the rest.
func mixed(name, voters, others string) system {
	s := raftLock(name, voters)
	s.others = others
	return s
}

func bareSerf(path string) system {
	return system{"bare Serf", path, func(c *cluster, i int) []string {
		return []string{agentName(i), c.address(i), c.keyFile, c.address(0)}
	}, regexp.MustCompile(`joined`), regexp.MustCompile(`member failed`), 0, ""}
}

func agentName(i int) string { return fmt.Sprint("n", i) }

// cluster has the processes of one system. Each has its own address in a random part of 127.0.0.0/8.
type cluster struct {
	system
	dir, keyFile string
	network      int
	agents       []*exec.Cmd
}

func newCluster(s system, dir, keyFile string) (*cluster, error) {
	dir, err := os.MkdirTemp(dir, "")
	return &cluster{system: s, dir: dir, keyFile: keyFile, network: 16<<8 + rand.IntN(220<<8)}, err
}

func (c *cluster) address(i int) string {
	block := c.network + i/250
	return fmt.Sprintf("127.%d.%d.%d", block>>8, block&255, 1+i%250)
}

func (c *cluster) dataDir(i int) string { return filepath.Join(c.dir, agentName(i)) }
func (c *cluster) socket(i int) string  { return c.dataDir(i) + ".sock" }

func (c *cluster) localArgs(i int) []string {
	return []string{"--data-dir", c.dataDir(i), "--socket", c.socket(i), "--admin-socket", c.dataDir(i) + "-admin.sock"}
}

func (c *cluster) logFile(i int) string { return filepath.Join(c.dir, agentName(i)+".log") }

// add starts n agents at once, and waits until all have joined.
func (c *cluster) add(ctx context.Context, n int) error {
	first := len(c.agents)
	for i := first; i < first+n; i++ {
		if err := c.start(i); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for i := first; i < first+n; i++ {
		for !c.joined.Match(c.log(i)) {
			if err := sleep(ctx, 100*time.Millisecond); err != nil {
				_ = c.agents[i].Process.Signal(syscall.SIGQUIT) // it prints its goroutines
				_ = c.agents[i].Wait()
				return fmt.Errorf("agent %d of %s has not joined: %w; its log:\n%s", i, c.name, err, c.log(i))
			}
		}
	}
	return nil
}

// start starts the next agent, or one that was killed.
func (c *cluster) start(i int) error {
	log, err := os.OpenFile(c.logFile(i), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	path := c.path
	if i >= voters && c.others != "" {
		path = c.others
	}
	cmd := exec.Command(path, c.args(c, i)...)
	if i >= voters && c.nice != 0 {
		cmd = exec.Command("nice", append([]string{"-n", fmt.Sprint(c.nice)}, cmd.Args...)...)
	}
	cmd.Stdout, cmd.Stderr = log, log
	if err := child.Start(cmd); err != nil {
		return err
	}
	c.agents = slices.Replace(c.agents, i, min(i+1, len(c.agents)), cmd)
	return nil
}

func (c *cluster) log(i int) []byte {
	text, _ := os.ReadFile(c.logFile(i)) // add has created it
	return text
}

// count returns how often something occurs in the logs of all agents.
func (c *cluster) count(what *regexp.Regexp) (n int) {
	for i := range c.agents {
		n += len(what.FindAllIndex(c.log(i), -1))
	}
	return n
}

// usage returns the resource usage of each agent.
func (c *cluster) usage() ([]usage, error) {
	all := make([]usage, len(c.agents))
	for i, cmd := range c.agents {
		var err error
		if all[i], err = readUsage(cmd.Process.Pid); err != nil {
			return nil, fmt.Errorf("agent %d of %s: %w", i, c.name, err)
		}
	}
	return all, nil
}

func (c *cluster) kill() {
	for _, cmd := range c.agents {
		_ = cmd.Process.Kill()
	}
	for _, cmd := range c.agents {
		_ = cmd.Wait() // it reports the signal
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
