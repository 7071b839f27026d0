package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
)

// ServerID names a Raft server. It is random and is made together with the server's data
// directory. So a server whose directory was emptied is a new server, and is never taken
// for the old voter.
type ServerID = raft.ServerID

// Config is the configuration of a Node. Start from DefaultConfig and set every field that it
// leaves empty. Only Metrics, Changes, Observe and Confirmed are optional.
type Config struct {
	// Config configures the server of the Raft library: its id, transport, stores and timeouts.
	hraft.Config

	// Address is the address by which the other servers know this one.
	Address string
	// ClusterID is the cluster that this data directory belongs to. If the replicated
	// state belongs to another cluster, the node stops with ErrWrongCluster when it
	// begins to lead.
	ClusterID string
	// Added is true if a leader added this server to an existing cluster. So even if its stores are
	// empty, it may have forgotten something: the disk may have been restored from a time before
	// the server had its first vote.
	Added bool
	// Led is true if a leader of the cluster has just told the agent to start this server.
	Led bool
	// Outgrown is called before the server starts, if its disk says that it is the only voter, and
	// no leader has made it start. It reports whether another server of the cluster votes and has a
	// newer log than end. known are the other members on this disk. See ErrOutgrown.
	Outgrown func(known []Server, end LogEnd) bool

	// The node may call Asker and Lead before Open returns.
	Asker Asker
	// Lead begins leadership l. Its Establish was applied, and s is the state right after
	// that. Lead must not keep s. From now on the agent may accept links. If a leadership
	// is lost before its Establish was applied, Lead is not called. See Leader.
	Lead func(l *Leadership, s *fsm.State) Leader

	// LeaderApplied returns the index up to which a leader had applied the log. The index must come
	// from a leader that proved its leadership after the node was opened. It is 0 until there is
	// one.
	LeaderApplied func() uint64

	// Wall is the wall clock. Its time is stamped on entries, where only people read it.
	// It is also the lowest value to which tokens jump (Node.jumpTokens), and the source
	// of terms that were never used before (Node.unusedTerm).
	Wall func() time.Time

	// QueueMax is the maximum number of proposals that wait for a round; default 4096.
	// Vital proposals are counted separately, and ten times as many of them may wait.
	QueueMax int
	// QueueBytesMax is the maximum size of all waiting proposals together, in bytes;
	// default 64 MiB. Vital proposals are counted separately, with the same maximum.
	QueueBytesMax int
	// ApplyTimeout is the longest time that one round may take; default 5 s. A round can
	// take longer if the leader's disk hangs while its heartbeats go on. The leader then
	// gives up its leadership. If it is the only voter, the node stops with ErrStalled.
	ApplyTimeout time.Duration
	// ConfirmTimeout is the longest time that a confirm round may take; default 1 s.
	ConfirmTimeout time.Duration

	// Fatal is called at most once, when the node must not go on: for example because a
	// store write failed, or because leadership is stuck. The agent must then stop.
	// Raft's own goroutines may call Fatal, so it must not block and must not wait for
	// Close.
	Fatal func(error)

	// Metrics receives measurements. If it is nil, nothing is measured.
	Metrics Metrics

	// Changes is told of every change of a lock, on every replica. Its methods must be
	// quick. It may be nil.
	Changes Changes
	// Observe is for tests and simulation. Every replica calls it after each entry that
	// it applied, while it holds the state machine's mutex.
	Observe func(s *fsm.State, l *raft.Log, o fsm.Outcome)
	// Confirmed is for simulation. It is called when a confirm has succeeded, before the
	// caller of Confirm gets the answer. took is how long the confirm took.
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
		QueueMax:       4096,
		QueueBytesMax:  64 << 20,
		ApplyTimeout:   5 * time.Second,
		ConfirmTimeout: time.Second,
	}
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
		need(ok, "transport %T has no pre-vote: a server that was cut off would depose the leader on its return", c.Transport)
	}
	need(c.Logs != nil, "log store is missing")
	need(c.Stable != nil, "stable store is missing")
	need(c.Snapshots != nil, "snapshot store is missing")
	need(c.Asker != nil, "Asker is missing")
	need(c.Lead != nil, "Lead is missing")
	need(c.LeaderApplied != nil, "LeaderApplied is missing")
	need(c.Outgrown != nil, "Outgrown is missing")
	need(c.Wall != nil, "wall clock is missing")
	need(c.Log != nil, "log is missing")
	need(c.Fatal != nil, "Fatal is missing")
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
