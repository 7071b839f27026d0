package hraft

import (
	"runtime"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A leader writes new entries to its disk while the followers write them to theirs. The
// library sends entries to the followers only after StoreLogs has returned. So on a leader
// StoreLogs returns at once, and a goroutine writes the entries. This halves the time of a
// commit where the disks are slower than the network.
//
// The library now counts this server among those that have the entries, although its disk may not
// have them yet. Two rules make that safe:
//
//   - The leader learns of a follower's answer only when its own disk has the entries too.
//     Without an answer there is no majority, so nothing is committed before that.
//   - A leader that was deposed must not tell its successor that it has the entries, and
//     must not vote, before its disk has them. It stores the new term before it does
//     either, so that write waits.
//
// If the leader crashes during the write, it loses only entries that were not committed.
//
// Tests: TestDisksWriteAtTheSameTime and the ones after it in package consensus, and
// TestNewTermWaitsForEntries.

// unwritten holds the entries that the leader is still writing to its disk.
type unwritten struct {
	mu      sync.Mutex // guards the rest
	entries []*raft.Log
	written chan struct{} // closed when the entries are written, or when that has failed
}

// writeLater writes entries on a goroutine. It returns false, and does nothing, if they must be
// written before StoreLogs returns. All earlier entries must be on disk already.
func (r *Raft) writeLater(entries []*raft.Log, write func([]*raft.Log) error) bool {
	if !r.needsOthers(entries) {
		return false
	}
	written := make(chan struct{})
	r.unwritten.set(entries, written)
	end := func() {
		r.unwritten.set(nil, nil)
		close(written)
	}
	if !r.hooks.Go(func() {
		defer end()
		// Let the goroutines that send the entries run first. The write blocks this thread, and they
		// would otherwise have to wait for another one.
		runtime.Gosched()
		_ = write(entries) // if it fails, failStop ends this goroutine and stops the server
	}) {
		end()
		return false
	}
	return true
}

// needsOthers reports whether this server leads, and needs another server's acknowledgement to
// commit the entries. Entries that change the members can make it the only voter.
func (r *Raft) needsOthers(entries []*raft.Log) bool {
	now := r.running.Load()
	if now == nil || now.State() != raft.Leader ||
		slices.ContainsFunc(entries, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration }) {
		return false
	}
	f := now.GetConfiguration() // this only reads memory, so it is safe on raft's own goroutines
	return f.Error() == nil && slices.ContainsFunc(f.Configuration().Servers, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && s.ID != r.cfg.ServerID
	})
}

func (u *unwritten) set(entries []*raft.Log, written chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.entries, u.written = entries, written
}

// wait waits until all entries up to an index are written, or until that has failed.
func (u *unwritten) wait(index uint64) {
	u.mu.Lock()
	written := u.written
	if len(u.entries) == 0 || u.entries[0].Index > index {
		written = nil
	}
	u.mu.Unlock()
	if written != nil {
		<-written
	}
}

// get reads an entry that is being written. It returns false if there is no such entry.
func (u *unwritten) get(index uint64, l *raft.Log) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, x := range u.entries {
		if x.Index == index {
			*l = *x
			return true
		}
	}
	return false
}

// answeredEntries is called when a follower has acknowledged entries. It returns when this server's
// disk has them too, or with the error of that write.
func (r *Raft) answeredEntries(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	r.unwritten.wait(entries[len(entries)-1].Index)
	return r.Failed()
}
