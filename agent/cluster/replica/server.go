package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/cluster/guard"
	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/watch"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// ErrRunning is returned by Start if the server is already running, or its last Stop timed out.
var ErrRunning = errors.New("the Raft server still runs")

// Config is what New needs. All fields are required, except Tracer, Audit, HoldsExpired, Rival and Outranking.
type Config struct {
	// Name is this agent's name.
	Name string
	// Clock reads the host's CLOCK_BOOTTIME.
	Clock func() time.Duration
	// Tracer makes the spans of commits. If it is nil, none are made.
	Tracer trace.Tracer
	// Audit is as in leader.Config.
	Audit func(guard.Event)
	// HoldsExpired is as in leader.Config.
	HoldsExpired func(holds int)
	// Rival is as in leader.Config.
	Rival func() string
	// Outranking is recovery.Recovery.Outranking.
	Outranking func(*fsm.State) (c *command.Command, done func())
	// Tenants is as in guard.Config.
	Tenants func() []*tenants.Tenant

	Network Network
	Gossip  membership.Locator
	// Places returns the addresses of possible voters, according to gossip.
	Places func() []string
	Link   Link
	// NameOf returns the name of the agent that has a Raft server, or "" if it is not known.
	NameOf func(serverID string) string
	// Alone returns how long this server's agent has been the only live agent with its name, or 0 if
	// two hosts share the name.
	Alone func(name, serverID string) time.Duration
	// ReplaceAfter is how long a voter must be unreachable before the leader replaces it. 0 means
	// never.
	ReplaceAfter time.Duration
	// ReplaceSooner is true if the operator has not set ReplaceAfter. See roles.Situation.
	ReplaceSooner bool
	// PreferLeader is true if this agent has --prefer-leader. It then yields to no other such agent.
	PreferLeader bool
	// FirstVoters returns the cluster's initial number of voters, or 0 if unknown.
	FirstVoters func() int
	// ExpectsOthers reports whether gossip may be about to find other agents, as just after a start.
	ExpectsOthers func() bool

	// Open opens the stores, for each start of the server. They are closed after Raft has
	// ended.
	Open func() (*hraft.Stores, error)
	// Space measures the disk of the stores.
	Space func() (s hraft.Space, ok bool)
	// Transport returns the transport for the Raft messages of the given server, for each
	// start. It must refuse messages that are meant for another server.
	Transport func(raft.ServerID) raft.Transport
	// Consensus is a template. Start sets its ClusterID, Added, Led, Outgrown, Asker, Lead and
	// LeaderApplied, and what Open and Transport return.
	Consensus consensus.Config
}

// Network asks other agents. link.Network implements it.
type Network interface {
	Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error)
	Connect(ctx context.Context, address string) error
}

// Link reports the leader's progress, as received over the agent's link. *session.Host implements it.
type Link interface {
	// LeaderApplied returns the index up to which the leader had applied the log when it
	// answered the last heartbeat; 0 if none was answered.
	LeaderApplied() uint64
	// ForgetLeaderApplied makes LeaderApplied return 0 until the leader answers a
	// heartbeat that was sent after this call.
	ForgetLeaderApplied()
}

// Server is the Raft server of this agent. See the package comment.
type Server struct {
	cfg     Config
	changes *watch.Replica
	history *succession.History

	// changing is a lock held while the server starts or stops. It guards the next three. It is a
	// channel because synctest's clock does not advance while a goroutine waits for a mutex.
	changing     chan struct{}
	stores       *hraft.Stores   // nil: the server does not run
	opened       *consensus.Node // nil: the server does not run
	stopWatching func()          // ends tryPaths, and waits for it

	mu        sync.Mutex // guards the rest
	clusterID string
	node      *consensus.Node // nil: the server does not run, or is being stopped
	joins     bool            // the server was started because a leader added it; see Replica
	leading   *leading        // nil: the server does not lead
	standing  standing

	triesPaths atomic.Bool    // see TriesPaths
	deposed    sync.WaitGroup // counts the goroutines started for current and past terms as leader
}

// New makes a Server. It starts nothing.
func New(cfg Config) *Server {
	history := succession.NewHistory(string(cfg.Consensus.ServerID))
	return &Server{cfg: cfg, changes: watch.NewReplica(), history: history, changing: make(chan struct{}, 1)}
}

// Start opens the stores and starts the server, as a member of the given cluster. If the
// stores are empty, the server waits until a leader brings it the log.
//
// Start discards the leader's last reported index. The disk may have been restored from a backup,
// so the log counts as verified only after it has caught up with a fresh report.
func (s *Server) Start(clusterID string) error { return s.start(clusterID, true, nil) }

// StartUnlessSole is Start for an agent that has just started. If the stores show this server as the only voter, and it
// has standbys, it returns those instead of starting.
//
// added is false for one of the cluster's first voters. Empty stores then mean a first start, not lost data. The
// server waits for Found, or for the log from the bootstrapping agent.
func (s *Server) StartUnlessSole(clusterID string, added bool) (standbys []consensus.Server, err error) {
	err = s.open(clusterID, added, nil, func(known []consensus.Server, end consensus.LogEnd) bool { // only a sole voter asks
		standbys = known
		return len(standbys) > 0 || s.outgrown(known, end)
	})
	if len(standbys) > 0 {
		return standbys, nil
	}
	return nil, err
}

// start starts the server. added is true if a leader added it to an existing cluster. record, if
// not nil, runs after the stores are opened and before Raft uses them; its error aborts the start.
func (s *Server) start(clusterID string, added bool, record func() error) error {
	return s.open(clusterID, added, record, s.outgrown)
}

// open is start with its own consensus.Config.Outgrown.
func (s *Server) open(clusterID string, added bool, record func() error, outgrown func([]consensus.Server, consensus.LogEnd) bool) error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.stores != nil {
		return ErrRunning
	}
	stores, err := s.cfg.Open()
	if err != nil {
		return fmt.Errorf("open the Raft stores: %w", err)
	}
	if record != nil {
		if err := record(); err != nil {
			return errors.Join(err, stores.Close())
		}
	}
	s.cfg.Link.ForgetLeaderApplied()
	s.mu.Lock()
	s.clusterID, s.joins = clusterID, record != nil // consensus may ask other voters before Open returns
	s.mu.Unlock()
	cfg := s.cfg.Consensus
	cfg.ClusterID, cfg.Added, cfg.Led, cfg.Outgrown = clusterID, added, record != nil, outgrown
	cfg.Transport, cfg.Logs, cfg.Stable, cfg.Snapshots = s.cfg.Transport(cfg.ServerID), stores.Logs, stores.Stable, stores.Snapshots
	cfg.Asker, cfg.Lead, cfg.LeaderApplied, cfg.Changes = s, s.lead, s.cfg.Link.LeaderApplied, s.changes
	cfg.Space = s.cfg.Space
	s.cfg.Space() // the first heartbeat reports it
	node, err := consensus.Open(cfg)
	if err != nil {
		return fmt.Errorf("start Raft: %w", errors.Join(err, stores.Close()))
	}
	s.stores, s.opened = stores, node
	s.mu.Lock()
	s.standing = standing{caughtUp: !added && !node.HasState()} // a founder lacks nothing
	s.mu.Unlock()
	s.triesPaths.Store(true)
	s.set(clusterID, node)
	ctx, cancel := context.WithCancel(context.Background()) // Stop cancels it
	var watching sync.WaitGroup
	watching.Go(func() { s.tryPaths(ctx, node) })
	s.stopWatching = func() {
		cancel()
		watching.Wait()
	}
	return nil
}

// Stop shuts the server down, if it is running, and closes its stores. Node returns nil as soon as
// Stop begins. Stop does not transfer leadership; HandOver does. After consensus.ErrCloseTimeout
// the stores stay open, because Raft may still write to them, and the server cannot be restarted.
func (s *Server) Stop() error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.opened == nil {
		return nil
	}
	s.set(s.cluster(), nil) // keep the cluster id: Raft still queries other voters during shutdown
	s.stopWatching()
	err := s.opened.Close()
	s.deposed.Wait()
	if errors.Is(err, consensus.ErrCloseTimeout) {
		return err
	}
	err = errors.Join(err, s.stores.Close())
	s.stores, s.opened = nil, nil
	s.set("", nil)
	return err
}

// useJournal makes the stores use a journal from now on, if the server runs. It is safe to
// repeat.
func (s *Server) useJournal() error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.stores == nil {
		return nil
	}
	return s.stores.UseJournal()
}

func (s *Server) set(clusterID string, node *consensus.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clusterID, s.node = clusterID, node
}

// Found bootstraps Raft with the first voters. It does nothing if the server already has state.
func (s *Server) Found(members []membership.Member) error {
	node := s.Node()
	if node.HasState() {
		return nil
	}
	var list []consensus.Server
	for _, m := range members {
		list = append(list, consensus.Server{ID: raft.ServerID(m.ServerID), Address: m.Address, Voter: true})
	}
	if err := node.Bootstrap(list); err != nil {
		return fmt.Errorf("bootstrap Raft: %w", err)
	}
	return nil
}

// Node returns the running Raft server, or nil if it does not run.
func (s *Server) Node() *consensus.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node
}

// Replica returns this server's copy of the state, for reads that may be out of date. It is
// nil if there is none.
//
// A server that a leader has just added returns nil until it has caught up, because its state may
// be empty or stale. Since there was a leader, other agents have a better copy.
func (s *Server) Replica() *consensus.Node {
	s.mu.Lock()
	node, joins := s.node, s.joins
	s.mu.Unlock()
	if node == nil || joins && !node.LogVerified() {
		return nil
	}
	return node
}
