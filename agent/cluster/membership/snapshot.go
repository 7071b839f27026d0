package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// snapshot is the gossip view at one moment.
type snapshot struct {
	members []Member
	// clusters has the sorted cluster ids that other agents publish. A cluster is left out if
	// one recovered from it is also in view, or if it has ended: see clustersOf.
	clusters []string
	// candidates has the agents eligible to be first voters, possibly including this one,
	// sorted by name.
	candidates []peer
	// incarnations has those of the other candidates, in ascending order. With them, a restart counts as a change.
	incarnations []uint64
	// foreignTargets has the join targets that answer, but share no key with this agent. untried
	// is true until every target has been tried.
	foreignTargets []string
	untried        bool
	// ordered is true while an administrator's order to found a cluster is in force. See Init.
	ordered bool
}

// trackView reads the view and records since when the candidates have been the same.
func (b *Bootstrap) trackView() snapshot {
	v := b.readView()
	if key := fmt.Sprint(v.candidates, v.incarnations); key != b.candidatesKey || b.candidatesSince.IsZero() {
		b.candidatesKey, b.candidatesSince = key, time.Now()
	}
	return v
}

// readView reads the view. It may be called from any goroutine.
func (b *Bootstrap) readView() snapshot {
	v := snapshot{members: b.cfg.View.Members(), ordered: b.ordered()}
	if b.cfg.ForeignTargets != nil {
		found, complete := b.cfg.ForeignTargets()
		v.foreignTargets, v.untried = found, !complete
	}
	servers := make(map[string]int)
	for _, m := range v.members {
		if !b.isSelf(m) {
			servers[m.ServerID]++
		}
	}
	v.clusters = b.clustersOf(v.members)
	// Take only the first agent with each name, counting this agent first. Agents with the
	// same name would answer requests meant for each other.
	taken := map[string]bool{b.cfg.Name: true}
	if b.allowed(b.cfg.Name) && !b.cfg.Forwarder {
		v.candidates = append(v.candidates, b.self())
	}
	for _, m := range v.members {
		// Skip agents with a duplicate server id: their data directory was copied, so what they
		// agree to cannot be trusted.
		alone := servers[m.ServerID] == 1 && m.ServerID != b.cfg.ServerID
		if taken[m.Name] || m.ClusterID != "" || m.Forwarder || !b.allowed(m.Name) || !alone || !valid(m) {
			continue
		}
		taken[m.Name] = true
		v.candidates = append(v.candidates, peer{Name: m.Name, ServerID: m.ServerID, Address: m.Address})
		v.incarnations = append(v.incarnations, m.Incarnation)
	}
	slices.SortFunc(v.candidates, func(a, b peer) int { return cmp.Compare(a.Name, b.Name) })
	slices.Sort(v.incarnations)
	return v
}

// clustersOf computes snapshot.clusters. Gossip lists a crashed agent for a day, so a cluster without a living agent counts
// as ended if another has one. That does not go for a recovered cluster beside its old one, which earlierLost asks first.
func (b *Bootstrap) clustersOf(members []Member) []string {
	lives := make(map[string]bool)
	for _, m := range members {
		if m.ClusterID != "" && !b.isSelf(m) {
			lives[m.ClusterID] = lives[m.ClusterID] || !m.Dead
		}
	}
	all := slices.Sorted(maps.Keys(lives))
	living := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return !lives[id] })
	return withoutLost(slices.DeleteFunc(all, func(id string) bool {
		return len(living) > 0 && !lives[id] && !slices.ContainsFunc(living, func(old string) bool { return Descends(id, old) })
	}))
}

// alive returns the agents that gossip reaches.
func alive(members []Member) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Dead })
}

// isSelf reports whether a gossip member is this agent. The entry may be stale, from
// before this agent published its server id or its disk was emptied. So the name must
// match, and either the server id is equal or empty, or the address is equal.
//
// The name alone is not enough: another agent with the same name may belong to a cluster,
// and must not be overlooked.
func (b *Bootstrap) isSelf(m Member) bool {
	return m.Name == b.cfg.Name && (m.ServerID == "" || m.ServerID == b.cfg.ServerID || m.Address == b.cfg.Address)
}

func valid(m Member) bool {
	return fits(m.Name, nameBytesMax) && fits(m.ServerID, nameBytesMax) && fits(m.Address, addressBytesMax)
}

func (b *Bootstrap) self() peer {
	return peer{Name: b.cfg.Name, ServerID: b.cfg.ServerID, Address: b.cfg.Address}
}

// allowed reports whether --initial allows this name as one of the first voters.
func (b *Bootstrap) allowed(name string) bool {
	return len(b.cfg.Initial) == 0 || slices.Contains(b.cfg.Initial, name)
}

// copiedServers returns the server ids that more than one agent in the view has. Their
// data directories were copied.
func (v snapshot) copiedServers() []string {
	seen, twice := make(map[string]bool), make(map[string]bool)
	for _, m := range v.members {
		if seen[m.ServerID] {
			twice[m.ServerID] = true
		}
		seen[m.ServerID] = true
	}
	return slices.Sorted(maps.Keys(twice))
}

// membersOf returns the agents in the view that say they belong to this cluster.
func (v snapshot) membersOf(clusterID string) []peer {
	var found []peer
	for _, m := range v.members {
		if m.ClusterID == clusterID && valid(m) {
			found = append(found, peer{Name: m.Name, ServerID: m.ServerID, Address: m.Address})
		}
	}
	return found
}

// atCurrentAddress returns the peer with its address from gossip, since the stored one
// may be stale.
func (v snapshot) atCurrentAddress(p peer) peer {
	for _, m := range v.members {
		if m.ServerID == p.ServerID && m.Name == p.Name && valid(m) {
			p.Address = m.Address
		}
	}
	return p
}
