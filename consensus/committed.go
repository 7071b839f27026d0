package consensus

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/fsm"
)

// If the majority of the voters is lost for good, a new cluster can begin with the state of a
// server that is left (package agent/recovery). Without a leader, such a server does not know which
// of its last entries were committed. After a restart it has even applied nothing after its last
// snapshot. This file finds the state that is known to be committed.

// Committed returns the last entry that this server knows to be committed. Of two servers
// of one cluster, the one with the higher index has everything that the other one has.
func (n *Node) Committed() LogEnd {
	noted := n.notedApplied()
	index := max(n.raft.AppliedIndex(), noted)
	if noted == 0 {
		// An older version of the program ran here last, and has not recorded its applied index.
		// The whole log may contain entries that were never committed, but using only an old
		// snapshot would lose more.
		index = n.raft.LastIndex()
	}
	return LogEnd{Term: n.raft.TermOf(index), Index: index}
}

// CommittedState returns a copy of the state as it is after the entry that Committed names.
//
// It does not include the entries after that, although some of them may have been
// committed. Another entry may have been committed in their place, on disks that are lost
// now. It may have granted the same lock with the same token to somebody else.
func (n *Node) CommittedState() (*fsm.State, error) {
	last := n.Committed().Index
	kept, err := n.cfg.Snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	state, err := stateOf(n.machine.view())
	if err != nil {
		return nil, fmt.Errorf("copy the state: %w", err)
	}
	next := state.Index() + 1
	if len(kept) > 0 {
		next = max(next, kept[0].Index+1) // the state has all of the snapshot
	}
	for ; next <= last; next++ {
		var l raft.Log
		if err := n.cfg.Logs.GetLog(next, &l); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", next, err)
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
