package hraft

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// The library cuts the log by its number of entries, and only every few minutes. Large entries fill
// any disk before that. This file limits the log in bytes too. Its unit is the *interval*:
// Config.SnapshotBytes plus a quarter of the newest snapshot, so that a large state is not written
// again for every few entries.
//
//   - A snapshot is taken when one interval of entries has been applied since the last one.
//   - After each snapshot, the log keeps one interval, for followers that lag.
//   - If the log reaches three intervals while a snapshot is written, it accepts only one entry a
//     second until that is done. A follower refuses the others, and gets them again later. A leader waits.
//
// space.go has the disk space that follows from this.
//
// Tests: TestLogIsCutByBytes and the ones after it in package consensus.

const (
	// entryOverhead is what a store needs for an entry besides its data, in bytes.
	entryOverhead = 128
	// intervalsMax is the size at which the log is full while a snapshot is written.
	intervalsMax = 3
	// fullPause is the time between two entries of a full log. If it accepted none, a slow snapshot
	// would look like a hung disk: the leader would step down, and the only voter would stop.
	fullPause = time.Second
	// appendBytesMax limits the entries of one message, which a follower stores all or none of.
	appendBytesMax = 2 << 20
	// snapshotRetry is the pause after the library has declined to take a snapshot.
	snapshotRetry = 100 * time.Millisecond
)

var errLogFull = errors.New("the log is full until the snapshot is written")

// compaction knows the sizes of the log's entries and of the newest snapshot.
type compaction struct {
	wake  chan struct{} // capacity 1: a snapshot or a cut may be due
	grown chan struct{} // capacity 1: the log has grown by snapshotBytesMin

	mu   sync.Mutex // guards the rest
	base int64      // Config.SnapshotBytes, or less on a small disk
	// starts[i] is where entry first+i begins, in bytes. Its last element is where the log ends.
	first    uint64
	starts   []int64
	storedAt time.Time // of the last entry
	// resendAfter is the entry before the last message. If its answer is lost, the leader sends it again.
	resendAfter uint64
	// snapshotIndex and snapshotBytes describe the newest snapshot.
	snapshotIndex uint64
	snapshotBytes int64
	// working is closed when the snapshot in progress is written and the log is cut. It is nil if
	// there is none.
	working chan struct{}
}

// load reads the sizes from the stores.
func (c *compaction) load(cfg Config) error {
	kept, err := cfg.Snapshots.List()
	if err != nil {
		return err
	}
	if len(kept) > 0 {
		c.snapshotted(kept[0].Index, kept[0].Size)
	}
	first, err := cfg.Logs.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := cfg.Logs.LastIndex()
	for i := first; i <= last; i++ {
		var l raft.Log
		_ = cfg.Logs.GetLog(i, &l) // older releases may have left a gap before the snapshot
		l.Index = i
		c.stored([]*raft.Log{&l})
	}
	return err
}

// stored notes new entries. They replace any that have the same or a higher index.
func (c *compaction) stored(entries []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range entries {
		if l.Index < c.first || l.Index >= c.first+uint64(len(c.starts)) { // the log begins anew
			c.first, c.starts = l.Index, []int64{0}
		}
		c.resendAfter = entries[0].Index - 1
		i := l.Index - c.first
		c.starts = append(c.starts[:i+1], c.starts[i]+sizeOf(l))
		if c.starts[i+1]/snapshotBytesMin > c.starts[i]/snapshotBytesMin {
			signal(c.grown)
		}
	}
	c.storedAt = time.Now()
	c.wakeIfDue()
}

func (c *compaction) setBase(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = bytes
	c.wakeIfDue()
}

// deleted notes that the entries up to high were cut from the head of the log.
func (c *compaction) deleted(high uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if high >= c.first && len(c.starts) > 0 {
		n := min(high+1-c.first, uint64(len(c.starts)-1))
		c.first, c.starts = c.first+n, c.starts[n:]
	}
}

// snapshotted notes a new snapshot, whether this server took it or a leader sent it.
func (c *compaction) snapshotted(index uint64, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if index >= c.snapshotIndex {
		c.snapshotIndex, c.snapshotBytes = index, bytes
	}
	signal(c.wake)
}

// newest returns the last index of the newest snapshot, or 0.
func (c *compaction) newest() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.snapshotIndex
}

func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

func sizeOf(l *raft.Log) int64 { return int64(len(l.Data)) + entryOverhead }

// wakeIfDue, interval and bytesFrom need mu.

func (c *compaction) wakeIfDue() {
	if c.bytesFrom(c.snapshotIndex+1) >= c.interval() {
		signal(c.wake)
	}
}

func (c *compaction) interval() int64 { return c.base + c.snapshotBytes/4 }

// bytesFrom returns the size of the log from an index on.
func (c *compaction) bytesFrom(index uint64) int64 {
	i := max(index, c.first) - c.first
	if i >= uint64(len(c.starts)) {
		return 0
	}
	return c.starts[len(c.starts)-1] - c.starts[i]
}

// beginIfDue reports whether a snapshot is due or forced. If so, the caller must take it and then call end.
func (c *compaction) beginIfDue(applied uint64, forced bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !forced && c.bytesFrom(c.snapshotIndex+1)-c.bytesFrom(applied+1) < c.interval() {
		return false
	}
	c.working = make(chan struct{})
	return true
}

func (c *compaction) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.working)
	c.working = nil
}

// keepFrom returns the first entry that the log has to keep. The snapshot's last entry always
// stays (fault_log_after_snapshot.go). So does the entry before the last interval: the appends of a
// pipeline lie within that, and the first of them names it if it is sent again.
func (c *compaction) keepFrom() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.starts) == 0 {
		return 0
	}
	i, _ := slices.BinarySearch(c.starts, c.starts[len(c.starts)-1]-c.interval())
	return min(c.first+uint64(max(i-1, 0)), c.snapshotIndex, c.resendAfter)
}

// full returns nil if the log accepts entries, and otherwise a channel that is closed when it may
// accept them again. After pause it accepts one anyway.
func (c *compaction) full() (room <-chan struct{}, pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytesFrom(0) < intervalsMax*c.interval() {
		return nil, 0
	}
	return c.working, fullPause - time.Since(c.storedAt)
}

// compact takes the snapshots that are due and cuts the log, until the server closes.
func (r *Raft) compact() {
	for {
		select {
		case <-r.compaction.wake:
		case <-r.compaction.grown:
			r.fitToDisk()
			continue
		case <-r.hooks.Closing:
			return
		}
		rewrite := r.rewriteDue()
		if !r.compaction.beginIfDue(r.AppliedIndex(), rewrite) {
			r.cutLog()
			continue
		}
		if err := r.snapshotAndCut(); err != nil { // the library takes none until a command follows a change of the members
			r.hooks.Log.Debug("no snapshot was taken", key.Error, err)
			select {
			case <-time.After(snapshotRetry):
			case <-r.hooks.Closing:
			}
		} else if rewrite {
			r.noteRewritten()
		}
	}
}

// fitToDisk adapts the interval to the disk, which other files may fill at any time.
func (r *Raft) fitToDisk() {
	if r.cfg.Space == nil {
		return
	}
	if space, ok := r.cfg.Space(); ok {
		r.compaction.setBase(min(r.cfg.SnapshotBytes, space.snapshotBytes()))
	}
}

func (r *Raft) snapshotAndCut() error {
	defer r.compaction.end()
	if err := Wait(r.Snapshot(), r.hooks.Closing); err != nil {
		return err
	}
	r.cutLog()
	return nil
}

// cutLog deletes what the log need not keep. A failure stops the server.
func (r *Raft) cutLog() {
	keep := r.compaction.keepFrom()
	if first, err := r.cfg.Logs.FirstIndex(); err == nil && first > 0 && first < keep {
		_ = logStore{r.cfg.Logs, r}.DeleteRange(first, keep-1)
	}
}

// AwaitRoom returns when the log accepts an entry, or when stop is closed. A leader must call it
// before it adds an entry.
func (r *Raft) AwaitRoom(stop <-chan struct{}) {
	if room, pause := r.compaction.full(); room != nil {
		select {
		case <-room:
		case <-time.After(pause):
		case <-stop:
		}
	}
}

// refusesEntries reports whether this follower's log is full. Entries that follow a truncation are
// never refused: the library would then be wrong about where its log ends.
func (r *Raft) refusesEntries(entries []*raft.Log) bool {
	if room, pause := r.compaction.full(); room == nil || pause <= 0 && len(entries) == 1 {
		return false
	}
	now := r.running.Load()
	return now.State() == raft.Follower && entries[0].Index == now.LastIndex()+1
}

// refusedAsFull reports whether a follower has refused entries that fit the end of its log. The
// library must not learn that. It would go back by one entry for each refusal, until either log lacks
// that entry, and then send a snapshot again and again that the follower refuses as outdated.
func refusedAsFull(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) bool {
	return !a.Success && !a.NoRetryBackoff && a.Term == q.Term && a.LastLog == q.PrevLogEntry && len(q.Entries) > 0
}

// firstEntries returns as many of the entries as fit into bytesMax, and at least one.
func firstEntries(entries []*raft.Log, bytesMax int64) []*raft.Log {
	var bytes int64
	for i, l := range entries {
		if bytes += sizeOf(l); bytes > bytesMax && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
