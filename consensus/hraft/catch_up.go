package hraft

import (
	"time"

	"github.com/hashicorp/raft"
)

// Outside a pipeline, a follower gets one append in each round trip. With entriesMax entries in each, a
// far follower would fall behind a leader whose majority is near. The library's limit cannot simply be
// raised, because it reads that many entries into memory whatever their size. So a full append is
// extended here, up to a limit in bytes.
//
// A far leader's first append is extended too. It has at most the library's no-op entry, and the command
// that follows at once would have to wait a round trip for its answer.

// catchUpEntriesMax limits an extended append, because a follower handles no other message while it
// stores one. At a round trip of 300 ms, it allows more than 10,000 entries a second.
const catchUpEntriesMax = 4096

// entriesToSend returns the entries for an append: those of q and the ones after them, as far as they
// fit into one message.
func (r *Raft) entriesToSend(q *raft.AppendEntriesRequest) []*raft.Log {
	now, given := r.running.Load(), firstEntries(q.Entries, appendBytesMax)
	if now == nil || len(given) < entriesMax && !r.awaitFirstCommand(now, q) {
		return given
	}
	entries, bytes, last := given, bytesOf(given), now.LastIndex()
	for next := q.PrevLogEntry + uint64(len(given)) + 1; next <= last && len(entries) < catchUpEntriesMax; next++ {
		l := new(raft.Log)
		if r.GetLog(next, l) != nil || bytes+sizeOf(l) > appendBytesMax {
			break
		}
		entries, bytes = append(entries, l), bytes+sizeOf(l)
	}
	if now.CurrentTerm() != q.Term { // the log may have a successor's entries by now
		return given
	}
	return entries
}

// awaitFirstCommand reports whether q is the first append of a far leader, and the log has an entry after
// the no-op. It waits for that entry for a quarter of a round trip at most.
func (r *Raft) awaitFirstCommand(now *raft.Raft, q *raft.AppendEntriesRequest) bool {
	if q.PrevLogTerm == q.Term || len(q.Entries) > 1 {
		return false
	}
	for end := time.Now().Add(r.hooks.RoundTrip() / 4); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if now.LastIndex() > q.PrevLogEntry+1 {
			return true
		}
	}
	return false
}
