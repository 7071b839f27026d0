package daemon

import (
	"context"
	"net/netip"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/trust"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/gossip"
	"github.com/raftlock/raftlock/internal/handshakelimit"
)

func (d *Daemon) newPool(address string, incarnation uint64, handshakes *handshakelimit.Gate) (*gossip.Pool, error) {
	cfg := gossip.DefaultConfig()
	cfg.Name, cfg.Incarnation = d.opt.Name, incarnation
	cfg.Bind, cfg.Advertise, cfg.Port = d.opt.Bind, d.opt.Advertise, d.opt.GossipPort
	cfg.PeerAddress, cfg.Forwarder = address, d.opt.Role == options.RoleForwarder
	cfg.Join, cfg.Expect, cfg.Log = d.opt.Join, d.opt.Expect, d.log
	cfg.Initial = membership.Checksum(d.opt.Initial)
	cfg.Reports = func() bool { return d.agent != nil && d.agent.Leading() } // gossip may call this during agent.New, before d.agent is set
	cfg.Guard, cfg.Plaintext, cfg.ErrForeign = d.trust, d.opt.Trust().Plaintext, trust.ErrForeign
	cfg.Gate, cfg.Leader = handshakes, d.leaderForGossip
	cfg.SameCluster = func(ctx context.Context, host netip.Addr) bool {
		return d.agent.Bootstrap().SameCluster(ctx, netip.AddrPortFrom(host, uint16(options.Default().PeerPort)).String())
	}
	if d.opt.Dev {
		cfg.LeaveTimeout = devLeave
	}
	return gossip.New(cfg)
}

// leaderForGossip implements gossip.Config.Leader.
func (d *Daemon) leaderForGossip() (gossip.Leader, <-chan struct{}) {
	changed := d.agent.Sessions().ReachChanged()
	switch {
	case d.agent.Leading():
		return gossip.LeaderHere, changed
	case d.agent.Reach() != api.Reason_REASON_OK:
		return gossip.LeaderUnreached, changed
	}
	return gossip.LeaderElsewhere, changed
}

// poolView is the agent's view of the gossip pool: the live agents, plus dead ones that belonged to
// a cluster. The dead ones keep a new agent from bootstrapping a second cluster.
type poolView struct{ *gossip.Pool }

// Members implements membership.View.
func (v poolView) Members() []membership.Member {
	all := v.All()
	out := make([]membership.Member, 0, len(all))
	for _, m := range all {
		if !m.Alive && m.ClusterID == "" {
			continue
		}
		out = append(out, membership.Member{
			Name: m.Name, Address: m.Address, GossipAddress: m.GossipAddress, ServerID: m.ServerID, ClusterID: m.ClusterID,
			Forwarder: m.Forwarder, NoRaft: m.NoRaft, Dead: !m.Alive, Incarnation: m.Incarnation, Expect: m.Expect, Initial: m.Initial,
		})
	}
	return out
}

func (d *Daemon) seen() []service.Seen {
	var out []service.Seen
	for _, m := range d.pool.All() {
		out = append(out, service.Seen{
			Name: m.Name, Address: m.Address, ServerID: m.ServerID, ClusterID: m.ClusterID,
			Forwarder: m.Forwarder, Alive: m.Alive, Keys: m.Keys(),
		})
	}
	return out
}
