package consensus

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a majority of the voters runs, but no leader is ever elected.
//
// When: the others take a server for a voter, and need its vote. It refuses, because its log is newer. But
// its own configuration gives it no vote, so the library never makes it a candidate. There are two cases:
//
//   - Only a voter has the entry that removes it.
//   - Only a standby has the first entry of a term, and another server has an older entry that promotes it.
//
// The repair: the leader sends a server its removal, and a standby the first entry, only after the commit.
// That leaves a leader that has removed itself. It becomes a candidate, as Raft requires (dissertation,
// section 4.2.2), commits the removal, and steps down.
//
// Tests: those in nonvoter_test.go, and TestLibraryNeverElectsARemovedVoter in package hraft.

// awaitCommit delays q if it has the receiver's removal, or a standby's first entry of a term, until that
// entry is committed. It returns false if the leadership ends first.
func (n *Node) awaitCommit(receiver raft.ServerID, q *raft.AppendEntriesRequest) bool {
	for _, e := range q.Entries {
		// An earlier term's removal is committed already, or the receiver would not be a member again.
		if e.Term != q.Term || !removes(e, receiver) && !n.isFirstForStandby(e, receiver) {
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

func removes(e *raft.Log, id raft.ServerID) bool {
	return e.Type == raft.LogConfiguration &&
		!slices.ContainsFunc(raft.DecodeConfiguration(e.Data).Servers, func(s raft.Server) bool { return s.ID == id })
}

// isFirstForStandby reports whether e is the first entry of its term, and the receiver does not vote.
func (n *Node) isFirstForStandby(e *raft.Log, receiver raft.ServerID) bool {
	if e.Type != raft.LogNoop || !n.started.Load() {
		return false
	}
	servers, _ := n.Servers() // none if the node is closing
	return !hasVoter(servers, receiver)
}

// finishOwnRemoval starts an election whenever the voters cannot have one without this removed server. It
// returns when the node closes.
func (n *Node) finishOwnRemoval() {
	for n.pause(2 * n.cfg.ElectionTimeout) {
		if !n.blocksElections() {
			continue
		}
		n.log.Info("this server's removal is not committed, and there is no leader; starting an election")
		n.leaderDied.Store(n.raft.CurrentTerm()) // the first round has no pre-vote: see deadleader.go
		if err := n.raft.StartElection(); err != nil {
			n.log.Warn("cannot start an election", "error", err)
		}
	}
}

// blocksElections reports whether this server is no member, and has a newer log than all voters that
// answer. Those must be a majority, and know no leader.
func (n *Node) blocksElections() bool {
	servers, _ := n.Servers() // none if the node is closing
	if len(servers) == 0 || n.State() != raft.Follower || slices.ContainsFunc(servers, func(s Server) bool { return s.ID == n.cfg.ServerID }) {
		return false
	}
	voters := slices.DeleteFunc(servers, func(s Server) bool { return !s.Voter })
	answers := n.askMembers(context.Background(), voters, 0, false)
	for _, a := range answers {
		if a.Leader != "" || a.LogEnd.Compare(n.LogEnd()) >= 0 {
			return false
		}
	}
	return n.majorityAnswered(voters, answers)
}
