package link

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestSnapshot(t *testing.T) {
	full := errors.New("disk full")
	endless := func(_ context.Context, send func(*linkpb.SnapshotPart) error) error {
		for {
			if err := send(&linkpb.SnapshotPart{Part: make([]byte, 64<<10)}); err != nil {
				return err
			}
		}
	}
	for name, c := range map[string]struct {
		serve func(context.Context, func(*linkpb.SnapshotPart) error) error
		each  func(*linkpb.SnapshotPart) error
		close bool // the client is closed after a second
		want  func(error) bool
		parts int // at least
	}{
		"whole": {
			serve: func(_ context.Context, send func(*linkpb.SnapshotPart) error) error {
				return errors.Join(send(&linkpb.SnapshotPart{Size: 3, Part: []byte("ab")}), send(&linkpb.SnapshotPart{Part: []byte("c")}))
			},
			want: func(err error) bool { return err == nil }, parts: 2,
		},
		"broken off": {
			serve: func(_ context.Context, send func(*linkpb.SnapshotPart) error) error {
				return errors.Join(send(&linkpb.SnapshotPart{}), errors.New("sick"))
			},
			want: func(err error) bool { return status.Code(err) == codes.Internal }, parts: 1,
		},
		"the receiver fails": {
			serve: endless, each: func(*linkpb.SnapshotPart) error { return full },
			want: func(err error) bool { return errors.Is(err, full) }, parts: 1,
		},
		"closed": {
			serve: func(ctx context.Context, _ func(*linkpb.SnapshotPart) error) error { <-ctx.Done(); return ctx.Err() },
			close: true, want: func(err error) bool { return errors.Is(err, ErrClosed) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *testNet, client *Client) {
				defer n.serving(t, "a", &handler{snapshot: c.serve})()
				if c.close {
					time.AfterFunc(time.Second, client.Close)
				}
				parts := 0
				err := client.Snapshot(t.Context(), "a", &linkpb.SnapshotRequest{}, func(p *linkpb.SnapshotPart) error {
					parts++
					if c.each != nil {
						return c.each(p)
					}
					return nil
				})
				if !c.want(err) || parts < c.parts {
					t.Errorf("%d parts, %v", parts, err)
				}
			})
		})
	}
}
