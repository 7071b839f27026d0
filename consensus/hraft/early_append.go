package hraft

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader writes new entries to its disk while the followers write them to theirs. The
// library sends entries to the followers only after StoreLogs has returned. So on a leader
// StoreLogs returns at once, and a goroutine writes the entries. This halves the time of a
// commit where the disks are slower than the network.
//
// The library then counts the leader towards the quorum before the leader's disk has the entries.
// Two rules make that safe:
//
//   - A follower's acknowledgement is held back until the leader's own write is done, so nothing is
//     committed earlier.
//   - Storing a new term waits for the write. A deposed leader stores the new term first, so it
//     cannot vote, or acknowledge the entries to its successor, before they are on disk.
//
// If the leader crashes during the write, it loses only entries that were not committed.
//
// Tests: TestDisksWriteAtTheSameTime and the ones after it in package consensus, and
// TestNewTermWaitsForEntries.

// unwritten is the write that runs in the background: a leader's entries, or a candidate's vote (early_vote.go).
type unwritten struct {
	mu      sync.Mutex    // guards the rest
	entries []*raft.Log   // none for a vote
	written chan struct{} // closed when the write is done, or has failed; nil if there is none
}

// writeLater starts writing entries in the background. It returns false, and does nothing, if they
// must be written synchronously. All earlier entries must be on disk already.
func (r *Raft) writeLater(entries []*raft.Log, write func([]*raft.Log) error) bool {
	// If the write fails, failStop ends the goroutine and stops the server.
	return r.needsOthers(entries) && r.inBackground(entries, func() { _ = write(entries) })
}

// inBackground starts a write. It returns false, and does nothing, if the server is closing.
func (r *Raft) inBackground(entries []*raft.Log, write func()) bool {
	written := make(chan struct{})
	r.unwritten.set(entries, written)
	end := func() {
		r.unwritten.set(nil, nil)
		close(written)
	}
	if !r.hooks.Go(func() {
		defer end()
		// Yield, so that the goroutines that send run before the write blocks this OS thread.
		runtime.Gosched()
		write()
	}) {
		end()
		return false
	}
	return true
}

// needsOthers reports whether this server leads, and needs a follower's acknowledgement to commit
// the entries. It is false for configuration changes, which can leave the leader as the only voter.
func (r *Raft) needsOthers(entries []*raft.Log) bool {
	now := r.running.Load()
	if now == nil || now.State() != raft.Leader ||
		slices.ContainsFunc(entries, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration }) {
		return false
	}
	return r.hasOtherVoters(now)
}

func (r *Raft) hasOtherVoters(now *raft.Raft) bool {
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

// wait waits until a vote, or all entries up to an index, are written, or until that has failed.
func (u *unwritten) wait(index uint64) {
	u.mu.Lock()
	written := u.written
	if len(u.entries) > 0 && u.entries[0].Index > index {
		written = nil
	}
	u.mu.Unlock()
	if written != nil {
		<-written
	}
}

func (u *unwritten) isVote() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.written != nil && len(u.entries) == 0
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

// AppendEntries sends entries of the log until they are answered, and returns when the leader has stored them
// too. raft sends its heartbeats by the same method; those are sent only once.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if isHeartbeat(q) {
		return t.preVoting.AppendEntries(id, to, q, a)
	}
	q.Entries = t.of.entriesToSend(q) // the library continues after the last one in q
	if err := t.sendUntilAnswered(id, to, q, a); err != nil {
		return err
	}
	return t.of.answeredEntries(q.Entries)
}

// isHeartbeat reports whether q is a heartbeat: it has no entries and no previous index.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return q.PrevLogEntry == 0 && len(q.Entries) == 0
}

// answeredEntries holds back a follower's acknowledgement until the leader's own disk has the
// entries too. It returns the error if a write has failed. Every way of sending entries must call it: AppendEntries,
// and the pipeline.
func (r *Raft) answeredEntries(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	r.unwritten.wait(entries[len(entries)-1].Index)
	return r.Failed()
}

// List pauses once a write has failed. The library then misses entries that it believes stored, and looks
// for a snapshot to send instead. If there is none, a leadership transfer repeats that without a backoff.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	if s.of.Failed() != nil {
		time.Sleep(transferPause)
	}
	return s.listWithNewest()
}
