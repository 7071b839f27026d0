package recovery

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/sleep"
)

// ErrStartAgain stops an agent that is switching to a new cluster. Its supervisor must restart
// it.
var ErrStartAgain = errors.New("this host changes to the recovered cluster: start the agent again")

// Config is what New needs. All fields are required.
type Config struct {
	membership.Self
	// Expect is the new cluster's number of voters if the old cluster's is unknown.
	Expect int
	// Forwarder: this agent is configured never to vote.
	Forwarder bool
	// ClusterID returns the cluster to which this agent belongs, or "".
	ClusterID func() string
	// Members returns earlier members of Raft, to name them in reports.
	Members func() []membership.Member
	// Reached reports whether this agent reaches a leader.
	Reached func() bool
	// LeaseLeft returns for how long a process of this host may still rely on a lock, as far as
	// this agent knows.
	LeaseLeft func() time.Duration
	// LeaseRuns reports whether a process of this host has a session whose deadline has not passed.
	LeaseRuns func() bool
	// RenewsPlain reports whether a process of this host has asked to renew a plain lock by its token.
	RenewsPlain func() bool
	// Replaced is told, again and again, whether this agent's cluster has stopped for another. It must be quick.
	Replaced func(bool)
	// ForeignTargets returns the join targets that answer, but share no key with this agent, with
	// the reasons. Nil: there are none.
	ForeignTargets func() (found []string, complete bool)
	// Remembered returns the saved peer addresses of other agents, including those from earlier
	// runs.
	Remembered func() []string

	Network membership.Asker
	Gossip  Gossip
	Raft    Raft
	Disk    Disk
	// Clock reads the host's CLOCK_BOOTTIME. Wall is the wall clock, which the new tokens
	// depend on.
	Clock func() time.Duration
	Wall  func() time.Time
	// Rand is the source of ids. It must be cryptographic.
	Rand io.Reader
	// Stop ends this agent because of an error. It returns at once.
	Stop func(error)
	Log  *slog.Logger
}

// Gossip tells which other agents exist. Its answers are hints.
type Gossip interface {
	membership.View
	membership.Locator
}

// Raft is this agent's Raft server. *replica.Server implements it.
type Raft interface {
	// Node returns the running server, or nil.
	Node() *consensus.Node
	// Servers returns the Raft configuration. It is empty if the server does not run.
	Servers() []consensus.Server
	// Term returns this server's term and leader, as reported to other agents.
	Term() *linkpb.TermAnswer
	// Stop ends the server, if it runs.
	Stop() error
	// Start starts the server again.
	Start(clusterID string) error
	// Outrank makes the server propose the command of Outranking, if it leads.
	Outrank()
	// StoredState reads the state from the disk, while the server does not run.
	StoredState() (*fsm.State, error)
}

// Recovery runs one agent's side of a recovery. See the package comment.
type Recovery struct {
	cfg Config
	// writing is a lock held from changing the record until it is saved. It is a channel because a
	// save can be slow (see package membership). Lock order: writing before mu.
	writing chan struct{}
	changed chan struct{} // signals that the record has changed
	learned chan struct{} // wakes Obey
	waitEnd atomic.Int64  // the Clock's reading at which the wait for the old leases ends; 0: none runs
	begins  atomic.Bool   // this agent is creating a new cluster; reported in surveys
	// withheld is true while this agent would run Raft, were it not for a child.
	withheld atomic.Bool
	// childLeads is true if a child had a leader when WatchRivals last looked.
	childLeads atomic.Bool
	// awaited has the standbys that AwaitStandbys waits for. It is nil at other times.
	awaited atomic.Pointer[[]consensus.Server]

	// Each of these is a cluster id, or "". See RivalFound and HearRival.
	rivalFound, rivalHeard atomic.Value

	mu  sync.Mutex // guards the rest; never held during a save
	rec record
	// known has the successors of rec, and those that Obey has yet to save.
	known successors
	// reached is when this agent last reached a leader, or when Watch was called. led is true if it
	// has reached one since its start.
	reached time.Duration
	led     bool
}

// New makes a Recovery. It starts nothing. It fails if the record cannot be read.
func New(cfg Config) (*Recovery, error) {
	rec, err := load(cfg.Disk)
	if err != nil {
		return nil, err
	}
	return &Recovery{
		cfg: cfg, writing: make(chan struct{}, 1), changed: make(chan struct{}, 1), learned: make(chan struct{}, 1),
		rec: rec, known: rec.successors(),
	}, nil
}

// update changes the record and saves it. If change returns an error, nothing is saved, and
// update returns that error.
func (r *Recovery) update(change func(*record) error) error {
	r.writing <- struct{}{}
	defer func() { <-r.writing }()
	next := r.record()
	if err := change(&next); err != nil {
		return err
	}
	if err := next.save(r.cfg.Disk); err != nil {
		return err
	}
	r.mu.Lock()
	r.rec = next
	r.mu.Unlock()
	sleep.Wake(r.changed)
	return nil
}

func (r *Recovery) record() record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rec
}

// noteReach reports whether this agent reaches a leader, and if so records the time.
func (r *Recovery) noteReach() (reaches bool) {
	reaches = r.cfg.Reached()
	r.mu.Lock()
	defer r.mu.Unlock()
	if reaches {
		r.reached, r.led = r.cfg.Clock(), true
	}
	return reaches
}

// hadLeader reports whether this agent has reached a leader since it started.
func (r *Recovery) hadLeader() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.led
}

// leaderless returns how long this agent has reached no leader. It may be too short by one
// watchInterval, and is never too long.
func (r *Recovery) leaderless() time.Duration {
	if r.noteReach() {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.cfg.Clock()-r.reached-watchInterval, 0)
}
