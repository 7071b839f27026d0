package roles

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/consensus"
)

// Before a starting agent becomes ready, the manager writes a log entry and waits for the voters to
// replicate it. Recent contact is not enough, because a voter may just have been switched off. A
// voter with the entry was alive after the agent's start, has a working disk, and knows the current
// members.

// unwritten is the placeholder index of an entry that is not written yet. It exceeds every match
// index.
const unwritten = math.MaxUint64

// noteStarting updates the list of the agents that wait to become ready.
func (mgr *Manager) noteStarting(agents []leader.Agent, now time.Duration) {
	starting := make(map[uint64]uint64)
	for _, a := range agents {
		if !a.Starting || a.Relayed || now-a.LastBeat > leader.HeartbeatTimeout {
			continue
		}
		starting[a.Incarnation] = unwritten
		if entry, ok := mgr.starting[a.Incarnation]; ok {
			starting[a.Incarnation] = entry
		}
	}
	mgr.starting = starting
}

// noteAwaited sets Server.Awaited: how long each voter has delayed a starting agent's readiness.
func (mgr *Manager) noteAwaited(servers []Server, now time.Duration) {
	var oldest uint64 // the lowest log index that a starting agent waits for; 0: none
	for _, entry := range mgr.starting {
		if entry != unwritten && (oldest == 0 || entry < oldest) {
			oldest = entry
		}
	}
	awaited := make(map[string]time.Duration)
	for i := range servers {
		v := &servers[i]
		if v.Role != Voter || v.ID == string(mgr.cfg.Self) || v.Has >= oldest {
			continue
		}
		since, ok := mgr.awaited[v.ID]
		if !ok {
			since = now
		}
		awaited[v.ID], v.Awaited = since, max(now-since, 1)
	}
	mgr.awaited = awaited
}

// awaits maps each starting agent's incarnation to what the agent waits for, or to "" if it is
// ready.
func (mgr *Manager) awaits(s survey) map[uint64]string {
	if len(mgr.starting) == 0 {
		return nil
	}
	r, out := s.readiness(), make(map[uint64]string)
	for _, a := range s.links {
		if entry, ok := mgr.starting[a.Incarnation]; ok {
			out[a.Incarnation] = r.awaits(a.Server.GetId(), entry)
		}
	}
	return out
}

// forgetEntries makes all starting agents wait for a new log entry. It is called before a
// membership change.
func (mgr *Manager) forgetEntries() {
	for incarnation := range mgr.starting {
		mgr.starting[incarnation] = unwritten
	}
}

// writeEntry writes one log entry for all starting agents that still need one, and reports whether
// it did. After a failure, the next check retries.
func (mgr *Manager) writeEntry(ctx context.Context, awaits map[uint64]string) bool {
	var waiting []uint64
	for incarnation, entry := range mgr.starting {
		if entry == unwritten && awaits[incarnation] != "" {
			waiting = append(waiting, incarnation)
		}
	}
	if len(waiting) == 0 || mgr.unsure {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	c, err := mgr.cfg.Leadership.Configuration(ctx)
	if err != nil {
		return false
	}
	// Write the unchanged configuration as a no-op entry. AddNonvoter
	// does not demote an existing voter.
	self := slices.IndexFunc(c.Servers, func(m consensus.Server) bool { return m.ID == mgr.cfg.Self })
	if self < 0 || c.AddNonvoter(ctx, mgr.cfg.Self, c.Servers[self].Address) != nil {
		return false
	}
	entry := mgr.cfg.Leadership.Node().CommitIndex()
	for _, incarnation := range waiting {
		mgr.starting[incarnation] = entry
	}
	return true
}
