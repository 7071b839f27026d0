package tenant

import (
	"context"
	"io"
	"net"
	"os"
	"regexp"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// patience limits each wait. It is long, because the host may be busy.
const patience = 2 * time.Minute

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../..", &bin))
}

type cluster struct {
	*devagent.Cluster
	t       *testing.T
	servers []*agent
}

// agent is a server or a sidecar, with the checks of these tests.
type agent struct {
	*devagent.Member
	t *testing.T
}

var must = devagent.Must

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	devagent.Await(t, patience, what, done)
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// startCluster returns when the servers accept these tenants; see Tenants.Set.
func startCluster(t *testing.T, voters int, tenants map[string]string) *cluster {
	t.Parallel()
	return startClusterOf(t, bin, voters, tenants)
}

// startClusterOf is startCluster with the programs in a directory.
func startClusterOf(t *testing.T, programs string, voters int, tenants map[string]string) *cluster {
	c := &cluster{t: t, Cluster: devagent.StartCluster(t, devagent.Config{Bin: programs, Voters: voters, Dev: voters == 1, Tenants: tenants})}
	for _, m := range c.Hosts {
		c.servers = append(c.servers, &agent{m, t})
	}
	return c
}

func (c *cluster) sidecar(tenant, name string, flags ...string) *agent {
	return &agent{c.AddSidecar(c.t, tenant, name, flags...), c.t}
}

func (c *cluster) start(name string, flags ...string) *agent {
	m, err := c.Add(c.t.Context(), name, flags...)
	must(c.t, err)
	return &agent{m, c.t}
}

// status is empty if the agent does not answer.
func (a *agent) status() raftlock.Status { return a.Status(a.t.Context()) }

func (a *agent) session(ttl time.Duration) *raftlock.Session {
	a.t.Helper()
	s, err := raftlock.NewSession(limited(a.t), raftlock.WithSocket(a.Socket), raftlock.WithGrace(0), raftlock.WithTTL(ttl))
	must(a.t, err)
	a.t.Cleanup(func() { _ = s.Close(a.t.Context()) })
	return s
}

func (a *agent) lock(name string, ttl time.Duration) *raftlock.Lock {
	a.t.Helper()
	l, err := a.session(ttl).Lock(limited(a.t), name)
	must(a.t, err)
	return l
}

// expect runs the CLI, and checks its exit status and output.
func (a *agent) expect(status int, pattern string, args ...string) {
	a.t.Helper()
	cmd := a.Command("raftlock", args...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != status || !regexp.MustCompile(pattern).Match(out) {
		a.t.Errorf("%s: raftlock %q: exit status %d, want %d and %s:\n%s", a.Name, args, got, status, pattern, out)
	}
}

// balance passes connections to the servers in turn, and returns its IP address.
func (c *cluster) balance() string {
	address := devagent.OwnAddress()
	l, err := net.Listen("tcp", address+devagent.TenantsPort)
	must(c.t, err)
	c.t.Cleanup(func() { _ = l.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_, _ = to.Close(), from.Close()
	}
	go func() {
		for turn := 0; ; turn++ {
			in, err := l.Accept()
			if err != nil {
				return
			}
			if out, err := net.Dial("tcp", c.Addresses[turn%len(c.Addresses)]+devagent.TenantsPort); err != nil {
				_ = in.Close()
			} else {
				go pipe(in, out)
				go pipe(out, in)
			}
		}
	}()
	return address
}
