package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// If the leader's whole host is lost, no connection is refused, so nothing proves that the leader is
// gone. Raft's followers notice it at random times, one to two heartbeat timeouts apart, and nobody
// can win an election until a majority has noticed it.
//
// So each voter also looks as soon as it has heard nothing for silentAfter, and asks the others. If a
// majority says the same, one of them stands in an election at once, as when the leader's process has
// died (deadleader.go).
//
// Nearly all of these elections would come anyway, however busy the hosts are. A leader that gets no
// answer from a majority for its LeaderLease stops leading by itself. If it was paused, it does so when
// it goes on, unless answers come before it looks. LeaderLease is a heartbeat timeout at most, and
// silentAfter is longer: by the time between two heartbeats, which is up to a fifth of that, and some
// time for their way.

// silentAfter returns for how long a voter must have heard nothing before it calls the leader silent.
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
		if !ok || !n.leaderIsSilent() {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ElectionTimeout)
		n.replace(ctx, leader, term, true)
		cancel()
	}
}
