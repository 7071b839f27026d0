package devagent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// AllowAll is a policy that also lets tests revoke locks on the application socket.
const AllowAll = "rules: [{who: anyone, may: [take, read, force-release]}]"

// Config describes a cluster.
type Config struct {
	// Bin is the directory with the programs.
	Bin string
	// Dir is an existing directory for the cluster's files, which stay there. By default, they are temporary.
	Dir string
	// Voters is 1, 3 or 5. Their names are host1, host2 and so on. With 0, the caller adds all agents.
	Voters int
	// Dev starts the only voter with --dev. It is ready sooner, but only tenants' sidecars can join it.
	Dev bool
	// Tenants opens the tenants' port, unless it is nil. Tenants.Set explains the entries.
	Tenants map[string]string
	// Policy is the text of every agent's policy file. If it is empty, they have none.
	Policy string
	// Env is the whole environment of every agent. The user's variables could name another cluster.
	Env []string
}

// A Cluster is a set of agents' processes. Its methods that take a testing.TB end the test if they
// fail; programs use those that return an error. Only one goroutine at a time may add or start agents.
type Cluster struct {
	// Dir has the files of all agents. Tests may add their own.
	Dir string
	// Hosts has the voters, and then the agents of AddHost.
	Hosts []*Member
	// Addresses has the IP addresses of the first voters.
	Addresses []string
	// Tenants is set if the Config has tenants.
	Tenants Tenants

	config  Config
	voters  []string
	members []*Member // Hosts and sidecars
}

// StartCluster is NewCluster for a test. The cluster ends with the test, and if that has failed, the
// end of every agent's log is printed.
func StartCluster(t testing.TB, config Config) *Cluster {
	t.Helper()
	c, err := NewCluster(t.Context(), config)
	Must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Logs())
		}
		c.Close()
	})
	return c
}

// NewCluster starts the voters, each on a loopback address of its own. It returns when they are
// ready, and use their newest cluster version.
func NewCluster(ctx context.Context, config Config) (_ *Cluster, err error) {
	c := &Cluster{Dir: config.Dir, config: config}
	if c.Dir == "" {
		if c.Dir, err = shortDir(); err != nil {
			return nil, err
		}
	}
	if err = c.writeFiles(); err == nil {
		err = c.startVoters(ctx)
	}
	if err != nil {
		defer c.Close()
		return nil, fmt.Errorf("%w\n%s", err, c.Logs())
	}
	return c, nil
}

func (c *Cluster) writeFiles() (err error) {
	if c.config.Tenants != nil {
		c.Tenants, err = NewTenants(c.Dir)
		if err == nil {
			err = c.Tenants.Set(c.config.Tenants)
		}
	} else {
		err = os.WriteFile(c.KeyFile(), []byte(newKey()), 0o600)
	}
	return errors.Join(err, os.WriteFile(c.policyFile(), []byte(c.config.Policy), 0o600))
}

// KeyFile returns the path of the cluster's key. Agents of Add and Define need it to join.
func (c *Cluster) KeyFile() string { return filepath.Join(c.Dir, keyFileName) }

func (c *Cluster) policyFile() string { return filepath.Join(c.Dir, "policy.yaml") }

func (c *Cluster) startVoters(ctx context.Context) error {
	for i := range c.config.Voters {
		c.voters, c.Addresses = append(c.voters, hostName(i)), append(c.Addresses, OwnAddress())
	}
	for _, address := range c.Addresses {
		if _, err := c.addHost(ctx, address); err != nil {
			return err
		}
	}
	for _, m := range c.Hosts {
		err := m.poll(ctx, "the newest cluster version", func(s raftlock.Status) bool {
			return isReady(s) && s.ClusterVersion > 1 && s.ClusterVersion == s.ClusterVersionPossible
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func hostName(index int) string { return "host" + strconv.Itoa(index+1) }

// AddHost starts one more agent that joins the cluster, and returns when it answers.
func (c *Cluster) AddHost(t testing.TB, flags ...string) *Member {
	t.Helper()
	m, err := c.addHost(t.Context(), OwnAddress(), flags...)
	Must(t, err)
	return m
}

func (c *Cluster) addHost(ctx context.Context, address string, more ...string) (*Member, error) {
	// The ports are not the default ones, on which an installed agent may listen.
	flags := []string{
		"--bind", address, "--gossip-port", "17946", "--peer-port", "17950", "--join", strings.Join(c.Addresses, ","),
		"--expect", strconv.Itoa(c.config.Voters), "--initial", strings.Join(c.voters, ","), "--key-file", c.KeyFile(), "--join-only=false",
	}
	if c.config.Dev {
		flags = []string{"--dev", "--dev-dir", c.Dir}
	}
	if c.config.Tenants != nil {
		flags = append(flags, c.Tenants.ServerFlags(address)...)
	}
	m, err := c.Add(ctx, hostName(len(c.Hosts)), append(flags, more...)...)
	if err == nil {
		c.Hosts = append(c.Hosts, m)
	}
	return m, err
}

// AddSidecar starts a tenant's sidecar, and returns when it answers. It may not have logged in yet.
func (c *Cluster) AddSidecar(t testing.TB, tenant, name string, flags ...string) *Member {
	t.Helper()
	m, err := c.Add(t.Context(), name, append(c.Tenants.SidecarFlags(tenant, c.Addresses...), flags...)...)
	Must(t, err)
	return m
}

// Add starts an agent, and returns when it answers. It gets a name, files and sockets; flags has
// to say how it joins.
func (c *Cluster) Add(ctx context.Context, name string, flags ...string) (*Member, error) {
	m, err := c.Define(name, flags...)
	if err != nil {
		return nil, err
	}
	return m, m.Start(ctx)
}

// Define is like Add, but does not start the agent.
func (c *Cluster) Define(name string, flags ...string) (_ *Member, err error) {
	path := filepath.Join(c.Dir, name)
	m := &Member{
		Agent: Agent{Bin: c.config.Bin, Socket: path + ".sock", AdminSocket: path + "-admin.sock"},
		Name:  name, LogFile: path + ".log", env: c.config.Env,
	}
	m.Flags = append([]string{"--config=", "--name", name, "--data-dir", path, "--socket", m.Socket, "--admin-socket", m.AdminSocket}, flags...)
	if c.config.Policy != "" {
		m.Flags = append(m.Flags, "--policy-file", c.policyFile())
	}
	if m.Client, err = raftlock.NewClient(raftlock.WithSocket(m.Socket), raftlock.WithGrace(0)); err != nil {
		return nil, err
	}
	c.members = append(c.members, m)
	return m, nil
}

// Ready waits until each of the Hosts that is neither dead nor paused is ready, and returns the leader.
func (c *Cluster) Ready(ctx context.Context) (leader *Member, err error) {
	running := slices.DeleteFunc(slices.Clone(c.Hosts), func(m *Member) bool { return m.paused || !m.Running() })
	if len(running) == 0 {
		return nil, errors.New("no agent of the cluster is running")
	}
	var at int
	for _, m := range running {
		err := m.poll(ctx, "a leader", func(s raftlock.Status) bool {
			at = slices.IndexFunc(running, func(m *Member) bool { return m.Name == s.LeaderName })
			return isReady(s) && at >= 0
		})
		if err != nil {
			return nil, err
		}
	}
	return running[at], nil
}

// Leader is Ready for a test.
func (c *Cluster) Leader(t testing.TB) *Member {
	t.Helper()
	leader, err := c.Ready(t.Context())
	Must(t, err)
	return leader
}

// AwaitReady waits until every agent, sidecars included, has a leader and has finished starting.
func (c *Cluster) AwaitReady(t testing.TB) {
	t.Helper()
	for _, m := range c.members {
		Must(t, m.Ready(t.Context()))
	}
}

// Close kills all agents, and deletes their temporary files.
func (c *Cluster) Close() {
	for _, m := range c.members {
		_ = m.Client.Close()
	}
	for _, m := range c.members {
		m.Kill()
	}
	if c.config.Dir == "" {
		_ = os.RemoveAll(c.Dir)
	}
}

// logLines is how much of a log a failure shows.
const logLines = 100

// Logs returns the end of every agent's log.
func (c *Cluster) Logs() string {
	var all strings.Builder
	for _, m := range c.members {
		fmt.Fprintf(&all, "The log of %s ends with:\n%s", m.Name, tail(m.Log()))
	}
	return all.String()
}

func tail(log string) string {
	lines := slices.Collect(strings.Lines(log))
	return strings.Join(lines[max(0, len(lines)-logLines):], "")
}
