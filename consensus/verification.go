package consensus

import (
	"cmp"
	"sync/atomic"
	"time"
)

// This file protects against restored disks. Raft assumes that voters never lose a vote or an
// acknowledged entry. A disk restored from a backup, or cloned, has lost some, and its content does
// not show that.
//
// After each start, a voter's log is therefore "unverified" until it has caught up with a leader.
// Until then, its vote counts only if no reachable voter has a newer log than the candidate
// (checklog.go). Candidates check this for each vote (verdict.go). A leader elected with such a
// vote uses a never-used term (newterm.go), and moves the fencing token counter away from any lost
// grants (jumptokens.go). A server also never truncates entries that it has applied
// (lostentries.go).
//
// One risk remains. Two hosts can hold the same lock if committed entries were lost from
// restored disks, and the only other servers that have them cannot be reached, are too slow to win, or
// are unknown to the restored voters and the candidate. Their tokens then very likely differ.
// README.md lists the exceptions.

// LogStatus says whether a voter has verified its log, and so whether its vote counts.
type LogStatus int

const (
	// LogUnknown means that the server was not asked, has not answered, is still starting, or has named a
	// status that this release does not know. The vote is ignored.
	LogUnknown LogStatus = iota
	// LogVerified means that the log is verified: the server has caught up with a leader since it
	// started, or had no entries to lose. Its vote counts.
	LogVerified
	// LogSuspect means that the log may have lost entries in a disk restore, and another server
	// may have a newer log than the candidate. The vote is ignored.
	LogSuspect
	// LogBestKnown means that the log may have lost entries in a disk restore, but no reachable
	// voter has a newer log than the candidate (or the wait for one timed out). The vote counts.
	LogBestKnown
)

// LogEnd is the term and index of the last entry in a server's log.
type LogEnd struct{ Term, Index uint64 }

// Compare orders two logs as Raft does: by last term, then by last index.
func (e LogEnd) Compare(other LogEnd) int {
	return cmp.Or(cmp.Compare(e.Term, other.Term), cmp.Compare(e.Index, other.Index))
}

// Candidate is what a voter needs to know of a candidate, to say whether its vote counts.
type Candidate struct {
	LogEnd LogEnd
	// Members is the candidate's configuration.
	Members []Server
}

// Voter is a voter's answer to Asker.AskVoter.
type Voter struct {
	// LogEnd is zero if the voter runs a version that does not report it.
	LogEnd LogEnd
	// Log says whether the vote counts for the candidate named in the request. It is LogUnknown
	// if none was named.
	Log LogStatus
	// Standby is true if the server does not vote according to its own configuration.
	Standby bool
	// Leader is the leader as far as the voter knows. It is empty if the voter knows none, as while it
	// is a candidate.
	Leader ServerID
	// SilentIn is the term whose leader the voter considers dead or silent (Node.SilentIn). It is 0
	// if there is none, or if the voter's version does not report it.
	SilentIn uint64
	// Electing and DiskDelay are the results of the voter's methods of those names. They are zero if its
	// version does not report them.
	Electing  bool
	DiskDelay time.Duration
}

// verification tracks whether this node has verified its log.
type verification struct {
	// verified is true if a leader has brought this server up to date, or if it had no entries that
	// it could have lost. It stays true until the next start.
	verified atomic.Bool
	// goal is the index that this server must apply to verify its log: the first applied index that
	// a leader reported after this server's start. It is 0 until then.
	goal atomic.Uint64
	// unverifiedTerm is the last term in which this server's candidacy involved an unverified log:
	// its own, or that of a server that voted for it.
	unverifiedTerm atomic.Uint64

	// Timers for the two reasons to withhold a vote: another voter has a newer log than the
	// candidate, or too few voters answer (see CheckLog).
	longerLog, fewVoters reasonToWait
	slowDisks            slowDisks
}

// LogVerified reports whether this server's log is known to have lost no committed entries, as it
// could in a disk restore. That holds once it has caught up with a leader after Open. A server that
// bootstraps a cluster with empty stores is verified from the start.
func (n *Node) LogVerified() bool {
	if n.verification.verified.Load() {
		return true
	}
	// The leader's applied index, reported after our start, covers every committed entry that we
	// could have lost. The log is verified once we have applied up to that index.
	n.verification.goal.CompareAndSwap(0, n.cfg.LeaderApplied())
	goal := n.verification.goal.Load()
	if goal == 0 || !n.started.Load() || n.raft.AppliedIndex() < goal {
		return false
	}
	n.verification.verified.Store(true)
	return true
}

// LogEnd returns the term and index of the last entry in this server's log.
func (n *Node) LogEnd() LogEnd {
	term, index := n.raft.LastEntry()
	return LogEnd{Term: term, Index: index}
}
