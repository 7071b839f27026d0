package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/raftlock/raftlock/agent/cluster/membership"
)

// Pool replaces the agents' gossip. Every agent sees all agents that are up, at once,
// unless Hide hides one from it. The real gossip is tested elsewhere. The only harm that
// it can do to a cluster is that agents see different members, and Hide causes that here.
type Pool struct {
	mu      sync.Mutex                   // guards the rest
	members map[string]membership.Member // by the name of the host
	hosts   map[string]*Host
	servers map[string]string  // the name of the host on which a Raft server runs, by the server's id
	hidden  map[[2]string]bool // by the names of the viewer and of the hidden member
	changed chan struct{}
	reads   int // how often an agent has read the whole list
	// islands maps each host name to its gossip island, named after one agent and its incarnation. Agents
	// see only their own island. It is nil while the join targets work.
	islands map[string]string
	// addresses: members have gossip addresses although there are no islands.
	addresses bool
	// thin has the thin hosts, which are in everybody's view but have none of their own.
	thin []membership.Member
}

func newPool() *Pool {
	return &Pool{
		members: make(map[string]membership.Member), hosts: make(map[string]*Host), servers: make(map[string]string), hidden: make(map[[2]string]bool),
		changed: make(chan struct{}),
	}
}

// Hide hides member from viewer, or (with false) shows it again.
func (p *Pool) Hide(viewer, member *Host, hide bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hidden[[2]string{viewer.Name, member.Name}] = hide
	p.stirLocked()
}

// LoseJoinTargets makes the agents' --join useless. From now on, an agent that starts sees nobody
// until it joins another one by its address, or is joined. Only from now on does gossip show these
// addresses, so only now do agents remember each other.
func (p *Pool) LoseJoinTargets() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.islands = make(map[string]string)
	p.stirLocked()
}

// ShowGossipAddresses makes agents remember each other, while their join targets go on working.
func (p *Pool) ShowGossipAddresses() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addresses = true
	p.stirLocked()
}

func (p *Pool) stirLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// seat is one agent's access to the pool. It implements agent.Gossip.
type seat struct {
	p           *Pool
	h           *Host
	incarnation uint64
}

func (p *Pool) of(h *Host, name string, incarnation uint64, forwarder bool) *seat {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.members[h.Name]
	m.Name, m.Address, m.Incarnation, m.Forwarder, m.ClusterID = name, h.Addr(), incarnation, forwarder, ""
	p.members[h.Name], p.hosts[h.Name] = m, h
	if p.islands != nil {
		p.islands[h.Name] = fmt.Sprint(h.Name, "#", incarnation)
	}
	p.stirLocked()
	context.AfterFunc(h.Context(), func() { // the agent is gone
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stirLocked()
	})
	return &seat{p, h, incarnation}
}

func (s *seat) Publish(serverID, clusterID string, noRaft bool) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	m := s.p.members[s.h.Name]
	if m.Incarnation != s.incarnation { // this agent has crashed, and has a successor
		return
	}
	m.ServerID, m.ClusterID, m.NoRaft = serverID, clusterID, noRaft
	s.p.members[s.h.Name] = m
	s.p.servers[serverID] = s.h.Name
	s.p.stirLocked()
}

func (s *seat) Members() []membership.Member {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.p.reads++
	out := make([]membership.Member, 0, len(s.p.members))
	for name, m := range s.p.members {
		h := s.p.hosts[name]
		if s.p.islands != nil || s.p.addresses {
			m.GossipAddress = m.Address
		}
		if name == s.h.Name || h.Up() && !s.hiddenLocked(name) {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b membership.Member) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return append(out, s.p.thin...)
}

// Address returns the address of a Raft server. If its host is down, this is its last
// address. The result is false if the server is unknown, or hidden from this agent.
func (s *seat) Address(serverID string) (string, bool) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	name := s.p.servers[serverID]
	m, known := s.p.members[name]
	if !known || serverID == "" || m.ServerID != serverID || s.hiddenLocked(name) {
		return "", false
	}
	return m.Address, true
}

// Claims returns the addresses of all other visible agents that say that they are this
// Raft server.
func (s *seat) Claims(serverID string) (out []string) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	for name, m := range s.p.members {
		if m.ServerID == serverID && m.Address != s.h.Addr() && s.p.hosts[name].Up() && !s.hiddenLocked(name) {
			out = append(out, m.Address)
		}
	}
	slices.Sort(out)
	return out
}

// Join merges the islands of this agent and of the one at the address.
func (s *seat) Join(_ context.Context, address string) error {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	for name, m := range s.p.members {
		if m.Address != address || !s.p.hosts[name].Up() {
			continue
		}
		own, other := s.p.islands[s.h.Name], s.p.islands[name]
		for host := range s.p.members {
			if s.p.islands != nil && s.p.islands[host] == own {
				s.p.islands[host] = other
			}
		}
		s.p.stirLocked()
		return nil
	}
	return ErrConnectionRefused
}

// hiddenLocked reports whether this agent cannot see the host with this name.
func (s *seat) hiddenLocked(name string) bool {
	return s.p.hidden[[2]string{s.h.Name, name}] || s.p.islands[s.h.Name] != s.p.islands[name]
}

func (s *seat) Changed() <-chan struct{} {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	return s.p.changed
}
