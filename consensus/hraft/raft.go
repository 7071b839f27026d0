package hraft

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/throttle"
)

// Hooks are the callbacks of a server. All fields must be set.
type Hooks struct {
	// Log gets the lines about terms, votes and members (see votesLog).
	Log *slog.Logger
	// Notify gets a value each time this server becomes the leader or stops leading. It
	// must always be read, because raft's main loop blocks while it is unread.
	Notify chan<- bool
	// Fatal is called when the server must not go on: after a failed write, or with
	// ErrLogConflicts, ErrSnapshotForCandidate or an error of RefuseCut. Raft's own
	// goroutines call it, so it must not block.
	Fatal func(error)
	// Go runs a function on a goroutine that the caller of Start waits for after Shutdown. It
	// returns false, and does not run the function, if the server is being closed.
	Go func(func()) bool
	// Closing is closed when the server is about to be shut down. After that, no message
	// is sent again.
	Closing chan struct{}
	// RefuseCut is called before a follower truncates its log at from. An error prevents the
	// truncation and stops the server.
	RefuseCut func(from uint64) error
	// Stored is called after raft has written new entries to its log.
	Stored func(entries []*raft.Log, begin, end time.Time)
	// Far reports whether a leader should send appends without waiting for earlier answers.
	Far func() bool
	// RoundTrip returns the round trip to the farthest voter, or 0 if all are near.
	RoundTrip func() time.Duration
}

// Raft is a running server.
type Raft struct {
	*raft.Raft // set when Start returns; code that raft may call earlier must use running

	cfg         Config
	hooks       Hooks
	running     atomic.Pointer[raft.Raft] // nil until raft has started
	writes      failStop
	unwritten   unwritten
	votes       votesLog
	compaction  compaction
	unreadable  unreadable
	appendSizes appendSizes
	slowWrites  throttle.Lines

	// ownVote is the last term in which this server's vote for itself was written in the background. Only
	// raft's main loop uses it. For votingUntil, see Voting.
	ownVote     uint64
	votingUntil atomic.Pointer[time.Time]
	// For appending, see Appending. heardBusy is when AnswerBusy last answered.
	appending atomic.Bool
	heardBusy atomic.Pointer[time.Time]
	// reloading serializes changes of raft's timeouts, and guards timerRestarts.
	reloading     sync.Mutex
	timerRestarts int

	// installMoved is when a leader's snapshot last made progress; see Installing.
	installMoved atomic.Pointer[time.Time]
}

// Start starts a server that applies its log to machine. Call RepairStores before.
func Start(cfg Config, machine raft.FSM, hooks Hooks) (r *Raft, err error) {
	r = newRaft(cfg, hooks)
	writes, snapshots := &r.writes, &startSnapshots{SnapshotStore: cfg.Snapshots, of: r}
	defer func() {
		if p := recover(); p != nil { // see failStop
			r, err = nil, fmt.Errorf("the Raft library panicked at start: %v", p)
		}
		if err != nil { // the library keeps at most the text of these errors
			err = cmp.Or(writes.failed(), snapshots.failure, err)
		}
	}()
	if err := r.compaction.load(cfg); err != nil {
		return nil, fmt.Errorf("measure the Raft log: %w", err)
	}
	if err := r.writes.write("set "+storedCandidate, func() error { return storeNobody(cfg.Stable) }); err != nil {
		return nil, err
	}
	started, err := raft.NewRaft(cfg.library(hooks.Notify), ownSnapshots{watchedRestores{machine, r}, r},
		logStore{cfg.Logs, r}, stableStore{cfg.Stable, r}, snapshotStore{snapshots, r},
		transport{cfg.Transport.(preVoting), r})
	if err != nil {
		return nil, err
	}
	r.Raft = started
	r.writes.run()
	r.running.Store(started)
	hooks.Go(r.compact)
	return r, nil
}

func newRaft(cfg Config, hooks Hooks) *Raft {
	r := &Raft{cfg: cfg, hooks: hooks, writes: failStop{fatal: hooks.Fatal}}
	r.slowWrites.Interval = 10 * time.Second
	r.votes = votesLog{log: hooks.Log, of: r}
	r.compaction.base, r.compaction.wake, r.compaction.grown = cfg.SnapshotBytes, make(chan struct{}, 1), make(chan struct{}, 1)
	return r
}

// RepairStores undoes what a crash may have left half done in the stores.
func RepairStores(cfg Config) error {
	if err := repairLog(cfg.Logs, cfg.Snapshots); err != nil {
		return fmt.Errorf("check the Raft log against the newest snapshot: %w", err)
	}
	if err := undoHalfBootstrap(cfg.Logs, cfg.Stable, cfg.Snapshots); err != nil {
		return fmt.Errorf("undo an interrupted bootstrap: %w", err)
	}
	return nil
}

// Write runs a store write for the caller. As with raft's own writes, a failure is fatal (see
// failStop). what names the write in errors.
func (r *Raft) Write(what string, do func() error) error { return r.writes.write(what, do) }

// Failed returns the error that stopped all writes, or nil. Check it along with State: after a
// store failure, raft's main loop exits but State may still say Leader.
func (r *Raft) Failed() error { return r.writes.failed() }

// Elections returns the number of elections in which this server was a candidate since it started.
func (r *Raft) Elections() uint64 { return r.votes.elections.Load() }

// LastEntry returns the term and the index of the last entry in this server's log; zeros
// if there is none or if it cannot be read.
func (r *Raft) LastEntry() (term, index uint64) {
	last := r.LastIndex()
	if term = r.TermOf(last); term == 0 {
		return 0, 0
	}
	return term, last
}

// GetLog reads a log entry, even one that the leader is still writing to its disk.
func (r *Raft) GetLog(index uint64, l *raft.Log) error {
	return logStore{r.cfg.Logs, r}.GetLog(index, l)
}

// TermOf returns the term of the entry at index, from the log or the end of the newest snapshot. It
// returns 0 if neither has it, or on a read error.
func (r *Raft) TermOf(index uint64) uint64 {
	var l raft.Log
	if err := r.GetLog(index, &l); err == nil {
		return l.Term
	} else if !errors.Is(err, raft.ErrLogNotFound) {
		return 0
	}
	if kept, err := r.cfg.Snapshots.List(); err == nil && len(kept) > 0 && kept[0].Index == index {
		return kept[0].Term
	}
	return 0
}

// StoredMembers reads the latest configuration of the cluster from the stores. Call it
// before Start, and after RepairStores.
func StoredMembers(cfg Config) (c raft.Configuration, err error) {
	kept, err := cfg.Snapshots.List()
	if err != nil {
		return c, err
	}
	var after uint64
	if len(kept) > 0 {
		c, after = kept[0].Configuration, kept[0].Index
	}
	last, err := cfg.Logs.LastIndex()
	if err != nil {
		return c, err
	}
	for i := last; i > after; i-- {
		var l raft.Log
		if err := cfg.Logs.GetLog(i, &l); err != nil {
			return c, fmt.Errorf("read Raft log entry %d: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(l.Data), nil
		}
	}
	return c, nil
}

// StoredEnd reads the last entry of the log from the stores. It is empty if there is none.
// Call it before Start, and after RepairStores.
func StoredEnd(cfg Config) (end raft.Log, err error) {
	last, err := cfg.Logs.LastIndex()
	if err == nil && last > 0 {
		err = cfg.Logs.GetLog(last, &end)
	}
	return end, err
}
