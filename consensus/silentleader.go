package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// This file speeds up failover when the leader's whole host is lost, so that no connection is
// refused. In plain Raft, each follower times out after a random one to two heartbeat timeouts, and
// no election can succeed until a majority has.
//
// Here, a voter that has heard nothing from the leader for silentAfter asks the other voters. If a
// majority has heard nothing either, one of them starts an election at once, as in deadleader.go.
//
// This adds almost no needless elections, even under load, because such a leader steps down anyway:
// it has had no quorum for its LeaderLease, which is at most one heartbeat timeout. (A paused
// leader steps down on resuming, unless answers arrive first.) silentAfter adds a margin for the
// heartbeat interval (up to a fifth of that timeout) and network latency.

// silentAfter returns how long a voter must hear nothing before it considers the leader silent.
func (n *Node) silentAfter() time.Duration { return n.cfg.HeartbeatTimeout * 5 / 4 }

// SilentIn returns the leader's term if this server has heard nothing from the leader for silentAfter, or has
// just found that the leader's process is gone (LeaderLost). Otherwise it returns 0.
func (n *Node) SilentIn() uint64 {
	if n.leaderIsSilent() {
		return n.raft.CurrentTerm()
	}
	if f := n.foundEnded.Load(); f != nil && time.Since(f.at) < n.cfg.ElectionTimeout {
		return f.term
	}
	return 0
}

func (n *Node) leaderIsSilent() bool { return n.unheard() >= n.silentAfter() }

func (n *Node) unheard() time.Duration {
	if n.raft.State() == raft.Leader {
		return 0
	}
	return time.Since(n.raft.LastContact())
}

// replaceSilent replaces leaders that are silent, until the node closes.
func (n *Node) replaceSilent() {
	for n.pause(max(n.silentAfter()-n.unheard(), n.cfg.HeartbeatTimeout/20)) {
		_, leader := n.raft.LeaderWithID()
		term, ok := n.mayReplace(leader)
		if !ok || !n.leaderIsSilent() || n.raft.Appending() {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ElectionTimeout)
		if wait, starts := n.turn(ctx, leader, term, true); starts {
			n.replace(wait, leader, term, true)
		}
		cancel()
	}
}
