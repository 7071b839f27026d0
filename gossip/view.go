package gossip

import (
	"cmp"
	"net/netip"
	"slices"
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
	// ClusterID is the cluster id that the agent advertises; empty if there is none.
	ClusterID string
	// Forwarder: the agent is configured never to vote.
	Forwarder bool
	// Expect and Initial are those of the agent's Config. They are 0 if the agent has a cluster.
	Expect  int
	Initial uint32
	// NoRaft: the agent could vote, and says that it runs no Raft server now.
	NoRaft bool
	// Incarnation is a random number, new at each start of the agent.
	Incarnation uint64
	// Alive is false if Serf thinks that the agent has failed. Such an agent stays in
	// the view for up to a day, a forwarder for a minute. An agent that has left is not in the view any more.
	Alive bool

	keys keyIDs
}

// Keys returns the ids of the keys that the agent has, in the order of its key file. It is
// nil if the agent has none.
func (m Member) Keys() []string { return m.keys.texts() }

// A sighting is one Serf node: one incarnation (process start) of an agent.
type sighting struct {
	metadata metadata
	gossip   netip.AddrPort
	alive    bool
}

func (s sighting) member() Member {
	return Member{
		Name:          s.metadata.name,
		Address:       s.metadata.address,
		GossipAddress: addressText(s.gossip),
		ServerID:      s.metadata.serverID,
		ClusterID:     s.metadata.clusterID,
		Forwarder:     s.metadata.forwarder,
		Expect:        s.metadata.expect,
		Initial:       s.metadata.initial,
		NoRaft:        s.metadata.noRaft,
		Incarnation:   s.metadata.incarnation,
		Alive:         s.alive,
		keys:          s.metadata.keys,
	}
}

// isBetterThan reports whether to prefer s over other: alive before failed, then the later start
// time.
func (s sighting) isBetterThan(other sighting) bool {
	if s.alive != other.alive {
		return s.alive
	}
	return cmp.Or(cmp.Compare(s.metadata.started, other.metadata.started),
		cmp.Compare(s.metadata.incarnation, other.metadata.incarnation)) > 0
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
	// otherJoinLists is how many of those may have other join targets than this agent.
	otherJoinLists int
	// noCluster is true if no living node, this one included, belongs to a cluster.
	noCluster bool
	// runsRaft is true if this agent has published that it is a voter or a standby.
	runsRaft bool
	// cannotUnseal has the names in Serf of the nodes that have no key in common with this
	// agent.
	cannotUnseal map[string]bool
	// foreignTargets lists the join targets of another cluster. targetsTried is true once every target
	// has been tried. See Pool.ForeignTargets.
	foreignTargets []string
	targetsTried   bool
	// changed is closed when a newer view differs in the field all, foreignTargets or targetsTried.
	changed chan struct{}
}

// newView builds a view, without side effects. seen has every node except this agent. self is
// passed separately, because Serf's copy of our own tags may lag.
func newView(self sighting, seen []sighting, reachable map[netip.AddrPort]bool) *view {
	v := &view{
		members:   make([]Member, 0, len(seen)+1),
		all:       make([]Member, 0, len(seen)+1),
		servers:   make(map[string]string, len(seen)+1),
		claims:    make(map[string][]string, len(seen)),
		reachable: reachable,
		changed:   make(chan struct{}),
		noCluster: self.metadata.clusterID == "",
		runsRaft:  self.metadata.runsRaft(),

		cannotUnseal: make(map[string]bool),
	}
	byServer := make(map[string]*sighting, len(seen))
	starts := append(make([]*sighting, 0, len(seen)+1), &self)
	for i := range seen {
		s := &seen[i]
		starts = append(starts, s)
		if known := byServer[s.metadata.serverID]; s.metadata.serverID != "" && (known == nil || s.isBetterThan(*known)) {
			byServer[s.metadata.serverID], v.servers[s.metadata.serverID] = s, s.metadata.address
		}
		if !s.metadata.keys.shares(self.metadata.keys) {
			v.cannotUnseal[s.metadata.node()] = true
		}
		if s.alive {
			v.others++
			if s.metadata.joinList != self.metadata.joinList {
				v.otherJoinLists++
			}
			v.noCluster = v.noCluster && s.metadata.clusterID == ""
			v.claims[s.metadata.serverID] = append(v.claims[s.metadata.serverID], s.metadata.address)
		}
	}
	slices.SortFunc(starts, func(a, b *sighting) int { return strings.Compare(a.metadata.name, b.metadata.name) })
	for len(starts) > 0 {
		n := 1
		for n < len(starts) && starts[n].metadata.name == starts[0].metadata.name {
			n++
		}
		v.addName(starts[:n], &self)
		starts = starts[n:]
	}
	// For this agent's own server id, its own address is used, even if other agents
	// claim the same id.
	if self.metadata.serverID != "" {
		v.servers[self.metadata.serverID] = self.metadata.address
	}
	return v
}

// addName adds the nodes that share one agent name, and picks the one that Members shows. For this
// agent's own name, that is always self.
func (v *view) addName(starts []*sighting, self *sighting) {
	shown := starts[0]
	for _, s := range starts[1:] {
		if s == self || shown != self && s.isBetterThan(*shown) {
			shown = s
		}
	}
	member := shown.member()
	v.members, v.all = append(v.members, member), append(v.all, member)
	if len(starts) == 1 {
		return
	}
	var living []sighting
	for _, s := range starts {
		if s.alive {
			living = append(living, *s)
		}
	}
	for _, s := range distinctAgents(*shown, living)[1:] {
		v.all = append(v.all, s.member())
	}
}

// distinctAgents returns one node per distinct agent among nodes with the same name: shown first,
// then the others, newest first.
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

// mayBeSameAgent reports whether two live nodes with the same name may be one restarted agent. They
// may if they have the same server id, if either has none yet, or if they have the same address (a
// restart with a new data directory).
func (s sighting) mayBeSameAgent(other sighting) bool {
	a, b := s.metadata, other.metadata
	return a.serverID == "" || b.serverID == "" || a.serverID == b.serverID || a.address == b.address
}

// replaced reports whether c's agent is alive under a different incarnation.
func (v *view) replaced(c metadata) bool {
	i, ok := slices.BinarySearchFunc(v.members, c.name, func(m Member, name string) int { return strings.Compare(m.Name, name) })
	return ok && v.members[i].Alive && v.members[i].Incarnation != c.incarnation
}

// runsRaft reports whether the agent says that it runs a Raft server. One that has not published both ids yet does not.
func (c metadata) runsRaft() bool {
	return c.serverID != "" && c.clusterID != "" && !c.forwarder && !c.noRaft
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
	return a.String()
}
