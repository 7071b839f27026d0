package hraft

import "github.com/hashicorp/raft"

// The fault (no upstream issue): a server refuses to be bootstrapped, and waits for a
// leader for ever.
//
// When: the agent crashed during an earlier bootstrap. The library writes the first term,
// and then the first entry, which lists the members. This server has only the term.
//
// The repair: at the next start, term 1 with an empty log is reset to 0. That is safe, because only
// a bootstrap writes term 1: the first election already uses term 2.
//
// Test: TestBootstrapThatWasCutShort in package consensus.

func undoHalfBootstrap(logs raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore) error {
	term, err := stable.GetUint64([]byte(StoredTerm))
	if err != nil || term != 1 {
		return nil // there is no term, or raft reports the error when it reads the term
	}
	last, err := logs.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if kept, err := snapshots.List(); err != nil || len(kept) > 0 {
		return err
	}
	return stable.SetUint64([]byte(StoredTerm), 0)
}
