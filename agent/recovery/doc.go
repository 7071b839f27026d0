// Package recovery makes a new cluster when the majority of a cluster's voters is lost for
// good, or when a backup is restored (design section 8). An administrator decides that; no
// agent ever does it by itself.
//
// The new cluster, the *child*, begins with the state of an agent that is left
// ([Recovery.Recover]) or with that of a backup ([Recovery.Restore]). The old cluster is its
// *parent*. The child has another id, and its first and only voter is a new Raft server. So
// if a voter was not lost after all, it cannot mix with the child: agents of another cluster
// are refused. Tokens go on far above all that the state, the agents in reach or the
// administrator know of.
//
// # How an agent changes its cluster
//
// While the agent runs, nothing that it has is changed. The child's first Raft files are
// written beside the old ones. Then one write to the file "recovery" decides everything:
// it names the new identity of the agent. The agent ends, its supervisor starts it again,
// and at that start [Finish] puts the old files away and the new ones in their place.
// Finish can be cut off after any step and goes on at the next start. The old files are
// kept, so that a recovery that was a mistake can be taken back.
//
// Other agents follow into the child in the same way, without Raft files: the child's
// leader makes them voters again, as it does with new hosts. Those in reach are told by
// the agent that recovers. Those that come later need an administrator.
//
// The agent that recovers makes its one write last, when the others follow already. It is the
// only one that can begin the child. So if it is killed on the way, there is no child beside a
// parent that works. The administrator repeats the command, and it makes the same child.
//
// If two agents make a child at the same time, one of them gives way before it has changed
// anything, and follows into the child of the other.
//
// # Voters that come back
//
// The child's id shows that it comes from the parent (membership.ChildID). So a voter of
// the parent that starts again learns from gossip, or from the other members of Raft, that
// there is a child. While it knows of one,
// it does not start its Raft server, because enough such voters could make the parent work
// again beside the child. An administrator decides: [Recovery.Follow] takes it into the child, and
// [Recovery.Disown] lets it vote in the parent. If the parent has a leader, a recovery was
// a mistake, and its voters are not held back.
//
// # What it does not promise
//
// The agent can only count the voters that it reaches. If the others are alive behind a
// cut network, there are two clusters afterwards, and both can grant one lock. Their
// tokens differ, but resources that check tokens refuse the older cluster's holders.
//
// Goroutines: Watch runs on the caller's goroutine. Questions to other agents have
// goroutines of their own, and each call waits for those that it started.
package recovery
