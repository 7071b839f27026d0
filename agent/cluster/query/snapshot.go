package query

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// searchTimeout limits the wait for a snapshot's first part, and partTimeout for each further
	// part. partTimeout also frees the sender's memory if the receiver stops reading.
	searchTimeout = 5 * time.Second
	partTimeout   = 30 * time.Second
	// catchUpTimeout is how long to wait for a replica to reach a snapshot's required index, and
	// catchUpPause is the polling interval.
	catchUpTimeout = 3 * time.Second
	catchUpPause   = 10 * time.Millisecond
	// snapshotsForOthersMax limits the snapshots that this agent sends to other agents at the same
	// time.
	snapshotsForOthersMax = 2
)

var (
	// ErrBehind means that a replica has not reached the log index required for a snapshot.
	ErrBehind = errors.New("this replica is behind the leader")
	errBusy   = errors.New("too many concurrent snapshot transfers")
	errSlow   = errors.New("the snapshot transfer timed out")
)

// Snapshot sends a snapshot that covers the log at least up to index. It uses the local replica, or
// another agent's if the local one is missing or behind. If nothing could be sent, the error wraps
// ErrNoReplica or ErrBehind.
func (s *Stale) Snapshot(ctx context.Context, index uint64, send func(*linkpb.SnapshotPart) error) error {
	errs := []error{ErrNoReplica}
	if replica := s.cfg.Replica(); replica != nil {
		err := sendSnapshot(ctx, replica, index, send)
		if !errors.Is(err, ErrBehind) {
			return err
		}
		errs[0] = err
	}
	for _, address := range s.cfg.Places() {
		began, err := s.snapshotFrom(ctx, address, index, send)
		if err == nil || began || ctx.Err() != nil {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// snapshotFrom relays a snapshot from the agent at address. began reports whether any part arrived.
func (s *Stale) snapshotFrom(ctx context.Context, address string, index uint64, send func(*linkpb.SnapshotPart) error) (began bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := time.AfterFunc(searchTimeout, func() { cancel(errSlow) })
	defer late.Stop()
	q := &linkpb.SnapshotRequest{ClusterId: s.cfg.ClusterID(), Index: index}
	err = s.cfg.Network.Snapshot(ctx, address, q, func(p *linkpb.SnapshotPart) error {
		began = true
		late.Reset(partTimeout)
		return send(p)
	})
	if err != nil && context.Cause(ctx) == errSlow {
		err = fmt.Errorf("%s: %w", address, errSlow)
	}
	return began, err
}

// SnapshotForOthers sends a snapshot to an agent that has no replica.
func (s *Stale) SnapshotForOthers(ctx context.Context, q *linkpb.SnapshotRequest, send func(*linkpb.SnapshotPart) error) error {
	replica := s.cfg.Replica()
	if replica == nil || q.ClusterId != s.cfg.ClusterID() {
		return ErrNoReplica
	}
	select {
	case s.snapshots <- struct{}{}:
		defer func() { <-s.snapshots }()
	default:
		return errBusy
	}
	return sendSnapshot(ctx, replica, q.Index, send)
}

func sendSnapshot(ctx context.Context, replica *consensus.Node, index uint64, send func(*linkpb.SnapshotPart) error) error {
	view, err := viewAt(ctx, replica, index)
	if err != nil {
		return err
	}
	var size counter
	if err := view.Snapshot(&size); err != nil {
		return err
	}
	if err := send(&linkpb.SnapshotPart{Size: uint64(size)}); err != nil {
		return err
	}
	return view.Snapshot(sender(send))
}

// viewAt returns the state of a replica as soon as it has applied the entry at index.
func viewAt(ctx context.Context, replica *consensus.Node, index uint64) (*fsm.View, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, catchUpTimeout, ErrBehind)
	defer cancel()
	for {
		if view := replica.StaleView(); view.Index() >= index {
			return view, nil
		}
		if !sleep.For(ctx, catchUpPause) {
			return nil, context.Cause(ctx)
		}
	}
}

// counter is a writer that only counts the bytes.
type counter uint64

func (c *counter) Write(b []byte) (int, error) {
	*c += counter(len(b))
	return len(b), nil
}

// sender is a writer that sends what is written as parts of a snapshot.
type sender func(*linkpb.SnapshotPart) error

func (s sender) Write(b []byte) (int, error) {
	if err := s(&linkpb.SnapshotPart{Part: b}); err != nil {
		return 0, err
	}
	return len(b), nil
}
