package processes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// In these tests no application asks for a lock, unless the test says so.

const (
	noLocks      = "RaftLockHostGetsNoLocks "
	voterMissing = "RaftLockVoterMissing "
	hasProblem   = "RaftLockAgentHasProblem "
	// outagesFaster is by how much the rules run faster in tests that wait for alerts.
	outagesFaster = 60
)

// says waits until raftlock status prints all these texts at the agent.
func (a *agent) says(t testing.TB, texts ...string) {
	t.Helper()
	until(t, alertTime, "status at "+a.Name, func() error { return a.saysNow(t, texts...) })
}

func (a *agent) saysNow(t testing.TB, texts ...string) error {
	t.Helper()
	p := a.types(t, "status")
	<-p.Done() // the texts say more than the exit status
	out := p.out.String()
	if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		pass(300 * time.Millisecond)
		return fmt.Errorf("want %q, but it says\n%s%s", texts, out, &p.errors)
	}
	t.Logf("status at %s:\n%s", a.Name, out)
	return nil
}

// whoeverLeads waits until check succeeds for two voters, one of which leads. On a busy machine they
// may swap their roles at any time.
func whoeverLeads(t testing.TB, one, other *agent, what string, check func(leader, follower *agent) error) {
	t.Helper()
	until(t, alertTime, what, func() error {
		if statusOf(t, one).LeaderName == other.Name {
			return check(other, one)
		}
		return check(one, other)
	})
}

func TestAlertsForFirewalls(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	needs.Programs(t, "prometheus", "nft")
	parallel(t)
	c := formed(t, plan{agents: 4, expect: 3, forwarders: 1, apart: true})
	p := startPrometheus(t, outagesFaster, c.agents...)
	forwarder := c.agents[3]
	peerPort := func(a *agent) string { return c.net.address(a.index) + ":7950" }
	for _, action := range []string{"drop", "reject"}[:min(trials(t, 1), 2)] {
		// Nobody can link to the leader, so it hands over.
		r := c.roles()
		lift := r.leader.block(t, rule{protocol: "tcp", port: 7950, direction: "in", action: action})
		p.fires(voterMissing + r.leader.Name)
		forwarder.says(t, "1 of 3 voters missing: "+r.leader.Name, "no answer from "+r.leader.Name+" at "+peerPort(r.leader))
		lift()
		p.calm()

		// A voter and a forwarder reach no leader. The voter still hears it.
		r = c.roles()
		out := rule{protocol: "tcp", port: 7950, direction: "out", action: action}
		liftVoter, liftForwarder := r.voters[0].block(t, out), forwarder.block(t, out)
		p.fires(noLocks+r.voters[0].Name, noLocks+forwarder.Name, voterMissing+r.voters[0].Name)
		whoeverLeads(t, r.leader, r.voters[1], "status at the voter", func(leader, _ *agent) error {
			return r.voters[0].saysNow(t, "healthy:  no: ", "cannot connect to the leader "+leader.Name+" at "+peerPort(leader))
		})
		forwarder.says(t, "healthy:  no: no quorum is reachable from this host; cannot ask the voters; this agent gets no answer from agent1 at "+peerPort(c.agents[0]))
		r.leader.says(t, r.voters[0].Name+" answers the leader, but has no connection to it")
		liftVoter()
		liftForwarder()
		p.calm()
	}

	// One voter is cut off altogether, and the other one from gossip.
	r := c.roles()
	cut, deaf := r.voters[0], r.voters[1]
	c.net.split(t, []int{cut.index})
	for _, blocked := range []rule{{protocol: "udp", direction: "in"}, {protocol: "tcp", direction: "in"}, {protocol: "tcp", direction: "out"}} {
		blocked.port, blocked.action = 7946, "drop"
		deaf.block(t, blocked)
	}
	p.fires(noLocks+cut.Name, voterMissing+cut.Name)
	cut.says(t, "healthy:  no: ")
	// Gossip fails in both directions, so it does not matter which of the two has the rules.
	whoeverLeads(t, r.leader, deaf, "status at the leader", func(leader, follower *agent) error {
		return leader.saysNow(t, "healthy:  degraded", cut.Name, follower.Name+" answers the leader, but gossip does not hear it",
			"the gossip port) and the load on both hosts")
	})
	whoeverLeads(t, r.leader, deaf, "an alert for the follower", func(_, follower *agent) error {
		return p.firesNow(hasProblem + follower.Name + " gossip")
	})
}

func TestAlertForBlockedUDP(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	needs.Programs(t, "prometheus", "nft")
	parallel(t)
	c := formed(t, plan{agents: 3, expect: 3, apart: true})
	p := startPrometheus(t, outagesFaster, c.agents...)
	deaf, mute := c.agents[0], c.agents[1]
	deaf.block(t, rule{protocol: "udp", port: 7946, direction: "in", action: "drop"})
	mute.block(t, rule{protocol: "udp", port: 7946, direction: "out", action: "drop"})
	p.fires(hasProblem+deaf.Name+" gossip", hasProblem+mute.Name+" gossip")
	deaf.says(t, "agent3 over TCP, but no UDP answers arrive at this agent's advertised address")
	deaf.says(t, "allow UDP port 7946")
	mute.says(t, "does not let gossip send UDP; allow UDP port 7946")
	for _, a := range []*agent{deaf, mute} {
		log := a.Log()
		if lines := strings.Count(strings.ToLower(log), " udp "); lines == 0 || strings.Count(log, "gossip cannot use UDP") != 1 || lines > 3 {
			t.Errorf("%s does not speak of UDP in one line:\n%s", a.Name, log)
		}
	}
}

func TestAlertsForDisksDrainsAndNoQuorum(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	needs.Programs(t, "prometheus")
	parallel(t)
	three := plan{agents: 3, expect: 3}
	c := newCluster(t, three)
	for _, a := range c.agents {
		if cageable {
			a.cage = &cage{realClock: true}
		}
	}
	c.form(three)
	p := startPrometheus(t, outagesFaster, c.agents...)
	if cageable {
		freezeDisks(t, c, p)
	}

	var drains []*typed
	for _, a := range c.agents {
		drains = append(drains, a.types(t, "admin", "drain", "--admin-socket", a.AdminSocket))
	}
	p.fires("RaftLockAllHostsDrain")
	for i, a := range c.agents {
		_ = drains[i].Cmd.Process.Kill() // if it still waits, it would ask for the drain again
		<-drains[i].Done()
		a.types(t, "admin", "drain", "--cancel", "--admin-socket", a.AdminSocket).exits(0)
	}
	p.calm()

	last := c.agents[2]
	c.agents[0].leave()
	c.agents[1].leave()
	p.fires("RaftLockNoLeader", noLocks+last.Name)
	last.says(t, "healthy:  no: no quorum is reachable from this host", "missing: agent1, agent2")
	before := c.scrape()
	last.types(t, "acquire", "a", "--owner", "me", "--wait", "1s", "--timeout", "1s").exits(75)
	last.types(t, "run", "--wait", "1s", "a", "--", "true").exits(75)
	until(t, alertTime, "both acquires count as errors", func() error {
		const failed, cancelled = `lock_acquire_total{outcome="error"}`, `lock_acquire_total{outcome="cancelled"}`
		if now := c.scrape(); now.sum(failed) < before.sum(failed)+2 || now.sum(cancelled) != before.sum(cancelled) {
			return fmt.Errorf("%v errors, %v cancelled", now.sum(failed), now.sum(cancelled))
		}
		return nil
	})
}

// freezeDisks freezes the disk of one follower, then of both, and then only that of the leader.
func freezeDisks(t *testing.T, c *cluster, p *prometheus) {
	r := c.roles()
	one, other := r.voters[0], r.voters[1]
	one.cage.frozen.Store(true)
	p.fires(hasProblem+one.Name+" disk", voterMissing+one.Name)
	other.says(t, "1 of 3 voters missing: "+one.Name, "the disk of "+one.Name+" hangs")

	if statusOf(t, other).LeaderName == other.Name { // a busy machine has caused an election
		r.leader, other = other, r.leader
	}
	other.cage.frozen.Store(true)
	p.fires(noLocks + r.leader.Name)
	r.leader.says(t, "healthy:  no: ", "the disk of "+other.Name+" hangs")
	one.cage.frozen.Store(false)
	other.cage.frozen.Store(false)
	p.calm()

	r = c.roles()
	r.leader.cage.frozen.Store(true)
	p.fires(hasProblem+r.leader.Name+" disk", voterMissing+r.leader.Name)
	r.voters[0].says(t, "the disk of "+r.leader.Name+" hangs")
	r.leader.cage.frozen.Store(false)
	p.calm()
}

// First a healthy cluster is restarted, one agent after the other. Then hosts come whose settings
// are wrong: one finds nobody, and one makes a cluster of its own.
func TestAlertsForStrayHostsButNotForRestarts(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	needs.Programs(t, "prometheus")
	parallel(t)
	c := formed(t, plan{agents: 4, expect: 3, forwarders: 1})
	p := startPrometheus(t, 3, c.agents...) // 10 s are left for a restart on a busy machine
	p.calm()
	for _, a := range c.agents {
		a.leave()
		a.start()
		a.says(t, "healthy:  yes")
	}
	pass(2 * time.Second) // for a scrape of the last agent
	p.calm()
	// RaftLockAcquiresFail takes too long to fire. Other alerts may be pending, as after one slow commit.
	if fired, err := p.query(`last_over_time(ALERTS{alertstate="firing"}[1h]) or ALERTS{alertname="RaftLockAcquiresFail"}`); err != nil || len(fired) > 0 {
		t.Errorf("a rolling restart has fired %q, %v", fired, err)
	}

	lonely, second := newCluster(t, plan{agents: 1, expect: 3}).agents[0], formed(t, plan{agents: 1, expect: 1}).agents[0]
	lonely.start()
	lonely.Name, second.Name = "lonely", "second"
	p = startPrometheus(t, outagesFaster, c.agents[0], lonely, second)
	p.fires("RaftLockTwoClusters", noLocks+"lonely")
	lonely.says(t, "healthy:  no: ")
}
