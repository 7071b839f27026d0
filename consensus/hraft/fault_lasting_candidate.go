package hraft

import (
	"reflect"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a server that loses an election stays a candidate until its
// election timeout, although it hears from the winner. If it gets a snapshot meanwhile, it has to
// stop (ErrSnapshotForCandidate). If the winner dies meanwhile, it refuses its pre-vote to all
// others for ever.
//
// When: the election began with TimeoutNow (a leadership transfer or StartElection), and another
// server wins the same term. The library sets a flag that makes such a candidate ignore the old
// leader's heartbeats, but leaves the flag set after the candidate has raised its term.
//
// The repair: clear the flag when the candidate sends its vote requests, which are built by then.
// The flag is an unexported atomic.Bool, so this needs reflection, but is safe on any goroutine.
//
// Test: TestLoserOfAFastElectionFollows in package consensus. It fails if the field is renamed.

// RequestVote asks a server for its vote. It returns when this server's own vote is stored (early_vote.go).
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if r := t.of.running.Load(); r != nil && q.LeadershipTransfer && r.CurrentTerm() == q.Term {
		clearTransferMark(r)
	}
	if err := t.preVoting.RequestVote(id, to, q, a); err != nil {
		return err
	}
	return t.of.answeredVote()
}

func clearTransferMark(r *raft.Raft) {
	mark := reflect.ValueOf(r).Elem().FieldByName("candidateFromLeadershipTransfer")
	if mark.IsValid() && mark.Type() == reflect.TypeFor[atomic.Bool]() {
		(*atomic.Bool)(mark.Addr().UnsafePointer()).Store(false)
	}
}
