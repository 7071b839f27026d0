package hraft

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop waits while a follower writes entries, and heartbeats have to pass through that loop
// (fault_heartbeat_fast_path.go). On a slow disk, the leader and the follower would then take each other
// for dead. So the transport answers heartbeats beside such a write.
//
// It answers only the leader that the follower knows, in the current term. For such a heartbeat, the
// library would change nothing but the time of its last contact. The answer extends the library's leader
// lease, and nothing else: it acknowledges no entry, and confirm rounds do not use Raft's messages.
//
// Tests: those in busy_follower_test.go.

// busyCheck is how often a heartbeat that waits for the main loop looks whether a write has begun.
const busyCheck = 50 * time.Millisecond

// BusyAnswer is the type of Raft.AnswerBusy.
type BusyAnswer = func(*raft.AppendEntriesRequest) *raft.AppendEntriesResponse

// Appending reports whether raft's main loop is waiting for the disk to store entries.
func (r *Raft) Appending() bool { return r.appending.Load() }

// AnswerBusy answers a heartbeat in place of raft's main loop. It returns nil if that loop must get it.
func (r *Raft) AnswerBusy(q *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	if !isHeartbeat(q) || !r.Appending() {
		return nil
	}
	if _, leader := r.LeaderWithID(); leader != raft.ServerID(q.ID) || r.CurrentTerm() != q.Term {
		return nil
	}
	r.heardBusy.Store(new(time.Now()))
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.ServerID)}
	return &raft.AppendEntriesResponse{RPCHeader: header, Term: q.Term, Success: true, NoRetryBackoff: true}
}

// IsBusyAnswer reports whether an answer came from AnswerBusy, so that the follower's disk may hang. The
// library itself sets NoRetryBackoff only in refusals.
func IsBusyAnswer(a *raft.AppendEntriesResponse) bool { return a.Success && a.NoRetryBackoff }

// LastContact returns when this server last heard from a leader, or gave a vote.
func (r *Raft) LastContact() time.Time {
	last := r.Raft.LastContact()
	if heard := r.heardBusy.Load(); heard != nil && heard.After(last) {
		return *heard
	}
	return last
}

// SetBusyAnswer makes the transport offer each heartbeat to answer first.
func (t *Transport) SetBusyAnswer(answer BusyAnswer) { t.receiver.busyAnswer.Store(&answer) }

// deliverAppend is deliver for an append, which may be a heartbeat that is answered without raft.
func (r *receiver) deliverAppend(ctx context.Context, m raft.RPC) bool {
	q, busy := m.Command.(*raft.AppendEntriesRequest), r.busyAnswer.Load()
	if busy == nil || !isHeartbeat(q) {
		return r.deliver(ctx, m)
	}
	for {
		if a := (*busy)(q); a != nil {
			m.Respond(a, nil)
			return true
		}
		select {
		case r.messages <- m:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(busyCheck):
		}
	}
}
