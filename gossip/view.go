package gossip

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/serf/serf"
)

// Member is what is known about an agent. All of it is only a hint.
type Member struct {
	// Name is the name of the agent.
	Name string
	// Address is the host:port of its peer port.
	Address string
	// GossipAddress is the ip:port at which Serf reaches it.
	GossipAddress string
	// ServerID is the id of its data directory. It is empty until the agent has
	// published one.
	ServerID string
	// ClusterID is the cluster that it says it belongs to; empty if there is none.
	ClusterID string
	// Forwarder: the agent is configured never to vote.
	Forwarder bool
	// Incarnation is a random number that is drawn at each start.
	Incarnation uint64
	// Alive is false if Serf thinks that the agent has failed. Such an agent stays in
	// the view for up to a day, a forwarder for a minute. An agent that has left is not in the view any more.
	Alive bool

	keys keyIDs
}

// Keys returns the ids of the keys that the agent has, in the order of its key file. It is
// nil if the agent has none.
func (m Member) Keys() []string { return m.keys.texts() }

// A sighting is one node in Serf, which is one start of an agent.
type sighting struct {
	card   card
	gossip netip.AddrPort
	alive  bool
}

func (s sighting) member() Member {
	return Member{
		Name:          s.card.name,
		Address:       s.card.address,
		GossipAddress: addressText(s.gossip),
		ServerID:      s.card.serverID,
		ClusterID:     s.card.clusterID,
		Forwarder:     s.card.forwarder,
		Incarnation:   s.card.incarnation,
		Alive:         s.alive,
		keys:          s.card.keys,
	}
}

// isBetterThan reports whether the view should show s rather than other: a living start
// before a failed one, and then the newer one.
func (s sighting) isBetterThan(other sighting) bool {
	if s.alive != other.alive {
		return s.alive
	}
	return cmp.Or(cmp.Compare(s.card.started, other.card.started),
		cmp.Compare(s.card.incarnation, other.card.incarnation)) > 0
}

// A view is everything that the methods of Pool report. It never changes after it is
// published.
type view struct {
	members []Member
	// all has the members. Each is followed by the other living agents that have the
	// same name.
	all []Member
	// servers maps each server id to a peer address.
	servers map[string]string
	// claims maps each server id to the peer addresses of all living nodes that say
	// they are that server. This agent is not among them.
	claims map[string][]string
	// reachable has the gossip addresses of all living nodes, this one included.
	reachable map[netip.AddrPort]bool
	// others is the number of living nodes without this one.
	others int
	// duplicates has the names that several living starts share, with these starts.
	duplicates map[string][]sighting
	// cannotUnseal has the names in Serf of the nodes that have no key in common with this
	// agent.
	cannotUnseal map[string]bool
	// strangers and targetsTried are the results of Pool.Strangers.
	strangers    []string
	targetsTried bool
	// changed is closed when this view is replaced by one whose fields all,
	// strangers or targetsTried are different.
	changed chan struct{}
}

// newView makes a view. It has no side effects. seen has every node except this agent.
// self is passed separately, because this package knows the agent's own card better
// than Serf does.
func newView(self sighting, seen []sighting, reachable map[netip.AddrPort]bool) *view {
	byName := map[string]sighting{self.card.name: self}
	byServer := make(map[string]sighting)
	living := make(map[string][]sighting)
	note := func(s sighting) {
		if s.alive {
			living[s.card.name] = append(living[s.card.name], s)
		}
		if known, ok := byServer[s.card.serverID]; s.card.serverID != "" && (!ok || s.isBetterThan(known)) {
			byServer[s.card.serverID] = s
		}
		// For this agent's own name, the view always shows this agent, because it knows
		// that it is alive itself.
		if known, ok := byName[s.card.name]; s.card.name != self.card.name && (!ok || s.isBetterThan(known)) {
			byName[s.card.name] = s
		}
	}
	note(self)
	v := &view{
		servers:   make(map[string]string, len(byServer)),
		claims:    make(map[string][]string, len(byServer)),
		reachable: reachable,
		changed:   make(chan struct{}),

		cannotUnseal: make(map[string]bool),
	}
	for _, s := range seen {
		note(s)
		if !s.card.keys.shares(self.card.keys) {
			v.cannotUnseal[s.card.node()] = true
		}
		if s.alive {
			v.others++
			v.claims[s.card.serverID] = append(v.claims[s.card.serverID], s.card.address)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		shown := byName[name]
		v.members = append(v.members, shown.member())
		for _, s := range distinctAgents(shown, living[name]) {
			v.all = append(v.all, s.member())
		}
	}
	for id, s := range byServer {
		v.servers[id] = s.card.address
	}
	// For this agent's own server id, its own address is used, even if other agents
	// claim the same id.
	if self.card.serverID != "" {
		v.servers[self.card.serverID] = self.card.address
	}
	maps.DeleteFunc(living, func(_ string, starts []sighting) bool { return len(starts) < 2 })
	v.duplicates = living
	return v
}

// distinctAgents returns shown, which is the sighting that Members shows, and then the
// starts that belong to other agents, the newest first. Each agent is in the result
// only once.
func distinctAgents(shown sighting, starts []sighting) []sighting {
	starts = slices.Clone(starts)
	slices.SortFunc(starts, func(a, b sighting) int {
		switch {
		case a.isBetterThan(b):
			return -1
		case b.isBetterThan(a):
			return 1
		}
		return 0
	})
	found := []sighting{shown}
	for _, s := range starts {
		if !slices.ContainsFunc(found, func(other sighting) bool { return s.mayBeSameAgent(other) }) {
			found = append(found, s)
		}
	}
	return found
}

// mayBeSameAgent reports whether two living starts with the same name may be the same
// agent, which was started again. If one of them has published no server id yet, they
// may be. If the server ids differ, the data directory may be new; but then the address
// must be the same, because the new start has taken the place of the old one.
func (s sighting) mayBeSameAgent(other sighting) bool {
	a, b := s.card, other.card
	return a.serverID == "" || b.serverID == "" || a.serverID == b.serverID || a.address == b.address
}

// replaced reports whether the view shows another start of the card's agent that is
// alive.
func (v *view) replaced(c card) bool {
	i, ok := slices.BinarySearchFunc(v.members, c.name, func(m Member, name string) int { return strings.Compare(m.Name, name) })
	return ok && v.members[i].Alive && v.members[i].Incarnation != c.incarnation
}

func isAlive(m *serf.Member) bool {
	return m.Status == serf.StatusAlive || m.Status == serf.StatusLeaving
}

func addressOf(m *serf.Member) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(m.Addr)
	return netip.AddrPortFrom(ip.Unmap(), m.Port)
}

// addressText returns the address as text, or "" if there is none.
func addressText(a netip.AddrPort) string {
	if !a.IsValid() {
		return ""
	}
	return net.JoinHostPort(a.Addr().String(), strconv.Itoa(int(a.Port())))
}
