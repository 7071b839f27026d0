package processes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

const (
	// formTime is how long the first start of a cluster may take, as promised. Tests that
	// only need a cluster, and do not measure its start, wait twice as long.
	formTime = 30 * time.Second
	// askTime is how long a test waits for an agent's answer to one question.
	askTime = 3 * time.Second
	// readTime is how long it waits for an answer that it may not ask for again. It covers an election.
	readTime = 15 * time.Second
)

// A cluster has several agents. Each is a process.
type cluster struct {
	*devagent.Cluster
	// oldPrograms is the directory with the programs of the release that old agents run.
	oldPrograms string
	// oldPython is the source of that release's Python client. If it is set, customers use that client and
	// that release's "raftlock run".
	oldPython string

	t      testing.TB // the current test; the shared cluster is used by several, one after another
	agents []*agent
	net    *network // nil if all agents use the loopback interface
	apps   []*application
	id     string
}

// agent is one agent of a cluster. It may or may not be running.
type agent struct {
	*devagent.Member
	c     *cluster
	index int
	dir   string // for its data directory and other files
	on    namespace
	cage  *cage // nil if it runs without one
	// output replaces its log, unless it is nil.
	output *os.File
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
	c := emptyCluster(t)
	namespaces, security := make([]namespace, p.agents), []string{"--key-file", c.KeyFile()}
	address := func(i int) string { return fmt.Sprintf("127.%d.0.%d", number, i+1) }
	if p.apart {
		c.net, namespaces = newNetwork(t, fmt.Sprintf("rl%d", number), p.agents)
		address, security = c.net.address, []string{"--insecure-plaintext"}
	}
	for i := range p.agents {
		a := c.define(fmt.Sprintf("agent%d", i+1), "--bind", address(i), "--expect", fmt.Sprint(p.expect), "--log-level", "info", foundsUnasked)
		a.index, a.on, a.Flags = i, namespaces[i], append(a.Flags, security...)
		for j := range p.agents {
			a.Flags = append(a.Flags, "--join", address(j))
		}
		if i >= p.agents-p.forwarders {
			a.Flags = append(a.Flags, "--role", "forwarder")
		}
		c.agents = append(c.agents, a)
	}
	return c
}

func emptyCluster(t testing.TB) *cluster {
	dir, err := os.MkdirTemp(runPath(), "c")
	must(t, err)
	c, err := devagent.NewCluster(t.Context(), devagent.Config{Bin: runPath("bin"), Dir: dir})
	must(t, err)
	return &cluster{Cluster: c, t: t}
}

func (c *cluster) define(name string, flags ...string) *agent {
	a := &agent{c: c, dir: filepath.Join(c.Dir, name)}
	must(c.t, os.Mkdir(a.dir, 0o700))
	var err error
	a.Member, err = c.Define(name, append([]string{"--data-dir", a.data()}, flags...)...)
	must(c.t, err)
	return a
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
// leave all agents running, and that are not parallel.
var (
	shared *cluster
	ending sync.Mutex // held by endShared
)

func endShared() {
	ending.Lock()
	defer ending.Unlock()
	if shared != nil {
		shared.end()
		shared = nil
	}
}

// parallel is t.Parallel. When that returns, all other tests have ended, and the shared cluster would only use CPU time.
func parallel(t *testing.T) {
	t.Parallel()
	endShared()
}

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
			endShared()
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
	c.Close()
}

// tell fails the test if an agent has ended by itself. If the test has failed, it prints
// the end of each agent's log.
func (c *cluster) tell() {
	for _, a := range c.agents {
		if a.EndedByItself() {
			c.t.Errorf("%s has ended by itself: %v", a.Name, a.Cmd.ProcessState)
		}
	}
	if c.t.Failed() {
		c.t.Log(c.Logs())
	}
}

func (a *agent) address() string { return a.Flags[slices.Index(a.Flags, "--bind")+1] }

// mayOpen limits the number of files that the agent may open after its next start.
func (a *agent) mayOpen(files int) {
	a.Launcher = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, files)}
}

func (a *agent) start() { a.startAs(spawn{cage: a.cage}) }

func (a *agent) startAs(s spawn) {
	a.c.t.Helper()
	if a.alternates {
		a.old = !a.old
	}
	s.on, a.Bin = a.on, a.c.oldPrograms
	if !a.old {
		a.Bin, s.args = runPath("bin"), a.news
	}
	must(a.c.t, a.Launch(func(cmd *exec.Cmd) (*devagent.Process, error) {
		cmd.Args = append(cmd.Args, s.args...)
		if a.output != nil {
			cmd.Stdout, cmd.Stderr = a.output, a.output
		}
		return s.spawn(cmd)
	}))
}

// up reports whether the agent's process exists. A process that is stopped by a signal
// counts too.
func (a *agent) up() bool { return a.foreign || a.Running() }

// leave ends the agent with SIGTERM and waits for its end.
func (a *agent) leave() {
	a.c.t.Helper()
	// If it has just ended by itself, tell reports that.
	if a.Cmd.Process.Signal(unix.SIGTERM) == nil && !a.Exits(formTime) {
		a.c.t.Fatalf("%s has not ended %s after SIGTERM", a.Name, formTime)
	}
}

func (a *agent) status() (raftlock.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	return a.Client.Status(ctx)
}

// shows waits until the agent answers with a status that is as wanted, and returns that.
func (a *agent) shows(within time.Duration, what string, wanted func(raftlock.Status) bool) (st raftlock.Status) {
	a.c.t.Helper()
	until(a.c.t, within, what, func() (err error) {
		if st, err = a.status(); err == nil && !wanted(st) {
			err = fmt.Errorf("the status of %s is %+v", a.Name, st)
		}
		return err
	})
	return st
}

func (a *agent) get(lock string) (raftlock.LockInfo, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTime)
	defer cancel()
	return a.Client.Get(ctx, lock)
}

// list returns all locks whose names begin with prefix, and the log index of the last
// page read.
func (a *agent) list(prefix string) (map[string]raftlock.LockInfo, uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTime)
	defer cancel()
	out, after := map[string]raftlock.LockInfo{}, ""
	for {
		page, err := a.Client.List(ctx, raftlock.Filter{Prefix: prefix, After: after})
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
		until(c.t, max(time.Until(over), time.Second), a.Name+" serves the whole cluster", func() error {
			if !a.up() {
				c.t.Fatalf("%s has ended by itself", a.Name)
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
		if a.Name == name {
			return a
		}
	}
	return nil
}
