// Package membership decides which cluster an agent belongs to, and whether it may vote
// there. [Bootstrap] decides at the agent's first start. [Duplicates] keeps two agents with
// copies of one data directory from voting as the same Raft server. [Peers] finds the
// cluster again when the hosts in --join are gone.
//
// # The first start
//
// Design section 8, "Bootstrap and discovery", explains how a founder collects promises for
// its list of first voters, and why that makes only one cluster. A list is open until it is
// completed or abandoned, and neither can be undone.
//
// # Orders
//
// While an administrator's call of Init runs on an agent, that agent has an order. It may then be
// the founder although it has JoinOnly or not the lowest name, and agents with JoinOnly promise to
// it. Its list must be the Expect lowest names in its view, so the lists of agents that see each other
// always share an agent, and only one is completed. That needs the same Expect and Initial, so no agent
// follows an order while a fresh one in its view has others. All other rules hold.
//
// An order is not saved. It ends with its call, or as soon as this agent or a listed one knows of a
// cluster. A founder with JoinOnly then abandons its open list, but a completed one stays completed, also
// after a crash.
//
// # Guarantees
//
//   - No agent is ever in two clusters. A promise ends in only two ways: the founder durably
//     abandons the list, or the operator cancels the promise (Forget).
//   - Two groups with different key files do not form two clusters, if every agent has join
//     targets in both groups. An existing cluster can still be joined.
//   - An agent with Config.JoinOnly makes a list, or promises to one, only on an order.
//   - What an Answer says is on disk before Answer returns it.
//   - All agents belong to one cluster soon after all of them are up and see each
//     other.
//
// # Limits
//
//   - If a founder died, the agents that are promised to it wait without end, and log
//     warnings. Only the founder knows whether it completed its list. Forget is for a
//     founder that will never return with its data. If Forget is used although the
//     founder lives, there can be two clusters.
//   - If two cluster ids are in one view, this is reported but not repaired.
//   - A new agent that sees both a cluster and one recovered from it (package
//     agent/cluster/recovery) joins the recovered one, but only if the original is lost.
//   - If a data directory is copied, or restored from a backup, promises can be broken.
//   - Expect must be raised when the cluster grows (Config.ExpectWarning, decision 0005).
//   - No permanent decision rests on gossip alone. The agent concerned is asked directly,
//     and its answer contains its server id.
//
// # Lifecycle
//
// First call New, then serve Answer on the peer port, then call Run, which returns when
// there is a decision. If this agent is the founder, call Founded as soon as Raft has
// stored the list on disk. Then call Watch, which runs as long as the agent lives.
// After a restart do the same again: Run returns the decision that was made.
//
// # Goroutines
//
// New starts no goroutine. Run and Watch run on the caller's goroutine, and never at
// the same time. When they ask several agents at once, each question has its own
// goroutine. It ends after askTimeout at the latest, and Run and Watch wait for all of
// them before they go on. There are never more of them than agents on the list. Answer,
// Forget, Init, Status and ClusterID may be called from any goroutine. The first three may
// have to wait until a file is saved.
package membership
