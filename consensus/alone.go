package consensus

import "github.com/hashicorp/raft"

// ElectIfAlone starts an election at once if this server is a follower and the only voter. Raft
// would do the same after one or two heartbeat timeouts. It is safe to repeat.
func (n *Node) ElectIfAlone() error {
	servers, err := n.Servers()
	if err != nil || len(servers) != 1 || !n.isOnlyVoter() || n.State() != raft.Follower {
		return err
	}
	// The library has no call for this, but its heartbeat timer fires when the timeout is lowered.
	usual := n.raft.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	if err := n.raft.ReloadConfig(longer); err != nil {
		return err
	}
	return n.raft.ReloadConfig(usual)
}
