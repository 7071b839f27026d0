package consensus

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

// Among far voters, Raft's own election would begin during an early one (deadleader.go), and split the
// votes. So it is postponed. That only saves time: no rule of voting depends on it.

// earlyTrips is how many round trips an early election needs to begin, if the first voter misses its turn.
const earlyTrips = 3 + tripsPerTurn

// postponeElections keeps a follower from becoming a candidate by Raft's timer, until an early election
// has had its time. While there is a leader, it forgets who was slow in the last election. It returns when the node closes.
func (n *Node) postponeElections() {
	// Without this, all voters would become candidates at once if the early election fails.
	jitter := rand.N(n.cfg.HeartbeatTimeout)
	for wait := time.Duration(0); n.pause(wait); {
		_, leader := n.raft.LeaderWithID()
		if leader != "" {
			n.ballots.forgetLate()
			n.verification.slowDisks.forget()
		}
		trip, timeout := n.electionTrip(leader), n.cfg.HeartbeatTimeout
		if wait = farEvery; trip > 0 {
			wait = timeout / 10
			// Raft looks at its timer so seldom that a longer timeout alone could triple the wait.
			limit := n.silentAfter() + earlyTrips*trip + jitter
			if n.raft.State() == raft.Follower && n.unheard() < limit {
				timeout = limit
			}
		}
		if err := n.raft.SetHeartbeatTimeout(timeout); err != nil {
			n.log.Warn("cannot change Raft's heartbeat timeout", "error", err)
		}
	}
}
