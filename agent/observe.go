package agent

import (
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// censusAge is how long the count of sessions and holds is cached between scrapes. Counting locks
// the session table, so it must not run for every scrape.
const censusAge = 100 * time.Millisecond

// census caches the last count of sessions, waits and holds.
type census struct {
	mu   sync.Mutex // guards the rest
	at   time.Time  // zero: nothing has been counted yet
	last session.Census
}

// of returns the cached result, or calls count if the result is too old.
func (c *census) of(count func() session.Census) session.Census {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at.IsZero() || time.Since(c.at) >= censusAge {
		c.last, c.at = count(), time.Now()
	}
	return c.last
}

// observed returns this agent's current state for a scrape. The numbers that require a scan of all
// sessions may be up to 100 ms old.
func (a *Agent) observed() telemetry.State {
	c := a.census.of(a.Census)
	status := a.OwnStatus()
	other, host := len(a.Problems()) > 0, a.hostFindings()
	s := telemetry.State{
		Active: c.Holds, Waiters: c.Waits, Sessions: c.Sessions, Backlog: a.Backlog(),
		Holds: a.HoldAges,
		Role:  a.role(), Raft: a.raft.Measured(), ClusterID: a.ClusterID(),
		Problems: map[string]bool{
			telemetry.ProblemDraining: a.Sessions().Leaving(), telemetry.ProblemDisk: a.vitals.DiskHangs(),
			telemetry.ProblemGossip: a.gossipProblem(host) != nil && !finding.AddressLost.In(host),
			// Most short detours are harmless, and the alert's delay ignores them.
			telemetry.ProblemOther: other || a.detour().Relay != "",
		},
	}
	if node := a.Node(); node != nil {
		v := a.vitals.Report()
		s.Host = &telemetry.Host{
			DiskDelay: time.Duration(v.DiskDelayNanos), CPUDelay: time.Duration(v.CpuDelayNanos),
			StateBytes: node.StateBytes(), StateMaxBytes: v.StateMaxBytes,
		}
	}
	if a.Leading() {
		members := a.raft.Members()
		status.HasQuorum = status.HasQuorum && a.diskObstacle(members, a.ServerID()) == nil
		status.StateBytes, status.StateMaxBytes = members.StateBytes, members.StateMaxBytes
		s.CriticalMachines, s.CriticalZones = critical(members.Machines()), critical(members.Zones())
		s.Missing, s.Slow, s.NotCounted = make(map[string]bool), make(map[string]bool), make(map[string]bool)
		for _, m := range members.Servers {
			if name := a.nameOfMember(m); m.Voter { // a wiped host's old and new server can share a name
				s.Missing[name] = s.Missing[name] || m.Silent || m.Stalled || m.Unlinked
				s.Slow[name] = s.Slow[name] || m.Slow
				s.NotCounted[name] = s.NotCounted[name] || !m.Counts()
			}
		}
	}
	for _, t := range a.tenantUses() {
		s.Tenants = append(s.Tenants, telemetry.TenantUse{
			Name: t.Name, Sidecars: int64(t.Sidecars), SidecarsMax: int64(t.SidecarsMax), MemoryBytes: int64(t.MemoryBytes), MemoryBytesMax: int64(t.MemoryBytesMax),
			Requests: int64(t.Requests), RequestsPerSecondMax: int64(t.RequestsPerSecondMax), Refusals: t.Refusals,
		})
	}
	for _, kind := range a.tenantProblemKinds() {
		s.Problems[kind] = true
	}
	s.Serving = health.Of(status).Grants()
	return s
}

// critical says for each domain, by name, whether its loss would stop the cluster.
func critical(domains []linkpb.Domain) map[string]bool {
	out := make(map[string]bool, len(domains))
	for _, d := range domains {
		out[d.Name] = d.Critical
	}
	return out
}

// role returns the role of this agent, in the words that the status and the log use.
func (a *Agent) role() string {
	switch {
	case a.ClusterID() == "":
		return telemetry.Fresh
	case a.member.Removed(): // on a detour, the log entry that says so does not arrive
		return telemetry.Forwarder
	}
	return a.raft.Role()
}
