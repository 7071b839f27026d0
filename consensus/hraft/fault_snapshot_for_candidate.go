package hraft

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a candidate that gets a snapshot accepts its sender as the leader,
// but stays a candidate. In that state it never forgets this leader, and refuses its pre-vote to
// all other servers, for ever. If the leader dies and the server is needed for a majority, no
// server ever leads again.
//
// When: a leader sends a snapshot to a server that is a candidate. The first byte is
// enough, even if the rest never arrives.
//
// The repair has two parts:
//
//   - The leader sends a heartbeat before each snapshot, which makes a candidate a
//     follower (with the repair in fault_lasting_candidate.go).
//   - A candidate that still receives a snapshot, delayed by the network, must restart
//     (ErrSnapshotForCandidate). Nothing else clears its record of that leader.
//
// Tests: TestSnapshotForACandidate, TestLateSnapshotForACandidate.

// ErrSnapshotForCandidate is passed to Fatal if a late snapshot made this candidate accept a former
// leader as the current one. The agent must restart, and then recovers by itself.
var ErrSnapshotForCandidate = errors.New("received a delayed snapshot during an election; restart the agent")

// InstallSnapshot sends a heartbeat and then the snapshot.
func (t transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	beat := &raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term}
	if err := t.sendUntilAnswered(id, to, beat, new(raft.AppendEntriesResponse)); err != nil {
		return err
	}
	return t.preVoting.InstallSnapshot(id, to, q, a, data)
}

// misledBySnapshot reports whether this server is a candidate. It must be called while a
// leader's snapshot arrives, on raft's main loop.
func (r *Raft) misledBySnapshot() bool {
	now := r.running.Load()
	return now != nil && now.State() == raft.Candidate
}
