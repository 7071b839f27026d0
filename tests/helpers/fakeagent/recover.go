package fakeagent

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Child is the cluster that Recover makes and that Follow joins.
const Child = "lost-1-5a5a5a5a"

// Lost sets the answer to a dry run of Recover or RestoreSnapshot.
func (a *Agent) Lost(left *raftlockv1.RecoverResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.left = left
}

// Recover moves the agent to the cluster Child. A dry run only returns what Lost has set.
func (a *Agent) Recover(_ context.Context, r *raftlockv1.RecoverRequest) (*raftlockv1.RecoverResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Look {
		return a.left, nil
	}
	a.note("recover now=%t empty=%t", r.Now, r.Empty)
	a.left = &raftlockv1.RecoverResponse{BelongsTo: Child, Leader: true, Refusal: "this cluster works"}
	return &raftlockv1.RecoverResponse{ClusterId: Child, Followers: []string{"n2"}, LeftBehind: map[string]string{"n3": "it does not answer"}}, nil
}

// RestoreSnapshot does what Recover does, and remembers how long the file was.
func (a *Agent) RestoreSnapshot(st grpc.ClientStreamingServer[raftlockv1.RestoreSnapshotRequest, raftlockv1.RecoverResponse]) error {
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
	a.left = &raftlockv1.RecoverResponse{BelongsTo: Child, Leader: true}
	return st.SendAndClose(&raftlockv1.RecoverResponse{ClusterId: Child, Followers: []string{"n2"}, LeaseLeftNanos: uint64(30 * time.Second)})
}

// Follow takes the agent into Child.
func (a *Agent) Follow(_ context.Context, r *raftlockv1.FollowRequest) (*raftlockv1.FollowResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.ClusterId != "" && r.ClusterId != Child {
		return nil, refused(codes.FailedPrecondition, raftlockv1.Reason_REASON_UNSPECIFIED, "cluster "+r.ClusterId+" was not made from this host's cluster")
	}
	a.left = &raftlockv1.RecoverResponse{BelongsTo: Child, Leader: true}
	return &raftlockv1.FollowResponse{ClusterId: Child}, nil
}

// Disown ignores Child. A dry run only says how long that would take.
func (a *Agent) Disown(_ context.Context, r *raftlockv1.DisownRequest) (*raftlockv1.DisownResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Look {
		return &raftlockv1.DisownResponse{ClusterId: Child, LeaseLeftNanos: uint64(30300 * time.Millisecond)}, nil
	}
	a.note("disown now=%t", r.Now)
	return &raftlockv1.DisownResponse{ClusterId: Child}, nil
}
