package sim

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// cost is the work of a whole cluster, without what Raft's members say to each other, and without heartbeats. Gossip's own
// packets are not simulated.
type cost struct {
	// messages are questions and new links. connections is the number of pairs of agents that they pass between:
	// each costs a TLS handshake.
	messages, connections int
	// listReads is how often an agent has gone through the list of all agents.
	listReads, logLines int
}

// costOf returns the work that an event causes, until all agents reach a leader and for 15 s at least.
func (c *Cluster) costOf(event func()) (total cost) {
	var mu sync.Mutex // guards total and pairs
	pairs, inRaft := make(map[[2]string]bool), make(map[string]bool)
	for _, m := range c.Members() {
		inRaft[m.Host.Name] = m.node() != nil
	}
	c.W.OnFrame(func(f *Frame) Action {
		asks := strings.HasPrefix(f.Kind, "ask/") && !strings.HasSuffix(f.Kind, "-reply") || f.Kind == "link-up/hello"
		if asks && (!inRaft[f.From] || !inRaft[f.To]) {
			mu.Lock()
			defer mu.Unlock()
			pairs[[2]string{f.From, f.To}] = true
			total.messages, total.connections = total.messages+1, len(pairs)
		}
		return Deliver
	})
	reads, lines := c.Pool.listReads(), c.logLines.Load()
	event()
	time.Sleep(15 * time.Second)
	c.allReachLeader()
	c.W.OnFrame(nil)
	mu.Lock()
	defer mu.Unlock()
	total.listReads, total.logLines = c.Pool.listReads()-reads, int(c.logLines.Load()-lines)
	return total
}

func (p *Pool) listReads() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reads
}

func (c *Cluster) allReachLeader() {
	for _, m := range c.Members() {
		c.Wait(time.Minute, "leader for "+m.name, func() bool { return !m.Host.Up() || m.Agent().Reach() == api.Reason_REASON_OK })
	}
}

// A join or a restart costs a fixed number of messages and log lines, and an election a fixed number for each agent. Each
// agent reads the list of agents a fixed number of times. No limit for an agent rises with the size; RAFTLOCK_AGENTS sets
// the largest one.
func TestCostGrowsLinearly(t *testing.T) {
	needs.Long(t)
	for _, n := range []int{25, int(setting(t, "RAFTLOCK_AGENTS", 75))} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			story(t, func(c *Cluster) { checkCosts(t, c, n) }, func(cfg *ClusterConfig) { cfg.Forwarders, cfg.Candidates = 0, n-cfg.Voters })
		})
	}
}

func checkCosts(t *testing.T, c *Cluster, n int) {
	c.Pool.ShowGossipAddresses()
	c.waitStandbys()
	c.allReachLeader()
	var spare *Member
	for _, m := range c.Candidates {
		if m.node() == nil {
			spare = m
		}
	}
	time.Sleep(35 * time.Second) // until all have asked who the standbys are
	servers := 7                 // that each agent asks in an election
	if n >= 64 {
		servers = 3 // the old leader, an informant and the new leader
	}
	for _, event := range []struct {
		name string
		do   func()
		most cost
	}{
		{"nothing", func() {}, cost{}},
		{"a restart", func() { spare.Host.Crash(); spare.Host.RestartAfter(time.Second) }, cost{30, 10, 20 * n, 19}},
		{"a join", func() {
			spare.Host.Crash()
			spare.startEmpty(true, true)
		}, cost{30, 10, 20 * n, 19}},
		{"an election", func() { c.Leader().Host.PowerOff() }, cost{40 * n, servers * n, 60 * n, 4 * n}},
	} {
		got, most := c.costOf(event.do), event.most
		t.Logf("%d agents, %s: %+v", n, event.name, got)
		if got.messages > most.messages || got.connections > most.connections || got.listReads > most.listReads || got.logLines > most.logLines {
			t.Errorf("%s costs more than %+v", event.name, most)
		}
	}
}
