package fakeagent

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Child is the cluster that Recover makes and that Follow joins.
const Child = "lost-1-5a5a5a5a"

// Lost sets the answer to a dry run of Recover or RestoreSnapshot.
func (a *Agent) Lost(left *api.RecoverResponse) { a.With(func() { a.left = left }) }

// Recover moves the agent to the cluster Child. A dry run only returns what Lost has set.
func (a *Agent) Recover(_ context.Context, r *api.RecoverRequest) (*api.RecoverResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Look {
		return a.left, nil
	}
	a.note("recover now=%t empty=%t", r.Now, r.Empty)
	a.left = &api.RecoverResponse{BelongsTo: Child, Leader: true, Refusal: "this cluster works"}
	return &api.RecoverResponse{ClusterId: Child, Followers: []string{"n2"}, LeftBehind: map[string]string{"n3": "it does not answer"}}, nil
}

// RestoreSnapshot does what Recover does, and remembers how long the file was.
func (a *Agent) RestoreSnapshot(st grpc.ClientStreamingServer[api.RestoreSnapshotRequest, api.RecoverResponse]) error {
	first, err := st.Recv()
	if err != nil {
		return err
	}
	a.mu.Lock()
	left := a.left
	a.mu.Unlock()
	if first.Look {
		return st.SendAndClose(left)
	}
	size := 0
	for {
		r, err := st.Recv()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		size += len(r.Part)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.note("restore now=%t bytes=%d", first.Now, size)
	a.left = &api.RecoverResponse{BelongsTo: Child, Leader: true}
	return st.SendAndClose(&api.RecoverResponse{ClusterId: Child, Followers: []string{"n2"}, LeaseLeftNanos: uint64(30 * time.Second)})
}

// Follow takes the agent into Child.
func (a *Agent) Follow(_ context.Context, r *api.FollowRequest) (*api.FollowResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.ClusterId != "" && r.ClusterId != Child {
		return nil, refused(codes.FailedPrecondition, api.Reason_REASON_UNSPECIFIED, "cluster "+r.ClusterId+" was not made from this host's cluster")
	}
	a.left = &api.RecoverResponse{BelongsTo: Child, Leader: true}
	return &api.FollowResponse{ClusterId: Child}, nil
}

// Disown ignores Child. A dry run only says how long that would take.
func (a *Agent) Disown(_ context.Context, r *api.DisownRequest) (*api.DisownResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Look {
		return &api.DisownResponse{ClusterId: Child, LeaseLeftNanos: uint64(30300 * time.Millisecond)}, nil
	}
	a.note("disown now=%t", r.Now)
	return &api.DisownResponse{ClusterId: Child}, nil
}
