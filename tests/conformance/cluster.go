package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/devagent"
)

// startWithin bounds the start of a cluster or of a driver.
const startWithin = time.Minute

// allowAll is a policy that lets the tests revoke locks on the application socket.
const allowAll = "rules: [{who: anyone, may: [take, read, force-release]}]"

// A cluster is three voters, each a process on its own loopback address.
type cluster struct {
	dir    string
	agents []*agent
	tenant *agent // nil, or the tenant's sidecar that clients use
}

type agent struct {
	name, socket, log string
	command           []string
	process           *devagent.Process
	client            *raftlock.Client
}

// startCluster starts the agent program of bin, and returns when the cluster is ready. withTenant
// adds a tenant's sidecar.
func startCluster(ctx context.Context, bin string, withTenant bool) (_ *cluster, err error) {
	c := &cluster{}
	if c.dir, err = os.MkdirTemp("", "rl"); err != nil { // short: a socket's path has a bound
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	policy := filepath.Join(c.dir, "policy.yaml")
	if err := os.WriteFile(policy, []byte(allowAll), 0o600); err != nil {
		return nil, err
	}
	names := []string{"a", "b", "c"}
	addresses := []string{devagent.OwnAddress(), devagent.OwnAddress(), devagent.OwnAddress()}
	add := func(name string, flags ...string) (a *agent, err error) {
		path := filepath.Join(c.dir, name)
		a = &agent{name: name, socket: path + ".sock", log: path + ".log"}
		a.command = append([]string{
			filepath.Join(bin, "raftlock-sidecar"), "--config=", "--name", name, "--data-dir", path,
			"--socket", a.socket, "--admin-socket", path + "-admin.sock", "--policy-file", policy,
		}, flags...)
		if a.client, err = raftlock.NewClient(raftlock.WithSocket(a.socket)); err != nil {
			return nil, err
		}
		return a, a.start()
	}
	var tenants devagent.Tenants
	if withTenant {
		if tenants, err = devagent.NewTenants(c.dir); err != nil {
			return nil, err
		}
		if c.tenant, err = add("pod", tenants.SidecarFlags("shop", addresses...)...); err != nil {
			c.tenant = nil
			return nil, err
		}
	}
	for i, name := range names {
		// The ports are not the default ones, on which an installed agent may listen.
		flags := []string{
			"--bind", addresses[i], "--gossip-port", "17946", "--peer-port", "17950",
			"--join", strings.Join(addresses, ","), "--expect", "3", "--initial", strings.Join(names, ","),
		}
		if withTenant {
			flags = append(flags, tenants.ServerFlags(addresses[i])...)
		}
		a, err := add(name, flags...)
		if err != nil {
			return nil, err
		}
		c.agents = append(c.agents, a)
	}
	_, _, err = c.roles(ctx)
	return c, err
}

func (a *agent) start() error {
	log, err := os.OpenFile(a.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(a.command[0], a.command[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = []string{} // the user's variables could name another cluster
	process, err := devagent.Spawn(cmd)
	if err == nil {
		a.process = process
	}
	return err
}

// roles waits until all agents are ready, and returns the leader, and the tenant's sidecar or else
// one follower.
func (c *cluster) roles(ctx context.Context) (leader, follower *agent, err error) {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	var status raftlock.Status
	for _, a := range c.agents {
		ready := poll(ctx, func() bool {
			status, err = a.client.Status(ctx)
			return err == nil && status.HasQuorum && status.LeaderName != "" && status.Starting == "" &&
				status.ClusterVersion > 1 // minimum times need it
		})
		if !ready {
			return nil, nil, fmt.Errorf("agent %s is not ready: %w. Its log ends with:\n%s", a.name, ctx.Err(), tail(a.log))
		}
	}
	i := slices.IndexFunc(c.agents, func(a *agent) bool { return a.name == status.LeaderName })
	if c.tenant != nil {
		if !poll(ctx, func() bool { status, err = c.tenant.client.Status(ctx); return err == nil && status.HasQuorum }) {
			return nil, nil, fmt.Errorf("the tenant's sidecar is not ready: %w. Its log ends with:\n%s", ctx.Err(), tail(c.tenant.log))
		}
		return c.agents[i], c.tenant, nil
	}
	return c.agents[i], c.agents[(i+1)%len(c.agents)], nil
}

func (c *cluster) stop() {
	for _, a := range append(c.agents, c.tenant) {
		if a != nil {
			_ = a.client.Close()
			a.process.Kill()
		}
	}
	_ = os.RemoveAll(c.dir)
}

// poll calls done until it returns true. It returns false if ctx ends first.
func poll(ctx context.Context, done func() bool) bool {
	for !done() {
		if !sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// tailLines is how much of a log or a conversation a failure shows.
const tailLines = 15

// tail returns the last lines of a file.
func tail(path string) string {
	text, _ := os.ReadFile(path) // without the file there is nothing to show
	lines := slices.Collect(strings.Lines(string(text)))
	return strings.Join(lines[max(0, len(lines)-tailLines):], "")
}
