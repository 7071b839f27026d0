package query

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
)

const (
	// staleTimeout limits the time to find a replica that answers.
	staleTimeout = 3 * time.Second
	// nextPause is the hedging delay: how long to wait for one replica before also asking the next.
	nextPause = 150 * time.Millisecond
	// readsForOthersMax limits the reads that this agent does for other agents at the same time.
	readsForOthersMax = 4
)

// ErrNoReplica means that no agent with a replica answered.
var ErrNoReplica = errors.New("no agent with a replica of the state responded")

// StaleConfig is what NewStale needs. All fields are required.
type StaleConfig struct {
	// Name is this agent's name, and ClusterID returns the id of its cluster.
	Name      string
	ClusterID func() string
	// Replica returns this agent's replica. It returns nil if there is none.
	Replica func() *consensus.Node
	// Places returns the addresses of the agents that may have a replica.
	Places  func() []string
	Network interface {
		Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error)
		Snapshot(ctx context.Context, address string, q *linkpb.SnapshotRequest, each func(*linkpb.SnapshotPart) error) error
	}
}

// Stale answers reads that may be out of date, and sends snapshots. Both work without a
// leader.
type Stale struct {
	cfg StaleConfig
	// Semaphores for the reads and snapshots that are served to other agents.
	others, snapshots chan struct{}
}

// NewStale makes a Stale. It starts nothing.
func NewStale(cfg StaleConfig) *Stale {
	return &Stale{cfg: cfg, others: make(chan struct{}, readsForOthersMax), snapshots: make(chan struct{}, snapshotsForOthersMax)}
}

// Read reads from this agent's replica. If it has none, Read asks other agents until one
// with a replica answers. If none does, it returns ErrNoReplica or the error of ctx.
func (s *Stale) Read(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error) {
	if replica := s.cfg.Replica(); replica != nil {
		return Answer(ctx, replica, q), nil
	}
	ctx, cancel := context.WithTimeout(ctx, staleTimeout)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	addresses, asked := s.cfg.Places(), 0
	answers := make(chan *linkpb.QueryAnswer, len(addresses)) // one for each agent: no sender blocks
	next := time.NewTimer(0)
	defer next.Stop()
	for len(addresses) > 0 || asked > 0 {
		select {
		case <-next.C:
			if len(addresses) > 0 {
				asked++
				address := addresses[0]
				addresses = addresses[1:]
				all.Go(func() { answers <- s.readAt(ctx, address, q) })
				next.Reset(nextPause)
			}
		case r := <-answers:
			asked--
			if r.GetOk() {
				return r, nil
			}
			next.Reset(0)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, ErrNoReplica
}

// readAt asks one agent. It returns nil if the agent does not answer or belongs to another
// cluster.
func (s *Stale) readAt(ctx context.Context, address string, q *linkpb.Query) *linkpb.QueryAnswer {
	r, err := s.cfg.Network.Ask(ctx, address, &linkpb.Question{
		From: s.cfg.Name, Question: &linkpb.Question_Read{Read: q},
	})
	if err != nil || r.ClusterId != s.cfg.ClusterID() {
		return nil
	}
	return r.GetRead()
}

// ReadForOthers serves a read for an agent that has no replica. The read is always stale, even if q
// asks for a linearizable one, because leadership is not confirmed.
func (s *Stale) ReadForOthers(ctx context.Context, q *linkpb.Query) *linkpb.QueryAnswer {
	replica := s.cfg.Replica()
	if replica == nil {
		return &linkpb.QueryAnswer{Detail: "this agent has no replica"}
	}
	select {
	case s.others <- struct{}{}:
		defer func() { <-s.others }()
	default:
		return &linkpb.QueryAnswer{Detail: "too many concurrent reads"}
	}
	return Answer(ctx, replica, &linkpb.Query{Stale: true, Query: q.Query})
}
