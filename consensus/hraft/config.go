package hraft

import (
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// Config is the configuration of a server. Start from DefaultConfig and set every field
// that it leaves empty.
type Config struct {
	// ServerID identifies this server. It is generated at random with the data directory, so a
	// server whose directory was wiped gets a new id and is never mistaken for the old voter.
	ServerID raft.ServerID

	// Transport carries Raft's messages. It must support pre-vote. The server closes it.
	Transport raft.Transport
	// The caller owns the stores, and must close them after the server.
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore

	Log *slog.Logger

	// HeartbeatTimeout is how long a follower waits for a heartbeat before it starts an election;
	// default 1 s.
	HeartbeatTimeout time.Duration
	// ElectionTimeout is how long a candidate waits for votes, unless RestartElectionTimer is called; default 1 s.
	ElectionTimeout time.Duration
	// LeaderLease is how long a leader without a quorum waits before it steps down; default 500 ms.
	// It is never used as proof of leadership.
	LeaderLease time.Duration
	// CommitTimeout is how often an idle leader tells its followers which entries are
	// committed; default 250 ms. The leader waits for a random time between one and two
	// CommitTimeouts, separately for each follower. Only stale reads at followers are
	// delayed by this.
	CommitTimeout time.Duration

	// SnapshotInterval, SnapshotThreshold and TrailingLogs say when a snapshot is taken.
	// Raft checks at random times, between one and two SnapshotIntervals apart. It takes
	// a snapshot if at least SnapshotThreshold entries were added since the last one. It
	// then keeps the last TrailingLogs entries of the log, for followers that lag.
	// Defaults: 2 min, 8192, 10240.
	SnapshotInterval  time.Duration
	SnapshotThreshold uint64
	TrailingLogs      uint64
	// SnapshotBytes limits the log in bytes as well (compaction.go); default 8 MiB.
	SnapshotBytes int64
	// Space measures the disk of the stores. On a small one the log is kept shorter. A snapshot waits while
	// there is a Fault, so that must be up to date. It may be nil.
	Space func() (s Space, ok bool)
}

// DefaultConfig returns a Config with the defaults that are named at its fields.
func DefaultConfig() Config {
	return Config{
		HeartbeatTimeout:  time.Second,
		ElectionTimeout:   time.Second,
		LeaderLease:       500 * time.Millisecond,
		CommitTimeout:     250 * time.Millisecond,
		SnapshotInterval:  2 * time.Minute,
		SnapshotThreshold: 8192,
		TrailingLogs:      10240,
		SnapshotBytes:     snapshotBytesDefault,
	}
}

// entriesMax is how many entries the library puts into one append. See catch_up.go.
const entriesMax = 64

// Check lets the library validate the ServerID and the durations.
func (c Config) Check() error { return raft.ValidateConfig(c.library(nil)) }

// library returns hashicorp/raft's configuration. BatchApplyCh stays off: package consensus
// hands over one entry at a time, and an entry in the library's buffer could still be proposed after
// its enqueue timeout.
func (c Config) library(notify chan<- bool) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = c.ServerID
	r.HeartbeatTimeout = c.HeartbeatTimeout
	r.ElectionTimeout = c.ElectionTimeout
	r.LeaderLeaseTimeout = c.LeaderLease
	r.CommitTimeout = c.CommitTimeout
	r.SnapshotInterval = c.SnapshotInterval
	r.SnapshotThreshold = c.SnapshotThreshold
	r.TrailingLogs = c.TrailingLogs
	r.MaxAppendEntries = entriesMax
	r.NotifyCh = notify
	r.NoLegacyTelemetry = true
	r.ShutdownOnRemove = false
	if c.Log != nil {
		r.Logger = newLogger(c.Log.With(key.Component, "raft"))
	}
	return r
}
