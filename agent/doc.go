// Package agent builds RaftLock on one host. It creates, starts and stops the parts, and dispatches
// requests on the peer port to them. An [Agent] has these parts:
//   - agent/cluster/membership joins or creates the agent's cluster, remembers the addresses of other
//     agents, and looks for agents that run on a copy of this agent's data.
//   - agent/cluster/replica runs the Raft server, if the agent is a member of the cluster's Raft group.
//     While that server leads, agent/cluster/leader does the leader's work.
//   - agent/local/route finds the leader and keeps one link to it.
//   - agent/local/session has the sessions of the processes on this host.
//   - agent/local/plain sends requests that belong to no session, and reads. It shares the link with
//     agent/local/session by means of agent/local/uplink.
//   - agent/local/orphans ends the sessions of processes that ended while no agent watched them.
//   - agent/cluster/query answers reads from a replica, and agent/local/watch streams lock changes.
//   - agent/cluster/login answers the logins of tenants' sidecars.
//   - agent/cluster/recovery makes a new cluster when most voters are lost.
//
// Two packages build on this one: agent/local/service serves the sockets, and agent/daemon runs one agent
// on a real host.
//
// Network, disk, clocks and randomness are all injected, so the same agent runs on a real host and
// under testing/synctest.
//
// Stopping an agent releases no lock of a living process.
//
// Goroutines: Run starts one for the ticker, which checks deadlines and sends heartbeats, and one for each part
// that has work of its own. It returns after they have ended.
// The exception is the probe of [Agent.Progress], because a disk that hangs would keep the agent from stopping.
// Goroutines that serve links belong to the server of the peer port, which waits for them.
package agent
