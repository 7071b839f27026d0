package processes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// typed is a running command of the CLI.
type typed struct {
	*devagent.Process
	t      testing.TB
	args   []string
	out    bytes.Buffer
	errors bytes.Buffer
}

// types starts the CLI, which uses the agent's socket.
func (a *agent) types(t testing.TB, args ...string) *typed {
	t.Helper()
	return a.typesWith(t, nil, args...)
}

// typesWith is types with more variables.
func (a *agent) typesWith(t testing.TB, env []string, args ...string) *typed {
	t.Helper()
	p, cmd := &typed{t: t, args: args}, exec.Command(program(toolProgram), args...)
	cmd.Env = append(append(environment(), env...), "RAFTLOCK_SOCKET="+a.Socket)
	cmd.Stdout, cmd.Stderr = &p.out, &p.errors
	var err error
	p.Process, err = devagent.Spawn(cmd)
	must(t, err)
	t.Cleanup(func() { p.Stop(unix.SIGKILL) })
	return p
}

// exits waits for the end of the command, checks its exit status and returns its output.
func (p *typed) exits(status int) string {
	p.t.Helper()
	<-p.Done()
	if got := p.Cmd.ProcessState.ExitCode(); got != status {
		p.t.Fatalf("raftlock %s: status %d, not %d: %s%s", strings.Join(p.args, " "), got, status, &p.out, &p.errors)
	}
	return p.out.String()
}

// A script acquires, renews and releases a lock, through different agents. A second
// script waits until it gets the lock.
func TestScriptTakesALock(t *testing.T) {
	c := usual(t)
	r := c.roles()
	here, there := r.others[0], r.voters[0]
	first := here.types(t, "acquire", "scripts/a", "--owner", "one", "--ttl", "1m", "--metadata", "job=7", "--request-id", "r").exits(0)
	if again := there.types(t, "acquire", "scripts/a", "--owner", "one", "--request-id", "r").exits(0); again != first {
		t.Errorf("the repeated acquire has token %s, not %s", again, first)
	}
	there.types(t, "acquire", "scripts/a", "--owner", "one").exits(75)
	there.types(t, "release", "scripts/a", "--owner", "one").exits(64)
	token := strings.TrimSpace(first)
	there.types(t, "renew", "scripts/a", "--token", token, "--ttl", "30s").exits(0)
	here.types(t, "renew", "scripts/a", "--owner", "two", "--token", token).exits(76)
	there.types(t, "release", "scripts/a", "--owner", "two", "--token", token).exits(76)
	here.types(t, "acquire", "scripts/a", "--owner", "two").exits(75)
	here.types(t, "acquire", "scripts/a", "--owner", "two", "--wait", "200ms").exits(75)
	next := r.leader.types(t, "acquire", "scripts/a", "--owner", "two", "--wait", "1m", "--json")
	c.waiters("scripts/a", 1)
	at := clock()
	here.types(t, "release", "scripts/a", "--token", token).exits(0)
	var got struct {
		Name, Owner, TTL string
		Token            uint64
	}
	before, err := strconv.ParseUint(token, 10, 64)
	must(t, err)
	if err := json.Unmarshal([]byte(next.exits(0)), &got); err != nil || got.Name != "scripts/a" || got.Owner != "two" || got.TTL != "30s" || got.Token <= before {
		t.Errorf("%v: %+v after token %d", err, got, before)
	}
	figure(t, "from typing release at one agent to the end of the acquire that waited at another: %s", (clock() - at).Round(100*time.Microsecond))
	here.types(t, "renew", "scripts/a", "--token", token).exits(76)
	there.types(t, "release", "scripts/a", "--token", strconv.FormatUint(got.Token, 10)).exits(0)
	here.types(t, "release", "scripts/a", "--token", strconv.FormatUint(got.Token, 10)).exits(76)
}

// If a waiting command is interrupted, it leaves the queue.
func TestInterruptedScriptLeavesTheQueue(t *testing.T) {
	c := usual(t)
	r := c.roles()
	a := r.others[0]
	a.types(t, "acquire", "scripts/b", "--owner", "one", "--ttl", "1m").exits(0)
	waiter := a.types(t, "acquire", "scripts/b", "--owner", "two", "--wait", "1m")
	c.waiters("scripts/b", 1)
	must(t, waiter.Cmd.Process.Signal(unix.SIGINT))
	<-waiter.Done()
	c.waiters("scripts/b", 0)
	a.releases("scripts/b", "one")
}

func TestMembersAreListed(t *testing.T) {
	c := usual(t)
	for _, a := range c.agents {
		// An earlier test may have restarted an agent, and gossip takes time to spread that.
		until(t, 2*formTime, a.Name+" lists all agents", func() error {
			said := a.types(t, "members").exits(0)
			lines := strings.Split(strings.TrimSpace(said), "\n")[1:]
			alive, leaders, voters := 0, 0, 0
			for _, line := range lines {
				cells := strings.Fields(line)
				if len(cells) != 6 {
					t.Fatalf("%s lists %q", a.Name, line)
				}
				if cells[1] == "voter" {
					voters++
				}
				if cells[2] == "leader" {
					leaders++
				}
				if cells[4] == "yes" {
					alive++
				}
			}
			if len(lines) != len(c.agents) || alive != len(lines) || leaders != 1 || voters != 5 {
				return errors.New(said)
			}
			return nil
		})
	}
}

// The command bench leaves no lock behind, however it ends.
func TestBenchLeavesNothing(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	c := usual(t)
	a := c.roles().others[0]
	for _, load := range []string{"--workers", "--contend"} {
		said := a.types(t, "bench", load, "8", "--duration", "2s", "--prefix", "bench/").exits(0)
		for line := range strings.Lines(said) {
			figure(t, "%s 8: %s", load, strings.TrimSpace(line))
		}
	}
	for _, s := range []unix.Signal{unix.SIGINT, unix.SIGKILL} {
		p := a.types(t, "bench", "--contend", "8", "--duration", "1h", "--prefix", "bench/")
		until(t, formTime, "the bench works", func() error { return someHeld(a, "bench/", true) })
		must(t, p.Cmd.Process.Signal(s))
		if s == unix.SIGINT {
			p.exits(0)
		} else {
			<-p.Done()
		}
		until(t, formTime, "nothing is held", func() error { return someHeld(a, "bench/", false) })
	}
	// Completion uses stale reads, which may be a little old, so try several times.
	until(t, formTime, "completion offers nothing", func() error {
		if out := a.types(t, "__complete", "get", "bench/").exits(0); out != ":4\n" {
			return fmt.Errorf("it offers %q", out)
		}
		return nil
	})
}

func someHeld(a *agent, prefix string, want bool) error {
	locks, _, err := a.list(prefix)
	if err == nil && (len(locks) > 0) != want {
		err = fmt.Errorf("%d locks are held or waited for", len(locks))
	}
	return err
}
