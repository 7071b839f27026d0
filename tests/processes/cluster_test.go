package processes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// formTime is how long the first start of a cluster may take, as promised. Tests that
	// only need a cluster, and do not measure its start, wait twice as long.
	formTime = 30 * time.Second
	// askTime is how long a test waits for an agent's answer to one question.
	askTime = 3 * time.Second
	// readTime is how long it waits for an answer that it may not ask for again. It covers an election.
	readTime = 15 * time.Second
	// logTail is how much of each agent's log a failed test prints.
	logTail = 6 << 10
)

// A cluster has several agents. Each is a process.
type cluster struct {
	// oldPrograms is the directory with the programs of the release that old agents run.
	oldPrograms string
	// oldPython is the source of that release's Python client. If it is set, customers use that client and
	// that release's "raftlock run".
	oldPython string

	t      testing.TB // the current test; the shared cluster is used by several, one after another
	dir    string
	agents []*agent
	net    *network // nil if all agents use the loopback interface
	apps   []*application
	id     string
}

// agent is one agent of a cluster. It may or may not be running.
type agent struct {
	c      *cluster
	index  int
	name   string
	socket string
	dir    string
	args   []string
	on     *thread
	log    *os.File
	proc   *process // nil if it was not started yet, or if another program has started it
	cage   *cage    // nil if it runs without one
	client *raftlock.Client
	// foreign means that another program has started the agent, and will end it.
	foreign bool
	// old means that the agent runs the program of its cluster's release. With alternates, each
	// start changes old.
	old, alternates bool
	// news are flags that the previous release may not know.
	news []string
}

// plan says what cluster to make.
type plan struct {
	agents, expect int
	// forwarders is how many of the agents never vote. They are the last ones.
	forwarders int
	// apart gives each agent a network namespace of its own. Such agents use plaintext, and others a key.
	apart bool
}

// clusters counts the clusters that were made. The number is a part of their names and
// addresses, so that these differ.
var clusters atomic.Int32

// newCluster makes a cluster whose agents are not started yet. They are killed when the
// test ends.
func newCluster(t testing.TB, p plan) *cluster {
	t.Helper()
	c := makeCluster(t, p)
	t.Cleanup(func() {
		c.tell()
		c.end()
	})
	return c
}

// foundsUnasked lets the agents of a test found their cluster without raftlock admin init.
const foundsUnasked = "--join-only=false"

func makeCluster(t testing.TB, p plan) *cluster {
	t.Helper()
	number := clusters.Add(1)
	c := &cluster{t: t, dir: runPath(fmt.Sprintf("c%d", number))}
	must(t, os.MkdirAll(c.dir, 0o700))
	keyFile := filepath.Join(c.dir, "cluster.key")
	must(t, os.WriteFile(keyFile, []byte(newKeyLine(t)), 0o600))
	threads := slices.Repeat([]*thread{home}, p.agents)
	address := func(i int) string { return fmt.Sprintf("127.%d.0.%d", number, i+1) }
	if p.apart {
		c.net, threads = newNetwork(t, fmt.Sprintf("rl%d", number), p.agents)
		address = c.net.address
	}
	for i := range p.agents {
		a := &agent{c: c, index: i, name: fmt.Sprintf("agent%d", i+1), on: threads[i]}
		a.dir = filepath.Join(c.dir, a.name)
		must(t, os.MkdirAll(a.dir, 0o700))
		a.socket = filepath.Join(a.dir, "app.sock")
		a.args = []string{
			"--name", a.name, "--data-dir", filepath.Join(a.dir, "data"),
			"--socket", a.socket, "--admin-socket", a.adminSocket(),
			"--bind", address(i), "--expect", fmt.Sprint(p.expect), "--log-level", "info", foundsUnasked,
		}
		if p.apart {
			a.args = append(a.args, "--insecure-plaintext")
		} else {
			a.args = append(a.args, "--key-file", keyFile)
		}
		for j := range p.agents {
			a.args = append(a.args, "--join", address(j))
		}
		if i >= p.agents-p.forwarders {
			a.args = append(a.args, "--role", "forwarder")
		}
		log, err := os.OpenFile(filepath.Join(a.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		must(t, err)
		a.log = log
		a.client, err = raftlock.NewClient(raftlock.WithSocket(a.socket), raftlock.WithGrace(0))
		must(t, err)
		c.agents = append(c.agents, a)
	}
	return c
}

// formed returns a new cluster that is ready to use.
func formed(t testing.TB, p plan) *cluster {
	t.Helper()
	c := newCluster(t, p)
	c.form(p)
	return c
}

func (c *cluster) form(p plan) {
	c.t.Helper()
	for _, a := range c.agents {
		a.start()
	}
	c.whole(2*formTime, p.expect)
}

// shared is a cluster of five voters, a standby and a forwarder. It is for tests that
// leave all agents running.
var shared *cluster

// usual returns the shared cluster. If a test fails, the cluster is ended, and the next
// test gets a new one.
func usual(t *testing.T) *cluster {
	t.Helper()
	if shared == nil {
		p := plan{agents: 7, expect: 5, forwarders: 1}
		c := makeCluster(t, p)
		t.Cleanup(func() {
			if shared != c { // the cluster was never ready
				c.tell()
				c.end()
			}
		})
		c.form(p)
		shared = c
	}
	c := shared
	c.t = t
	t.Cleanup(func() {
		c.tell()
		c.dismiss()
		if t.Failed() {
			c.end()
			shared = nil
		}
	})
	return c
}

func (c *cluster) dismiss() {
	for _, a := range c.apps {
		a.kill()
	}
	c.apps = nil
}

// end kills everything.
func (c *cluster) end() {
	c.dismiss()
	for _, a := range c.agents {
		if a.proc != nil {
			a.proc.kill()
		}
		_ = a.client.Close()
		if a.log != nil {
			_ = a.log.Close()
		}
	}
}

// tell fails the test if an agent has ended by itself. If the test has failed, it prints
// the end of each agent's log.
func (c *cluster) tell() {
	for _, a := range c.agents {
		if a.proc != nil && !a.proc.running() && !a.proc.meant {
			c.t.Errorf("%s has ended by itself: %v", a.name, a.proc.cmd.ProcessState)
		}
	}
	if !c.t.Failed() {
		return
	}
	for _, a := range c.agents {
		if a.log == nil {
			continue
		}
		text, err := os.ReadFile(a.log.Name())
		if err != nil {
			continue
		}
		if len(text) > logTail {
			text = text[len(text)-logTail:]
			text = text[bytes.IndexByte(text, '\n')+1:]
		}
		c.t.Logf("end of the log of %s:\n%s", a.name, text)
	}
}

func (a *agent) adminSocket() string { return filepath.Join(a.dir, "admin.sock") }

func (a *agent) start() { a.startAs(spawn{cage: a.cage}) }

func (a *agent) startAs(s spawn) {
	a.c.t.Helper()
	if a.alternates {
		a.old = !a.old
	}
	if a.old {
		s.path, s.args = filepath.Join(a.c.oldPrograms, agentProgram), a.args
	} else {
		s.path, s.args = program(agentProgram), slices.Concat(a.args, a.news)
	}
	s.log = a.log
	a.proc = a.on.start(a.c.t, s)
}

// up reports whether the agent's process exists. A process that is stopped by a signal
// counts too.
func (a *agent) up() bool { return a.foreign || a.proc != nil && a.proc.running() }

// leave ends the agent with SIGTERM and waits for its end.
func (a *agent) leave() {
	a.c.t.Helper()
	if errors.Is(a.proc.cmd.Process.Signal(unix.SIGTERM), os.ErrProcessDone) {
		return // it has just ended by itself; tell reports that if it is wrong
	}
	a.proc.meant = true
	select {
	case <-a.proc.done:
	case <-time.After(formTime):
		a.c.t.Fatalf("%s has not ended %s after SIGTERM", a.name, formTime)
	}
}

func (a *agent) status() (raftlock.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	return a.client.Status(ctx)
}

func (a *agent) get(lock string) (raftlock.LockInfo, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTime)
	defer cancel()
	return a.client.Get(ctx, lock)
}

// list returns all locks whose names begin with prefix, and the log index of the last
// page read.
func (a *agent) list(prefix string) (map[string]raftlock.LockInfo, uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTime)
	defer cancel()
	out, after := map[string]raftlock.LockInfo{}, ""
	for {
		page, err := a.client.List(ctx, raftlock.Filter{Prefix: prefix, After: after})
		if err != nil {
			return nil, 0, err
		}
		for _, l := range page.Locks {
			out[l.Name] = l
		}
		if after = page.Next; after == "" {
			return out, page.Index, nil
		}
	}
}

// whole waits until all running agents serve the same cluster, and it has the given
// number of voters.
func (c *cluster) whole(within time.Duration, voters int) {
	c.t.Helper()
	over := time.Now().Add(within)
	for _, a := range c.agents {
		if !a.up() {
			continue
		}
		until(c.t, max(time.Until(over), time.Second), a.name+" serves the whole cluster", func() error {
			if !a.up() {
				c.t.Fatalf("%s has ended by itself", a.name)
			}
			st, err := a.status()
			if err != nil {
				return err
			}
			return c.serves(st, voters)
		})
	}
}

// serves returns an error if an agent's status is not that of the complete cluster. The
// first cluster id that it sees is taken as the right one.
func (c *cluster) serves(st raftlock.Status, voters int) error {
	if st.ClusterID == "" {
		return fmt.Errorf("no cluster yet: %s", st.Doing)
	}
	if c.id == "" {
		c.id = st.ClusterID
	}
	if st.ClusterID != c.id {
		c.t.Fatalf("two clusters: %s is of %s, others of %s", st.Agent, st.ClusterID, c.id)
	}
	if !st.HasQuorum || st.LeaderName == "" {
		return fmt.Errorf("no leader: %s", st.Reach)
	}
	n := 0
	for _, node := range st.Nodes {
		if node.Role == "voter" {
			n++
		}
	}
	if n != voters {
		return fmt.Errorf("%d voters: %+v", n, st.Nodes)
	}
	return nil
}

// roles has the agents of a cluster by their roles.
type roles struct {
	leader         *agent
	voters, others []*agent // in the order of their names; the leader is a voter too, but is in neither
}

// roles returns the agents by their current roles. It asks the first agent that knows the
// leader.
func (c *cluster) roles() roles {
	c.t.Helper()
	var out roles
	until(c.t, formTime, "somebody knows the leader", func() error {
		for _, a := range c.agents {
			if !a.up() {
				continue
			}
			st, err := a.status()
			if err != nil || !st.HasQuorum || st.LeaderName == "" {
				continue
			}
			out = roles{}
			for _, node := range st.Nodes {
				switch b := c.agent(node.Name); {
				case b == nil:
				case node.Name == st.LeaderName:
					out.leader = b
				case node.Role == "voter":
					out.voters = append(out.voters, b)
				default:
					out.others = append(out.others, b)
				}
			}
			if out.leader != nil {
				return nil
			}
		}
		return errors.New("nobody does")
	})
	return out
}

func (c *cluster) agent(name string) *agent {
	for _, a := range c.agents {
		if a.name == name {
			return a
		}
	}
	return nil
}
