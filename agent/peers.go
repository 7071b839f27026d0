package agent

import (
	"context"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// newPeers makes the part that remembers the addresses of other agents.
func (a *Agent) newPeers(self membership.Self) *membership.Peers {
	return membership.NewPeers(membership.PeersConfig{
		Self: self, ClusterID: a.bootstrap.ClusterID, Leader: a.leaderReached, Voters: a.voters,
		Network: a.cfg.Network, Gossip: a.cfg.Gossip, Store: a.cfg.Store, Log: a.cfg.Log,
	})
}

// leaderReached returns the server id of the leader, or "" if this agent reaches none.
func (a *Agent) leaderReached() string {
	if a.Reach() != api.Reason_REASON_OK {
		return ""
	}
	return a.router.Leader().ServerID
}

// voters returns the server ids of all voters and standbys, or nil if this agent is a forwarder and
// no member answers. It asks the leader last, because the leader's answer is large and all agents
// ask at the same time when membership changes.
func (a *Agent) voters(ctx context.Context) (ids []string) {
	for _, at := range append(a.router.SomeVoters(), a.router.Leader().Path()) {
		for _, s := range a.Members(ctx, at).GetServers() {
			ids = append(ids, s.ServerId)
		}
		if len(ids) > 0 {
			break
		}
	}
	return ids
}

// isolated reports whether this agent sees no other agent and reaches no leader, unless it is a
// single-node cluster.
func (a *Agent) isolated() bool {
	return a.leaderReached() == "" && a.peers.Alone() && len(a.raft.Servers()) != 1
}
