package agent

import (
	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/replica"
	"github.com/raftlock/raftlock/agent/local/route"
)

// routeView shows the router this agent's gossip and Raft server. It implements route.Gossip and
// route.Raft.
type routeView struct {
	*replica.Server
	gossip Gossip
	self   string // the server id
}

func (v routeView) Address(serverID string) (string, bool) { return v.gossip.Address(serverID) }

func (v routeView) Runs() bool { return v.Node() != nil }

func (v routeView) Agents() []route.Agent {
	members := v.gossip.Members()
	agents := make([]route.Agent, len(members))
	for i, m := range members {
		agents[i] = route.Agent{
			Address: m.Address, ServerID: m.ServerID, ClusterID: m.ClusterID, Forwarder: m.Forwarder, NoRaft: m.NoRaft, Dead: m.Dead,
		}
	}
	return agents
}

func (v routeView) OtherMembers() (addresses []string) {
	for _, s := range v.Servers() {
		if string(s.ID) != v.self {
			addresses = append(addresses, membership.Addresses(v.gossip, string(s.ID), s.Address)...)
		}
	}
	return addresses
}
