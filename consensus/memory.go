package consensus

import (
	"cmp"
	"sync/atomic"
)

// Raft relies on voters that remember every vote and every entry that they acknowledged.
// If a disk was restored from a backup, or belongs to a cloned machine, it has forgotten
// some of them. Nothing in its content shows that.
//
// So after each start, a voter has not verified its log until a leader has brought it up to date.
// Until then, its vote counts only if no server that it can reach has a newer log than the
// candidate (checkmemory.go). Candidates ask for that with each vote that they get (election.go).
// If a leadership was won with such a vote, it has a term that was never used before (newterm.go),
// and begins by making the tokens jump (jumptokens.go), since some tokens may have been given out
// and forgotten. And a server never deletes entries from its log that it has applied
// (lostentries.go).
//
// One risk remains. Two hosts can hold the same lock if committed entries were lost from
// restored disks, and the only other servers that have them cannot be reached. Even then
// the two hosts have different tokens.

// Memory says whether a voter has verified its log, and so whether its vote counts.
type Memory int

const (
	// MemoryWhole means that a leader has brought this server up to date since it
	// started, or that it never had anything to forget. Its vote counts.
	MemoryWhole Memory = iota
	// MemoryDoubted means that no leader has brought this server up to date, and another server may
	// have a newer log than the candidate. Its vote does not count.
	MemoryDoubted
	// MemoryBestKnown means that no leader has brought this server up to date, but no server that
	// it can reach has a newer log than the candidate. Its vote counts, although something may have
	// been forgotten.
	MemoryBestKnown
)

// LogEnd is the term and index of the last entry in a server's log.
type LogEnd struct{ Term, Index uint64 }

// Compare compares two logs as Raft does: the log with the higher last term has more. If
// the terms are equal, the longer log has more.
func (e LogEnd) Compare(other LogEnd) int {
	return cmp.Or(cmp.Compare(e.Term, other.Term), cmp.Compare(e.Index, other.Index))
}

// Voter is the answer of a voter's agent.
type Voter struct {
	// LogEnd is zero if the voter runs a version that does not report it.
	LogEnd LogEnd
	// Memory says whether the voter's vote counts for the candidate in the question. It
	// is MemoryWhole if the question named no candidate.
	Memory Memory
	// Leader is the leader as far as the voter knows. It is empty if the voter knows none, as while it
	// is a candidate.
	Leader ServerID
	// SilentIn is what the voter's Node.SilentIn returns; 0 if it runs a version that does not
	// report it.
	SilentIn uint64
}

// memory tracks whether this node has verified its log.
type memory struct {
	// verified is true if a leader has brought this server up to date, or if it had no entries that
	// it could have lost. It stays true until the next start.
	verified atomic.Bool
	// goal is the index up to which a leader had applied the log, when this agent first
	// heard of a leader after its start. It is 0 until then.
	goal atomic.Uint64
	// unverifiedTerm is the last term in which this server asked for votes before it had verified its
	// log, or got a vote from a server that had not verified its own.
	unverifiedTerm atomic.Uint64

	// The two reasons for which this server leaves an election to others: another voter has a newer
	// log than the candidate, or too few voters answer (see CheckMemory).
	longerLog, fewVoters reasonToWait
	preVotes             preVotes
}

// LogVerified reports whether this server has verified its log (MemoryWhole): it has applied
// everything that a leader had applied when this agent first heard from one after Open. A founding
// member whose stores are still empty has nothing to verify.
func (n *Node) LogVerified() bool {
	if n.memory.verified.Load() {
		return true
	}
	// A leader has told this agent, after its start, how far it had applied the log.
	// Everything that this server acknowledged before the start lies before that index.
	// So once this server has applied the log up to there, it has everything again.
	n.memory.goal.CompareAndSwap(0, n.cfg.LeaderApplied())
	goal := n.memory.goal.Load()
	if goal == 0 || !n.started.Load() || n.raft.AppliedIndex() < goal {
		return false
	}
	n.memory.verified.Store(true)
	return true
}

// LogEnd returns the term and index of the last entry in this server's log.
func (n *Node) LogEnd() LogEnd {
	term, index := n.raft.LastEntry()
	return LogEnd{Term: term, Index: index}
}
