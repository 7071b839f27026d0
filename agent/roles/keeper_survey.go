package roles

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/leader"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
)

const (
	// linkTime is how long a member that answers Raft may take to make its link to a new
	// leader. Until then it counts as away, because the leader does not know yet where it is
	// and whether it is leaving. After that it must be an agent of an older release, which
	// says nothing of this.
	linkTime = 15 * time.Second
	// behindMax is how many log entries a server may lack and still count as caught up. The
	// newest entries are always still on their way: some hundred at full load.
	behindMax = 1000
)

// survey is what one look found.
type survey struct {
	Situation
	links  []leader.Agent
	agents map[string]linked // the same by server id, as far as they have one
	// version is the cluster's version, and possible the one that it could have now. mark is
	// the one for which members have to mark their data directories.
	version, possible, mark uint32
	remark                  string // on the version, for people
	votersWritten           bool   // the log says how many voters there are to be
}

// linked is the agent of a Raft server. If several agents say that they are the same server,
// it is the one that sent the latest heartbeat.
type linked struct {
	leader.Agent
	// twins: several agents say that they are this server, because one data directory was
	// copied.
	twins bool
}

func byServer(agents []leader.Agent, now time.Duration) map[string]linked {
	out := make(map[string]linked)
	for _, a := range agents {
		id := a.Server.GetId()
		if id == "" {
			continue
		}
		other, ok := out[id]
		// A restarted agent has two links for a moment. Only one of them has new heartbeats.
		twins := other.twins || ok && min(a.LastBeat, other.LastBeat) > now-leader.HeartbeatTimeout
		if ok && other.LastBeat > a.LastBeat {
			a = other.Agent
		}
		out[id] = linked{a, twins}
	}
	return out
}

// survey finds out all that a decision depends on.
func (k *Keeper) survey(servers []consensus.Server, now time.Duration) survey {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := survey{links: k.cfg.Leader.Agents()}
	s.agents = byServer(s.links, now)
	s.Leader, s.HandedOver, s.ReplaceAfter = string(k.cfg.Self), k.handedOver, k.cfg.ReplaceAfter
	s.ReplaceSooner, s.Settling = k.cfg.ReplaceSooner, now-k.since < settleTime
	k.remember(servers, s.agents)
	for _, m := range servers {
		s.Servers = append(s.Servers, k.member(m, s.agents, now))
	}
	k.noteStarting(s.links, now)
	k.noteAwaited(s.Servers, now)
	var voters int
	k.cfg.Leadership.Node().Inspect(func(state *fsm.State) { s.version, voters = state.Version(), int(state.Voters()) })
	s.votersWritten = voters != 0
	if k.voters == 0 && now >= k.notBefore {
		k.voters = votersOf(s.Servers)
	}
	// As long as the log has no number, nobody could change the one with which it began.
	s.Voters = cmp.Or(voters, k.cfg.FirstVoters, k.voters, votersOf(s.Servers))
	k.planVersion(&s, now)
	for _, id := range slices.Sorted(maps.Keys(s.agents)) {
		isMember := slices.ContainsFunc(servers, func(m consensus.Server) bool { return string(m.ID) == id })
		if a := s.agents[id]; !isMember && a.mayJoin(s.mark) {
			s.Servers = append(s.Servers, k.candidate(a, now))
		}
	}
	k.last = s
	return s
}

// remember keeps the names and zones of the members for the time when they are gone.
func (k *Keeper) remember(servers []consensus.Server, agents map[string]linked) {
	names := make(map[consensus.ServerID]known, len(servers))
	for _, m := range servers {
		x, ok := k.names[m.ID]
		if a, linked := agents[string(m.ID)]; linked {
			x = known{a.Name, a.Server.Zone}
		} else if !ok {
			x.name = k.cfg.NameOf(m.ID)
		}
		names[m.ID] = x
	}
	k.names = names
}

// member describes a member of Raft.
func (k *Keeper) member(m consensus.Server, agents map[string]linked, now time.Duration) Server {
	a, linked := agents[string(m.ID)]
	x := Server{
		ID: string(m.ID), Name: k.names[m.ID].name, Zone: k.names[m.ID].zone, Address: m.Address, Configured: m.Address,
		Role: Standby, Leaving: a.Leaving, Forwarder: a.Server.GetForwarder(),
	}
	if m.Voter {
		x.Role = Voter
	}
	if linked && !a.twins { // of two twins, nobody knows which one is the member
		x.Address = a.Server.Address
	}
	if m.ID == k.cfg.Self {
		x.CaughtUp = true
		return x
	}
	contact := k.cfg.Leadership.Contact(m.ID)
	x.Away = min(contact.Silence, max(now-k.since, 1))
	x.Running = contact.Silence == 0 || linked && now-a.LastBeat <= leader.HeartbeatTimeout
	if !linked && now-k.since < linkTime {
		x.Away = max(x.Away, 1)
	}
	x.CaughtUp = contact.Has+behindMax >= k.cfg.Leadership.Node().CommitIndex()
	if x.Away > 0 || x.CaughtUp {
		delete(k.behind, x.ID)
	} else if since, ok := k.behind[x.ID]; ok {
		x.Behind = now - since
	} else {
		k.behind[x.ID] = now
	}
	if slow := k.slow[x.ID]; !m.Voter && contact.Silence > 0 && now < slow.until {
		x.Behind = slow.behind // it has failed as a standby before, so nobody should wait for it
	}
	if contact.Silence == 0 {
		x.Has = contact.Has
		delete(k.lost, m.ID) // it has returned
	} else {
		x.Lost = k.lost[m.ID] || !x.Running && (k.isTaken(m.Address, agents) || contact.Silence >= succeededAfter && k.isSucceeded(x, agents))
	}
	return x
}

// isTaken reports whether an agent that could become a member has a member's address. Then that member's
// disk was wiped, or its host is gone and another host got its address. (Another member at the
// address proves nothing, because living members can exchange their addresses.)
func (k *Keeper) isTaken(address string, agents map[string]linked) bool {
	for id, a := range agents {
		_, member := k.names[consensus.ServerID(id)]
		if !member && !a.Server.Forwarder && a.Server.Address == address {
			return true
		}
	}
	return false
}

// isSucceeded reports whether another agent has a member's name. Then the member's disk was wiped,
// as in a pod that is made anew. Such a pod has a new address each time, so isTaken does not
// notice it. If two hosts have one name by mistake, Alone says so.
func (k *Keeper) isSucceeded(m Server, agents map[string]linked) bool {
	for id, a := range agents {
		if id != m.ID && m.Name != "" && a.Name == m.Name && k.cfg.Alone(a.Name, id) >= succeededAfter {
			return true
		}
	}
	return false
}

// mayJoin reports whether an agent may become a member. Its program must know all commands
// of the cluster's version.
func (a linked) mayJoin(version uint32) bool {
	return !a.twins && !a.Server.Forwarder && a.Server.Version >= version
}

// candidate describes an agent that could become a member.
func (k *Keeper) candidate(a linked, now time.Duration) Server {
	x := Server{ID: a.Server.Id, Name: a.Name, Address: a.Server.Address, Zone: a.Server.Zone, Leaving: a.Leaving}
	if away := now - a.LastBeat; away > leader.HeartbeatTimeout {
		x.Away = away
	}
	if slow, ok := k.slow[x.ID]; ok && now < slow.until {
		x.Behind = slow.behind
	}
	return x
}

// votersOf returns how many voters a cluster is to have if nobody has said it: as many as it
// has. It never began with an even number. So either a voter is missing, or one is being
// replaced. It counts as missing, because a cluster with too many voters loses nothing.
func votersOf(servers []Server) int {
	voters := 0
	for _, m := range servers {
		if m.Role == Voter {
			voters++
		}
	}
	return voters | 1
}
