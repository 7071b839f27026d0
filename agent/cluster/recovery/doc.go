// Package recovery makes a new cluster when the majority of a cluster's voters is lost for
// good, or when a backup is restored (design section 8). An administrator decides that; no
// agent ever does it by itself.
//
// The new cluster, the *child*, starts from a surviving agent's state ([Recovery.Recover]) or from
// a backup ([Recovery.Restore]). The old cluster is its *parent*, and so is the backup's. The child has a new id, and a
// new Raft server as its only voter. A returning voter of the parent cannot join it by accident,
// because agents of other clusters are refused. Tokens continue far above any that the state, the
// reachable agents or the administrator know of.
//
// # How an agent changes its cluster
//
// A running agent's files are never replaced. The child's first Raft files are written beside the
// old ones, and one write to the file "recovery" commits the agent's new identity. The agent
// exits, and at its next start [Finish] swaps the files. An interrupted Finish resumes at the
// start after that. The old files are kept, so that a mistaken recovery can be undone.
//
// Other agents switch to (*follow* into) the child in the same way, but without Raft files: the
// child's leader adds them like new hosts. The recovering agent tells the reachable ones. Agents
// that return later need an administrator.
//
// The recovering agent commits last, after the others have switched. Only it can start the child,
// so a crash midway leaves no child running beside a working parent. Repeating the command creates
// the same child.
//
// If two agents recover at the same time, one backs off before it has changed anything, and joins
// the other's child.
//
// # Voters that come back
//
// A restarted voter of the parent recognizes the child by its id (membership.ChildID), which it
// learns from gossip or other Raft members. It then does not start Raft, because enough such
// voters could revive the parent and cause a split brain. An administrator decides:
// [Recovery.Follow] moves the voter to the child, and [Recovery.Disown] keeps the parent. Gossip
// alone stops no working cluster: if the parent has a leader, its voters start normally. A sole voter would lead before it
// hears of a child, so it waits for its standbys ([Recovery.AwaitStandbys]).
//
// # The parent stops
//
// Voters that return together, and reach no agent of the child, do revive the parent. Or they
// were never lost. A *rival* is a cluster that goes back to the same founding as this agent's own,
// and has a leader too. Each leader looks for one ([Recovery.WatchRivals]), and tells its agents,
// which report it in their status and log.
//
// A child that answers with a leader becomes a *successor*, and the parent's agents stop their Raft
// servers ([Recovery.Obey]). Without those the parent has no leader, so it grants and renews
// nothing, and its state stays as it is. Its holders are told to stop. Disown makes the servers start again.
//
// A disowned cluster stops in the same way when the kept one answers with a leader, and so does one of
// two children of the same parent. Disown can keep either. The cluster that goes on raises its tokens
// above those of the stopped one.
//
// The successors cannot be in the log, which a stopped cluster cannot write. Instead each agent
// saves them, and adds them to every question and answer ([Recovery.Successors], [Recovery.Hear]).
// Agents ask each other to find a leader, to confirm one and to check votes, so a later voter knows
// them before it is added, and a voter that was away learns them from the first that it meets.
//
// # What it does not promise
//
// The agent can only count the voters that it reaches. If the others are alive behind a
// cut network, there are two clusters afterwards, and both can grant one lock until they meet. Their
// tokens differ, but resources that check tokens refuse the older cluster's holders.
//
// Goroutines: Watch, WatchRivals and Obey run on their callers' goroutines. Questions to other agents have
// goroutines of their own, and each call waits for those that it started.
package recovery
