package succession

import (
	"cmp"
	"slices"
	"time"
)

// Voter is what a leader knows of a voter. A fault that it does not know of is taken to be absent.
type Voter struct {
	ID, Name, Address string
	Incarnation       uint64 // of its agent's process

	// These come from Raft, and from the agents' heartbeats.
	NotCounted string        // why it does not count (linkpb.RaftServer.Counts), or empty
	Silent     bool          // it does not answer Raft
	Unlinked   bool          // its agent has just missed a heartbeat, so it may be unable to ask for votes
	Stalled    bool          // its disk hangs
	Leaving    bool          // it is being drained, or may no longer vote
	Reports    bool          // it reports its speed and its room
	NoRoom     bool          // its disk has no room for the state, while a majority's disks have
	Unreadable bool          // it leads, and cannot read the snapshot that a follower needs
	Slow       bool          // a majority is much faster
	LedSlowly  bool          // it has lately handed over because it was slow; see History.Waits
	Faster     bool          // the leader is slow, and this voter is much faster
	Preferred  bool          // it has --prefer-leader
	Wait       time.Duration // the longest wait for it in any agent's History.Waits

	// These come from History.Failures.
	Failures int
	Hangs    bool

	// These are known only once the leader has asked.
	Blocked  bool   // it refuses the leader's new connections, or connects with no majority
	Peers    int    // how many voters it connects with in both directions
	Lacks    uint64 // how many entries it is behind, or 0 if they may all be on their way
	Answered bool   // it has passed the reason's Check
}

// Successors returns the voters that may take over for this reason, best first. Equally good ones keep
// their order.
func Successors(why Reason, voters []Voter) []Voter {
	able := slices.DeleteFunc(slices.Clone(voters), func(v Voter) bool { return Objection(why, v) != "" })
	slices.SortStableFunc(able, compare)
	return able
}

// Objection says why a voter may not take over for this reason, or returns "" if it may.
func Objection(why Reason, v Voter) string {
	for _, demand := range rules[why].demands {
		if met, otherwise := demand(v); !met {
			return otherwise
		}
	}
	return ""
}

// compare sorts the better successor first. The first difference decides.
func compare(a, b Voter) int {
	return cmp.Or(
		// It can win the election, and then serve.
		falseFirst(a.Unlinked, b.Unlinked),
		falseFirst(a.Stalled, b.Stalled),
		falseFirst(a.NotCounted != "", b.NotCounted != ""),
		// It will not have to hand over itself.
		falseFirst(a.Blocked, b.Blocked),
		falseFirst(a.Leaving, b.Leaving),
		falseFirst(a.Slow, b.Slow),
		falseFirst(a.LedSlowly, b.LedSlowly),
		// The transfer is likely to succeed, and to be short.
		falseFirst(a.Hangs, b.Hangs),
		cmp.Compare(a.Failures, b.Failures),
		cmp.Compare(b.Peers, a.Peers),
		cmp.Compare(a.Lacks, b.Lacks),
		// Any other voter would yield to a preferred one a minute later.
		falseFirst(!a.Preferred, !b.Preferred),
		// The first to answer is usually the nearest.
		falseFirst(!a.Answered, !b.Answered),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
