// Package membership decides which cluster an agent belongs to, and whether it may vote
// there. [Bootstrap] decides at the agent's first start. [Duplicates] keeps two agents with
// copies of one data directory from voting as the same Raft server. [Peers] finds the
// cluster again when the hosts in --join are gone.
//
// # The first start
//
// Bootstrap performs the first start of a cluster (design section 8, "Bootstrap once"). It
// turns a few agents that see each other by gossip into one cluster, and it
// does so only once, even if agents die on the way. Gossip alone cannot do that: two
// agents with different views would each make a cluster.
//
// The eligible agent with the lowest name becomes the *founder*. It makes a list of
// --expect agents, itself included, and draws a random cluster id. Then it asks every
// listed agent for a promise. An agent stores its promise on disk, and it is promised
// to at most one list at a time. When all have promised, the founder bootstraps Raft
// with exactly this list. No other agent does that. The other agents start Raft empty,
// and only for this cluster id. docs/decisions/0005-bootstrap.md has the reasons.
//
// In the end the list is either completed or abandoned, and neither can be undone. Until
// then the list is open.
//
// # Guarantees
//
//   - No agent is ever in two clusters. A cluster needs the promises of all its listed
//     agents, and a promise ends in only two ways: the founder durably abandons the list,
//     or the operator cancels the promise (Forget).
//   - Forming two clusters takes at least twice as many new agents as expected. With
//     --expect 5, nine new agents never form two clusters.
//   - An agent takes no part in bootstrap until it has tried all its join targets, or
//     while one of them answers but shares no key with it. So two groups with different
//     key files do not form two clusters, if every agent has join targets in both groups.
//     An existing cluster can still be joined.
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
//   - If there are twice as many agents as expected, and the network separates them
//     before their first start, they make two clusters. Config.Initial rules that out.
//     If two cluster ids are in one view, this is reported but not repaired.
//   - A new agent that sees both a cluster and one recovered from it (package
//     agent/cluster/recovery) joins the recovered one, but only if the original is lost.
//   - If a data directory is copied, or restored from a backup, promises can be broken.
//     At the first start, all agents must have the same Expect and Initial.
//   - An agent with Expect 1 makes a cluster alone. It waits for silent join targets, but only
//     for a minute. So Expect must be raised when the cluster grows (Config.ExpectWarning).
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
// Forget, Status and ClusterID may be called from any goroutine. Answer and Forget may
// have to wait until a file is saved.
package membership
