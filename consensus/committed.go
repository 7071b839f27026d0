package consensus

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/fsm"
)

// This file finds the state that is known to be committed, for recovery from a permanent loss of
// quorum (package agent/cluster/recovery). Without a leader, a surviving server does not know which of its
// last entries were committed, and after a restart it has applied only its last snapshot.

// Committed returns the last entry that this server knows to be committed. Within a cluster, a
// higher index includes every entry up to a lower one.
func (n *Node) Committed() LogEnd {
	noted := n.notedApplied()
	index := max(n.raft.AppliedIndex(), noted)
	if noted == 0 {
		// No applied index is stored: an older version ran here last. Use the whole log. It may
		// include uncommitted entries, but falling back to the last snapshot would lose more.
		index = n.raft.LastIndex()
	}
	return LogEnd{Term: n.raft.TermOf(index), Index: index}
}

// CommittedState returns a copy of the state with all committed entries applied (see Committed).
//
// Later entries are left out, although some may have been committed. The lost voters may have
// committed different entries at those indexes, granting the same lock and token to another client.
func (n *Node) CommittedState() (*fsm.State, error) {
	last := n.Committed().Index
	kept, err := n.cfg.Snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	state, err := stateOf(n.machine.view())
	if err != nil {
		return nil, fmt.Errorf("copy the state machine's state: %w", err)
	}
	next := state.Index() + 1
	if len(kept) > 0 {
		next = max(next, kept[0].Index+1) // the state already includes the snapshot
	}
	for ; next <= last; next++ {
		var l raft.Log
		if err := n.raft.GetLog(next, &l); err != nil {
			return nil, fmt.Errorf("read Raft log entry %d: %w", next, err)
		}
		if l.Type == raft.LogCommand {
			state.Apply(l.Index, l.Term, l.Data)
		}
	}
	return state, nil
}

// stateOf returns an independent copy of a view's state.
func stateOf(view *fsm.View) (*fsm.State, error) {
	from, to := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := view.Snapshot(to)
		_ = to.CloseWithError(err)
		written <- err
	}()
	state, err := fsm.Restore(from)
	_ = from.Close() // ends the writer if Restore has failed
	if wrote := <-written; err == nil || !errors.Is(wrote, io.ErrClosedPipe) {
		err = errors.Join(err, wrote)
	}
	return state, err
}
