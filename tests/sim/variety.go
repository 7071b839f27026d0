package sim

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
)

// This file has the ways in which the clusters of schedules differ from each other.

// The heartbeat timeout of the daemon's defaults, and that of a patient voter. The others still hear
// that one's heartbeats in time.
const (
	usualTimeout   = 750 * time.Millisecond
	patientTimeout = 3 * time.Second
)

// setTimers derives Raft's timers from the heartbeat timeout, as the daemon does.
func setTimers(cfg *consensus.Config, heartbeat time.Duration) {
	cfg.HeartbeatTimeout, cfg.LeaderLease, cfg.ElectionTimeout = heartbeat, heartbeat, max(heartbeat, time.Second)
	cfg.ApplyTimeout = max(cfg.ApplyTimeout, 3*(cfg.HeartbeatTimeout+cfg.ElectionTimeout))
}

// varied draws whether a cluster has a tiny queue of proposals, a tenant and a patient voter.
func varied(w *World, cfg ClusterConfig) ClusterConfig {
	rng := w.Rand("variety")
	if rng.IntN(4) == 0 {
		cfg.QueueMax = 1 + rng.IntN(2)
	}
	if cfg.Candidates > 0 { // a sidecar would lose all its join targets
		return cfg
	}
	if rng.IntN(2) == 0 {
		cfg.Sidecars, cfg.Tenants = 2, "tenants:\n"+honestEntry(one(rng, []int{3, 1000}))
	}
	// The limits of the mode liveness follow from the usual timers.
	cfg.Patient = rng.IntN(2) == 0 && modeOf(w) != liveness
	return cfg
}

// preferPatient hands the leadership to the patient voter now and then, until the faults end. It would
// hardly ever win an election.
func (s *Schedule) preferPatient() {
	rng, patient := s.c.W.Rand("patient"), s.c.Voters[0]
	for ; s.peace.Err() == nil && s.stop.Err() == nil; s.rest(rng, 6*time.Second) {
		m, l := s.c.leadership()
		if m == nil || m == patient || !s.c.W.Net.Reaches(m.Host, patient.Host) {
			continue
		}
		transfer := &linkpb.Transfer{To: patient.Agent().ServerID(), Term: l.Term()}
		ctx, cancel := context.WithTimeout(s.peace, 5*time.Second)
		s.c.Checks.disturb(1)
		if m.Agent().Raft().Order(ctx, &linkpb.Order{Order: &linkpb.Order_Transfer{Transfer: transfer}}).Ok {
			s.c.Checks.count("patient leaders")
		}
		s.c.Checks.disturb(-1)
		cancel()
	}
}

// patientElection is how long the patient voter may need to win with unverified votes. Its timer, of up to
// two timeouts, runs twice, because the first round only finds an unused term (decision 0018).
const patientElection = 4 * patientTimeout

// allowForPatient gives the cluster more time after a fault while it has to wait for the patient voter.
// calmGrace follows from the usual timers.
func (s *Schedule) allowForPatient() {
	k := s.c.Checks
	for ; s.stop.Err() == nil; s.sleep(100 * time.Millisecond) {
		if s.c.awaitsElectionOf(s.c.Voters[0]) {
			k.mu.Lock()
			k.calm.prolong(k.w.Now(), patientElection)
			k.mu.Unlock()
		}
	}
}

// awaitsElectionOf reports whether there is no leader, and an unverified voter withholds its vote from all
// but this voter, whose log is the longest. A founder that has become a standby does not count.
func (c *Cluster) awaitsElectionOf(voter *Member) bool {
	candidate := voter.node()
	if candidate == nil || c.Leader() != nil {
		return false
	}
	servers, err := candidate.Servers()
	if err != nil {
		return false
	}
	withheld := false
	for _, m := range c.Voters {
		votes := slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Voter && m.has(s.ID) })
		if n := m.node(); n != nil && votes && m != voter {
			if n.LogEnd().Compare(candidate.LogEnd()) >= 0 {
				return false
			}
			withheld = withheld || !n.LogVerified()
		}
	}
	return withheld
}
