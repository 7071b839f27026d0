package link

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Snapshot asks the agent at addr for a snapshot of the state, and passes its parts to onPart, in
// order. It returns nil after the last part. The call has a connection of its own, so a slow caller
// does not delay Ask calls.
//
// If onPart returns an error, Snapshot returns it as it is. Other errors are wrapped as in Ask.
func (c *Client) Snapshot(ctx context.Context, addr string, q *linkpb.SnapshotRequest, onPart func(*linkpb.SnapshotPart) error) error {
	if !c.startCall() {
		return fmt.Errorf("snapshot from %s: %w", addr, ErrClosed)
	}
	defer c.calls.Done()
	conn, err := connect(addr, c.dial)
	if err != nil {
		return fmt.Errorf("snapshot from %s: %w", addr, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	stream, err := linkpb.NewPeerClient(conn).Snapshot(ctx, q)
	if err != nil {
		return fmt.Errorf("snapshot from %s: %w", addr, c.translateError(err))
	}
	for {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("snapshot from %s: %w", addr, c.translateError(err))
		}
		if err := onPart(part); err != nil {
			return err
		}
	}
}

func (s *server) Snapshot(q *linkpb.SnapshotRequest, stream linkpb.Peer_SnapshotServer) error {
	return grpcError(s.handler.Snapshot(stream.Context(), q, stream.Send))
}
