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

// stopIgnoringHeartbeats is called before each request for a vote.
func (r *Raft) stopIgnoringHeartbeats(q *raft.RequestVoteRequest) {
	now := r.running.Load()
	if now != nil && q.LeadershipTransfer && now.CurrentTerm() == q.Term {
		clearTransferMark(now)
	}
}

func clearTransferMark(r *raft.Raft) {
	mark := reflect.ValueOf(r).Elem().FieldByName("candidateFromLeadershipTransfer")
	if mark.IsValid() && mark.Type() == reflect.TypeFor[atomic.Bool]() {
		(*atomic.Bool)(mark.Addr().UnsafePointer()).Store(false)
	}
}
