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
// When: the election began with TimeoutNow, in a leadership transfer or with StartElection, and another
// server wins the same term. The library marks such a candidate, so that a heartbeat of the old
// leader cannot stop it before it has raised its term. But it keeps the mark after that.
//
// The repair: the mark is cleared when the candidate asks for votes. By then the term is raised, and
// the requests are made. Nothing that the library exports clears the mark, so this uses reflection.
// The mark is an atomic.Bool, which any goroutine may set.
//
// Test: TestLoserOfAFastElectionFollows in package consensus. It fails if the field is renamed.

// RequestVote asks a server for its vote.
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if r := t.of.running.Load(); r != nil && q.LeadershipTransfer && r.CurrentTerm() == q.Term {
		clearTransferMark(r)
	}
	return t.preVoting.RequestVote(id, to, q, a)
}

func clearTransferMark(r *raft.Raft) {
	mark := reflect.ValueOf(r).Elem().FieldByName("candidateFromLeadershipTransfer")
	if mark.IsValid() && mark.Type() == reflect.TypeFor[atomic.Bool]() {
		(*atomic.Bool)(mark.Addr().UnsafePointer()).Store(false)
	}
}
