package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/membership"
	"github.com/raftlock/raftlock/agent/watch"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/link/linkpb"
)

// ErrRunning means that the server was started although it runs, or although its last
// Stop did not succeed.
var ErrRunning = errors.New("the Raft server still runs")

// Config is what New needs. All fields are required, except Tracer.
type Config struct {
	// Name is this agent's name.
	Name string
	// Clock reads the host's CLOCK_BOOTTIME.
	Clock func() time.Duration
	// Tracer makes the spans of commits. If it is nil, none are made.
	Tracer trace.Tracer

	Network Network
	Gossip  membership.Locator
	// Places returns the addresses where a voter may be, as far as gossip knows.
	Places func() []string
	Link   Link
	// NameOf returns the name of the agent that has a Raft server, or "" if it is not known.
	NameOf func(serverID string) string
	// Alone returns for how long the agent with this server has been the only one with its
	// name. It returns 0 if two hosts have the name.
	Alone func(name, serverID string) time.Duration
	// ReplaceAfter is how long a voter must be away before the leader lets another agent take
	// its place; 0: it never does.
	ReplaceAfter time.Duration
	// ReplaceSooner is true if the operator has not set ReplaceAfter. See roles.Situation.
	ReplaceSooner bool
	// FirstVoters returns the cluster's initial number of voters, or 0 if unknown.
	FirstVoters func() int
	// Joins is true if the agent has join targets, so that gossip finds other agents soon after the start.
	Joins bool

	// Open opens the stores, for each start of the server. They are closed after Raft has
	// ended.
	Open func() (*hraft.Stores, error)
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

	// changing is a lock that is held while the server starts or stops. It guards the next two
	// fields. It is a channel because that can take long. (While a goroutine waits for a mutex, the
	// clock of synctest stands still.)
	changing chan struct{}
	stores   *hraft.Stores   // nil: the server does not run
	opened   *consensus.Node // nil: the server does not run

	mu        sync.Mutex // guards the rest
	clusterID string
	node      *consensus.Node // nil: the server does not run, or is being stopped
	joins     bool            // the server was started because a leader added it; see Replica
	leading   *leading        // nil: the server does not lead

	backOff backOff
	deposed sync.WaitGroup // counts the goroutines of leaderships, also of those that have ended
}

// New makes a Server. It starts nothing.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, changes: watch.NewReplica(), changing: make(chan struct{}, 1)}
}

// Start opens the stores and starts the server, as a member of the given cluster. If the
// stores are empty, the server waits until a leader brings it the log.
//
// A starting server treats its log as verified only after a leader has brought it up to date,
// because its disk may have been restored from a backup meanwhile. So what the leader said
// before the start is forgotten.
func (s *Server) Start(clusterID string) error { return s.start(clusterID, true, nil) }

// StartFirst is Start for a server that is on the first list of its cluster. If its stores
// are empty, it was never started before, so it has nothing that it could have forgotten. It
// waits until it is founded (Found), or until the founder's server brings it the log.
func (s *Server) StartFirst(clusterID string) error { return s.start(clusterID, false, nil) }

// start starts the server. added says whether a leader has added it to a cluster that existed
// already. If record is not nil, start calls it after the stores were opened and before Raft
// uses them. If record fails, the server does not start.
func (s *Server) start(clusterID string, added bool, record func() error) error {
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
	cfg.ClusterID, cfg.Added, cfg.Led, cfg.Outgrown = clusterID, added, record != nil, s.outgrown
	cfg.Transport, cfg.Logs, cfg.Stable, cfg.Snapshots = s.cfg.Transport(cfg.ServerID), stores.Logs, stores.Stable, stores.Snapshots
	cfg.Asker, cfg.Lead, cfg.LeaderApplied, cfg.Changes = s, s.lead, s.cfg.Link.LeaderApplied, s.changes
	node, err := consensus.Open(cfg)
	if err != nil {
		return fmt.Errorf("start Raft: %w", errors.Join(err, stores.Close()))
	}
	s.stores, s.opened = stores, node
	s.set(clusterID, node)
	return nil
}

// Stop ends the server and closes its stores. For the rest of the agent, the server does not
// run any more as soon as Stop begins. Stop does not hand leadership over: HandOver does. If
// the server does not run, Stop does nothing. If Raft does not end in time
// (consensus.ErrCloseTimeout), the stores stay open, because Raft may still write to them,
// and the server cannot be started again.
func (s *Server) Stop() error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.opened == nil {
		return nil
	}
	s.set(s.cluster(), nil) // Raft still asks other voters while it ends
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

// Found gives the list of the first members to a server whose stores are empty. A server
// that already has state keeps its own list.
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
// If a leader has made the server start, its copy counts only once it has caught up. Until
// then it may be empty, or from the time when the server was removed. Other agents have a
// better copy, or there would have been no leader.
func (s *Server) Replica() *consensus.Node {
	s.mu.Lock()
	node, joins := s.node, s.joins
	s.mu.Unlock()
	if node == nil || joins && !node.LogVerified() {
		return nil
	}
	return node
}
