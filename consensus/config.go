package consensus

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
)

// ServerID identifies a Raft server. It is generated at random with the data directory, so a server
// whose directory was wiped gets a new id and is never mistaken for the old voter.
type ServerID = raft.ServerID

// Config is the configuration of a Node. Start from DefaultConfig and set every field that it
// leaves empty. Only FoundingVersion, FirstTokens, DiskDelay, Metrics, Changes, BeforeApply, Observe and Confirmed are optional.
type Config struct {
	// Config configures the server of the Raft library: its id, transport, stores and timeouts.
	hraft.Config

	// Address is the address by which the other servers know this one.
	Address string
	// ClusterID is the cluster that this data directory belongs to. If the replicated
	// state belongs to another cluster, the node stops with ErrWrongCluster when it
	// begins to lead.
	ClusterID string
	// Added is true if a leader added this server to an existing cluster. Empty stores then do not
	// prove that nothing was lost: the disk may have been restored from before the first vote.
	Added bool
	// Led is true if the current leader has just told the agent to start this server.
	Led bool
	// Outgrown detects a stale data directory (see ErrOutgrown). It reports whether another voter
	// has a newer log than end. It is called before the start if the stored configuration lists
	// this server as the only voter and Led is false. known lists the other stored members.
	Outgrown func(known []Server, end LogEnd) bool

	// The node may call Asker and Lead before Open returns.
	Asker Asker
	// Lead is called when leadership l begins, once its first command (Establish) is applied. s is
	// the state at that point, and must not be retained. The agent may then accept links. If
	// leadership is lost before Establish is applied, Lead is not called. See Leader.
	Lead func(l *Leadership, s *fsm.State) Leader

	// LeaderApplied returns a leader's applied index, or 0 if none is known yet. That leader must
	// have confirmed its leadership with a quorum after this node was opened.
	LeaderApplied func() uint64

	// FoundingVersion returns the cluster version with which a new cluster may begin, if that is above VersionLowest.
	FoundingVersion func() uint32

	// Wall is the wall clock. It timestamps entries, for display only. In a new cluster, and after a
	// possible disk restore, it also provides a lower limit for fencing tokens (Node.jumpTokens). After
	// a restore, it provides an unused Raft term too (Node.leap).
	Wall func() time.Time
	// FirstTokens says where a new cluster's tokens begin.
	FirstTokens FirstTokens
	// Random returns a random number below n, which varies jumps of the tokens and leaps of the term. It must not
	// repeat itself after a restore; the default uses crypto/rand. Calls may be concurrent.
	Random func(n uint64) uint64

	// DiskDelay returns how long a sync takes on the disk of the stores, even if nothing is being stored. It
	// returns 0 if that is not known, and must not block.
	DiskDelay func() time.Duration

	// QueueMax is the maximum number of queued proposals; default 4096. Proposals with Vital set,
	// such as releases, have a separate limit, ten times as high.
	QueueMax int
	// QueueBytesMax is the maximum size of all waiting proposals together, in bytes;
	// default 64 MiB. Vital proposals are counted separately, with the same maximum.
	QueueBytesMax int
	// ApplyTimeout limits the time to commit and apply one batch of proposals; default 5 s. It
	// catches a leader whose disk hangs while its heartbeats continue. That leader steps down, or,
	// if it is the only voter, stops with ErrStalled.
	ApplyTimeout time.Duration
	// ConfirmTimeout limits one quorum check of leadership (Leadership.Confirm); default 1 s.
	ConfirmTimeout time.Duration

	// Fatal is called at most once, when the node must not go on: for example because a
	// store write failed, or because leadership is stuck. The agent must then stop.
	// Raft's own goroutines may call Fatal, so it must not block and must not wait for
	// Close.
	Fatal func(error)

	// Metrics receives measurements. If it is nil, nothing is measured.
	Metrics Metrics

	// Changes receives every lock change, on every replica. Its methods must be quick. It may be
	// nil.
	Changes Changes
	// BeforeApply is for simulation. Every replica calls it with the size of each entry, and it may block.
	BeforeApply func(bytes int)
	// Observe is for tests and simulation. Every replica calls it after each entry that
	// it applied, while it holds the state machine's mutex.
	Observe func(s *fsm.State, l *raft.Log, o fsm.Outcome)
	// Confirmed is a hook for simulation. It is called just before Confirm returns successfully,
	// with the call's duration.
	Confirmed func(term uint64, took time.Duration)
}

// Metrics receives measurements. The proposer's goroutine calls it for every command, so
// it must be quick.
type Metrics interface {
	// Committed reports how long a command took, from its proposal until it was applied
	// here.
	Committed(took time.Duration)
}

// DefaultConfig returns a Config with the defaults that are named at its fields.
func DefaultConfig() Config {
	return Config{
		Config:         hraft.DefaultConfig(),
		Random:         secureRandom,
		QueueMax:       4096,
		QueueBytesMax:  64 << 20,
		ApplyTimeout:   5 * time.Second,
		ConfirmTimeout: time.Second,
	}
}

// secureRandom asks the kernel. A generator in this process would repeat itself if a VM is restored with its memory.
func secureRandom(n uint64) uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return binary.LittleEndian.Uint64(b[:]) % n
}

// Validate returns one error that lists everything that is wrong with the configuration.
func (c Config) Validate() error {
	var errs []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	need(c.ServerID != "", "server id is missing")
	need(c.Address != "", "address is missing")
	need(c.ClusterID != "", "cluster id is missing")
	need(c.Transport != nil, "transport is missing")
	if c.Transport != nil {
		_, ok := c.Transport.(raft.WithPreVote)
		need(ok, "transport %T has no pre-vote support: it must implement raft.WithPreVote", c.Transport)
	}
	need(c.Logs != nil, "log store is missing")
	need(c.Stable != nil, "stable store is missing")
	need(c.Snapshots != nil, "snapshot store is missing")
	need(c.Asker != nil, "Config.Asker is required")
	need(c.Lead != nil, "Config.Lead is required")
	need(c.LeaderApplied != nil, "Config.LeaderApplied is required")
	need(c.Outgrown != nil, "Config.Outgrown is required")
	need(c.Wall != nil, "Config.Wall (the wall clock) is required")
	need(c.Random != nil, "Config.Random is required")
	need(c.Log != nil, "log is missing")
	need(c.Fatal != nil, "Config.Fatal is required")
	need(c.SnapshotBytes > 0, "SnapshotBytes must be positive, got %d", c.SnapshotBytes)
	need(c.QueueMax > 0, "QueueMax must be positive, got %d", c.QueueMax)
	need(c.QueueBytesMax >= entryBytesMax, "QueueBytesMax must be at least %d (one entry), got %d", entryBytesMax, c.QueueBytesMax)
	need(c.ApplyTimeout > c.HeartbeatTimeout+c.ElectionTimeout,
		"ApplyTimeout must be longer than one election (%v), got %v", c.HeartbeatTimeout+c.ElectionTimeout, c.ApplyTimeout)
	need(c.ConfirmTimeout > 0, "ConfirmTimeout must be positive, got %v", c.ConfirmTimeout)
	if c.ServerID != "" {
		if err := c.Check(); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
