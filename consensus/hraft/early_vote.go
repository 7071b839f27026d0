package hraft

import (
	"math"

	"github.com/hashicorp/raft"
)

// A candidate writes its new term and its own vote while the voters write theirs. The library asks for
// votes only after those writes have returned. So on a candidate they return at once, and a goroutine
// makes them (stable_store.go). That halves an election on slow disks. It also keeps the votes from
// splitting, because the others learn of the candidate before they become candidates too.
//
// The library then counts the candidate's vote before the disk has it. Two rules make that safe:
//
//   - The voters' answers are held back until the writes are done, so the candidate cannot win earlier.
//     The only voter needs no answer, and writes first.
//   - A later term, vote or entry waits for them, so the server promises nothing meanwhile.
//
// If the candidate crashes during the writes, it forgets only a vote that was never counted.
//
// Tests: those in early_vote_test.go.

// RequestVote asks a server for its vote. It returns when this server's own vote is stored. Without that, a
// term could have two leaders.
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	t.of.stopIgnoringHeartbeats(q)
	err := t.preVoting.RequestVote(id, to, q, a)
	if err != nil {
		return err
	}
	return t.of.answeredVote()
}

// answeredVote holds back a voter's answer until the candidate's own vote is on its disk. It returns
// the error if a write has failed.
func (r *Raft) answeredVote() error {
	r.unwritten.wait(math.MaxUint64)
	return r.Failed()
}

// StoresOwnVote reports whether this server is still writing its vote for itself.
func (r *Raft) StoresOwnVote() bool { return r.unwritten.isVote() }
