// Package replica runs this agent's Raft server, if the agent is a member of its cluster's
// Raft group. The server has a copy (a replica) of the state of all locks.
//
// A [Server] can be started and stopped without affecting the agent's sessions or its
// connection to the leader. When restarted on the same stores, it catches up and votes
// again. [Switch] starts and stops it on the leader's instructions.
//
// While the server leads, it runs a leader.Leader, and hands over as package succession decides. It also
// answers other agents' requests for its Raft status, and queries the other voters on behalf of
// package consensus.
//
// Goroutines: those of consensus, those of the leaderships, and one that tries the paths to the
// other followers after the start. Stop waits for all of them.
package replica
