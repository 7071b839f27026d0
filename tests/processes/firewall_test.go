package processes

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	peerPort, gossipPort = 7950, 7946
	// firewallAim is how long a firewall at one host should stop the grants at the others at most.
	firewallAim = 3 * time.Second
)

// A cell is one rule, at a host with one role: leader, follower or forwarder. A "winner" is a follower
// that is elected while it has the rule, after the leader was killed.
type cell struct {
	role string
	rule
}

// firewallCells returns all cells if RAFTLOCK_FIREWALL is set, and otherwise a few.
func firewallCells() (cells []cell) {
	if os.Getenv("RAFTLOCK_FIREWALL") == "" {
		return []cell{
			{"leader", rule{"tcp", peerPort, "in", "drop", false}},
			{"follower", rule{"tcp", peerPort, "out", "reset", false}},
		}
	}
	for _, role := range []string{"leader", "follower", "forwarder"} {
		for _, direction := range []string{"in", "out"} {
			for _, action := range []string{"drop", "reject", "reset"} {
				cells = append(cells, cell{role, rule{"tcp", peerPort, direction, action, false}}, cell{role, rule{"tcp", peerPort, direction, action, true}})
				if action != "reset" {
					cells = append(cells, cell{role, rule{"tcp", gossipPort, direction, action, false}}, cell{role, rule{"udp", gossipPort, direction, action, false}})
				}
			}
		}
	}
	return append(cells, cell{"winner", rule{"tcp", peerPort, "in", "drop", true}}, cell{"winner", rule{"tcp", peerPort, "in", "reject", true}})
}

// One host gets a firewall rule. The other hosts go on granting locks, and there is an election only
// if the rule makes the leader useless. docs/network.md has the effects.
func TestFirewall(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "nft")
	parallel(t)
	for _, x := range firewallCells() {
		t.Run(x.role+"/"+x.String(), func(t *testing.T) {
			t.Parallel()
			voters := 3
			if x.role == "winner" {
				voters = 5 // a majority is left without the killed leader and the winner
			}
			x.try(t, formed(t, plan{agents: voters + 1, expect: voters, forwarders: 1, apart: true}))
		})
	}
}

func (x cell) try(t *testing.T, c *cluster) {
	r := c.roles()
	at := map[string]*agent{"leader": r.leader, "follower": r.voters[0], "winner": r.voters[0], "forwarder": r.others[0]}[x.role]
	var elsewhere []*agent
	for _, a := range c.agents {
		if a != at && (x.role != "winner" || a == r.others[0]) { // any voter may be killed
			elsewhere = append(elsewhere, a)
		}
	}
	stop := grantAllTheTime(t, elsewhere)
	if x.role == "winner" {
		killLeadersUntil(c, at, x.rule)
	} else {
		at.block(t, x.rule)
	}
	pass(span(t, "RAFTLOCK_FIREWALL", 4*time.Second))
	pause := stop()

	cutOff := x.port == peerPort && x.direction == "out" && !x.onlyNew
	deposed := x.role == "winner" || x.role == "leader" && x.port == peerPort && !x.onlyNew
	var leader *agent
	until(t, formTime, "a leader that the others can use", func() error {
		if leader = c.agent(statusOf(t, elsewhere[0]).LeaderName); deposed && leader == at {
			return errStill
		}
		return nil
	})
	// On an overloaded machine a leader can also lose its majority, and then it says so.
	if !deposed && leader != r.leader && r.leader.hasLogged("failed to contact quorum", "") != nil {
		t.Errorf("%s was deposed", r.leader.Name)
	}
	if cutOff {
		until(t, formTime, at.Name+" logs an address that fails", func() error { return at.hasLogged("no leader is reachable", fmt.Sprint(":", peerPort)) })
	} else {
		statusOf(t, at)
	}
	figure(t, "pause elsewhere %s (aim: %s); there: %s; elsewhere: %s",
		pause.Round(10*time.Millisecond), firewallAim, at.verdict(t), elsewhere[0].verdict(t))
}

// The port takes no new connections on any host, and the followers have lost their links. No other leader
// would be better, so there is no transfer. When the followers' firewalls are fixed, one of them takes over.
func TestPortClosedOnEveryHost(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "nft")
	parallel(t)
	c := formed(t, plan{agents: 3, expect: 3, apart: true})
	r := c.roles()
	closed := rule{"tcp", peerPort, "in", "drop", true}
	var lifts []func()
	for _, a := range r.voters {
		lifts = append(lifts, a.block(t, closed))
		a.block(t, rule{"tcp", peerPort, "out", "reset", false})
	}
	r.leader.block(t, closed)
	pass(5 * time.Second)
	if r.leader.hasLogged("handing over", "") == nil {
		t.Errorf("%s has handed over", r.leader.Name)
	}
	for _, lift := range lifts {
		lift()
	}
	opened := clock()
	grantAllTheTime(t, r.voters)()
	figure(t, "from opening the port at the followers to grants at both: %s", (clock() - opened).Round(10*time.Millisecond))
}

// killLeadersUntil kills the leader, and starts it again, until a voter with a firewall rule has won
// an election and has handed over. The first voter by name wins most of these elections. If it
// loses, the rule is lifted for a moment: otherwise it would get no more entries, and never win.
func killLeadersUntil(c *cluster, winner *agent, r rule) {
	for range 10 {
		old := c.roles().leader
		lift := winner.block(c.t, r)
		old.Kill()
		until(c.t, formTime, "a third voter leads", func() error {
			if name := statusOf(c.t, c.agents[len(c.agents)-1]).LeaderName; name == old.Name || name == winner.Name {
				return errStill
			}
			return nil
		})
		old.start()
		c.whole(formTime, 5)
		if winner.hasLogged("handing over", "") == nil {
			return
		}
		lift()
		until(c.t, formTime, "the cluster is healthy", func() error { return winner.tries(c.t, "status") })
	}
	c.t.Fatalf("%s has won no election", winner.Name)
}

// statusOf waits until an agent reaches a leader, and returns its status.
func statusOf(t testing.TB, a *agent) raftlock.Status {
	t.Helper()
	return a.shows(formTime, a.Name+" reaches a leader", func(st raftlock.Status) bool { return st.HasQuorum && st.LeaderName != "" })
}

// hasLogged returns nil if a line of the agent's log has both texts.
func (a *agent) hasLogged(message, detail string) error {
	for line := range strings.Lines(a.Log()) {
		if strings.Contains(line, message) && strings.Contains(line, detail) {
			return nil
		}
	}
	return errStill
}

// verdict returns the first line of "raftlock status".
func (a *agent) verdict(t testing.TB) string {
	p := a.types(t, "status")
	<-p.Done() // it fails if the host is not healthy
	line, _, _ := strings.Cut(p.out.String(), "\n")
	return strings.Join(strings.Fields(line), " ")
}

// grantAllTheTime takes and releases a lock at each agent, twenty times a second. stop waits for one
// more grant at each, and returns the longest time for which one of them had none.
func grantAllTheTime(t *testing.T, agents []*agent) (stop func() time.Duration) {
	var all sync.WaitGroup
	over, end := context.WithCancel(t.Context())
	t.Cleanup(all.Wait)
	pauses := make([]time.Duration, len(agents))
	for i, a := range agents {
		s, err := raftlock.NewSession(t.Context(), raftlock.WithSocket(a.Socket), raftlock.WithGrace(0), raftlock.WithTTL(longTTL))
		must(t, err)
		all.Go(func() {
			defer func() { _ = s.Close(context.Background()) }()
			for last, done := clock(), false; !done; pass(50 * time.Millisecond) {
				done = over.Err() != nil
				ctx, cancel := context.WithTimeout(context.Background(), formTime)
				lock, err := s.Lock(ctx, "at-"+a.Name)
				if err == nil {
					pauses[i], last = max(pauses[i], clock()-last), clock()
					err = lock.Unlock(ctx)
				}
				cancel()
				if err != nil {
					t.Errorf("a lock at %s: %v", a.Name, err)
					return
				}
			}
		})
	}
	return func() time.Duration {
		end()
		all.Wait()
		return slices.Max(pauses)
	}
}
