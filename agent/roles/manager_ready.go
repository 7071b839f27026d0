package roles

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/leader"
	"github.com/raftlock/raftlock/consensus"
)

// A voter that was switched off a moment ago still counts as in contact. So the manager writes a log
// entry after a starting agent has linked: a voter that confirms this entry has outlived the
// agent's start, has a working disk, and knows the present members.

// unwritten is the index of an entry that is not written yet. No voter has it.
const unwritten = math.MaxUint64

// noteStarting updates the list of the agents that wait to become ready.
func (mgr *Manager) noteStarting(agents []leader.Agent, now time.Duration) {
	starting := make(map[uint64]uint64)
	for _, a := range agents {
		if !a.Starting || now-a.LastBeat > leader.HeartbeatTimeout {
			continue
		}
		starting[a.Incarnation] = unwritten
		if entry, ok := mgr.starting[a.Incarnation]; ok {
			starting[a.Incarnation] = entry
		}
	}
	mgr.starting = starting
}

// noteAwaited finds out for how long each voter has kept a starting agent waiting.
func (mgr *Manager) noteAwaited(servers []Server, now time.Duration) {
	var oldest uint64 // 0: no agent waits for an entry that is written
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

// awaits returns what each starting agent waits for, by its incarnation; "": it is ready.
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

// forgetEntries makes all starting agents wait for a new entry, because the members change.
func (mgr *Manager) forgetEntries() {
	for incarnation := range mgr.starting {
		mgr.starting[incarnation] = unwritten
	}
}

// writeEntry writes one entry for all agents that wait and have none yet. It reports whether it
// did. If it fails, the next look tries again.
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
	// The entry is the unchanged list of members, which every release understands: AddNonvoter
	// does not take a voter's vote away.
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
