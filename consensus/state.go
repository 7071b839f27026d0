package consensus

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/fsm"
)

// This file has a replica's read-only methods.

// HasState reports whether this replica has ever belonged to a cluster, that is, whether
// it has a log, a snapshot or a term.
func (n *Node) HasState() bool { return n.raft.LastIndex() > 0 || n.raft.CurrentTerm() > 0 }

// Term returns raft's current term. This server has not voted in a higher one. Agents report it when
// a leader confirms its leadership (design section 5).
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// LeaderAddr returns the id and address of the leader, as far as this replica knows. Both
// are empty if it knows none. The answer is only a hint.
func (n *Node) LeaderAddr() (ServerID, string) {
	addr, id := n.raft.LeaderWithID()
	return id, string(addr)
}

// State returns raft's state: follower, candidate, leader or shut down. A node whose
// State is leader may have been deposed without knowing it.
func (n *Node) State() raft.RaftState { return n.raft.State() }

// Silent reports whether this replica leads and the given server has not answered it for longer
// than HeartbeatTimeout. Use it only for status output: it proves nothing.
func (n *Node) Silent(id ServerID) bool {
	return id != n.cfg.ServerID && n.State() == raft.Leader && n.contacts.silence(id) > n.cfg.HeartbeatTimeout
}

// Leadership returns this node's leadership, or nil if it does not lead or has not applied
// its Establish yet.
func (n *Node) Leadership() *Leadership { return n.current.Load() }

// Elections returns the number of elections in which this server was a candidate since it was
// opened.
func (n *Node) Elections() uint64 { return n.raft.Elections() }

// UnreadableSnapshot returns why this leader cannot read the snapshot that a follower needs, or nil.
func (n *Node) UnreadableSnapshot() error { return n.raft.UnreadableSnapshot() }

// AppliedIndex returns the index of the last entry that raft gave to the state machine.
// The state machine may still be applying it.
func (n *Node) AppliedIndex() uint64 { return n.raft.AppliedIndex() }

// LastIndex returns the last index in the log or in the newest snapshot.
func (n *Node) LastIndex() uint64 { return n.raft.LastIndex() }

// CommitIndex returns the last index that this replica knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft.CommitIndex() }

// StaleView returns the state as this replica has applied it, however old that is. It is
// for reads that are marked stale.
func (n *Node) StaleView() *fsm.View { return n.machine.view() }

// StateBytes returns about how large a snapshot of this replica's state is.
func (n *Node) StateBytes() int64 { return n.machine.Bytes() }

// Inspect calls f with the state, and no entry is applied meanwhile. f must be quick. It
// must not keep or change the state, and must not call the node.
func (n *Node) Inspect(f func(*fsm.State)) { n.machine.inspect(f) }

// Read returns a view that contains every change that was acknowledged to any client
// before the call (a linearizable read). Its errors are those of Leadership.Confirm. It
// is safe to repeat.
//
// The view is taken after Confirm, which proves that no newer leader existed at the time of the
// call. It has all writes of earlier leaders, because they precede this leader's applied Establish
// in the log. It has this leader's writes, because they are applied before they are acknowledged.
func (n *Node) Read(ctx context.Context) (*fsm.View, error) {
	l := n.current.Load()
	if l == nil {
		return nil, ErrNotLeading
	}
	return l.BeginConfirm().Read(ctx)
}

// Read is like Node.Read, for a read that arrived before BeginConfirm. The view also serves the other reads of c's round.
func (c Confirmation) Read(ctx context.Context) (*fsm.View, error) {
	if err := c.Wait(ctx); err != nil {
		return nil, err
	}
	return c.leadership.node.machine.view(), nil
}
