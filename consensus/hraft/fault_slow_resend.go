package hraft

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a server that returns from an outage gets no entries for up to 10
// s, although it answers heartbeats. If the quorum needs that server, commits stall meanwhile.
//
// When: replication to the server has failed several times, so raft's exponential backoff has
// grown.
//
// The repair: the transport sends the message again by itself, every resendPause, until the server
// answers or the message is obsolete. raft does not learn of the failures in between.
//
// Test: TestServersThatWereAwayAreNeeded in package consensus.

// resendPause is the pause before the log is sent again to a server that did not answer.
const resendPause = 250 * time.Millisecond

// sendUntilAnswered sends an append, in parts if the link is narrow (fault_narrow_link.go). a is the answer
// to the last part, or to the first that was refused.
func (t transport) sendUntilAnswered(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	for {
		part, rest := t.of.appendSizes.split(id, q)
		began := time.Now()
		err := t.preVoting.AppendEntries(id, to, part, a)
		t.of.appendSizes.record(id, part, time.Since(began), err)
		switch {
		case err == nil && a.Success && rest != nil:
			q = rest
		case (err == nil && !refusedAsFull(part, a)) || !t.of.mustResend(id, to, q.Term):
			return err
		}
	}
}

// mustResend sleeps for resendPause, and reports whether to retry: this server must still lead in
// the term, and the target must still be a member at that address.
func (r *Raft) mustResend(id raft.ServerID, at raft.ServerAddress, term uint64) bool {
	now := r.running.Load()
	if now == nil {
		return false
	}
	select {
	case <-time.After(resendPause):
	case <-r.hooks.Closing:
		return false
	}
	if now.State() != raft.Leader || now.CurrentTerm() != term {
		return false
	}
	f := now.GetConfiguration()
	return f.Error() == nil && slices.ContainsFunc(f.Configuration().Servers, func(s raft.Server) bool {
		return s.ID == id && s.Address == at
	})
}
