package consensus

import (
	"slices"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a majority of the voters runs, but no leader is ever elected.
//
// When: a leader removes a voter, and dies when only that voter has the entry. The others still need its
// vote, which it refuses because its log is newer. The library does not let it become a candidate either,
// although Raft requires that until the removal is committed (dissertation, section 4.2.2).
//
// The repair: the leader sends a server its removal only after the commit, for which that server is not
// needed. Every majority of the remaining voters then has the entry.
//
// Tests: TestLeaderDiesWhileItRemovesAVoter, and TestLibraryNeverElectsARemovedVoter in package hraft.

// awaitRemoval waits until the entries in q that remove the receiver are committed. It returns false if
// the leadership ends first.
func (n *Node) awaitRemoval(receiver raft.ServerID, q *raft.AppendEntriesRequest) bool {
	for _, e := range q.Entries {
		// A server gets configurations of earlier terms without it only if it was added since.
		if e.Type != raft.LogConfiguration || e.Term != q.Term ||
			slices.ContainsFunc(raft.DecodeConfiguration(e.Data).Servers, func(s raft.Server) bool { return s.ID == receiver }) {
			continue
		}
		for n.raft.CommitIndex() < e.Index {
			if !n.leads(q.Term) || !n.pause(catchUpPause) {
				return false
			}
		}
	}
	return true
}
