package fakeagent

import (
	"context"
	"time"

	"google.golang.org/grpc"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// This agent notes how a lock is to be held, and tells the holder so. But it gives every lock
// to one holder at a time: what several holders may do is tested with the state machine.

// noteTerms adds an event such as "terms a SHARED 0 0s": the mode, the permits and the minimum
// time. The mutex must be held.
func (a *Agent) noteTerms(lock string, t *raftlockv1.Terms) {
	a.note("terms %s %s %d %v", lock, t.Mode.String()[len("MODE_"):], t.Permits, time.Duration(t.LeastNanos))
}

// Take is Acquire with terms.
func (a *Agent) Take(ctx context.Context, r *raftlockv1.TakeRequest) (*raftlockv1.AcquireResponse, error) {
	a.mu.Lock()
	a.noteTerms(r.Acquire.Lock, r.Terms)
	a.mu.Unlock()
	answer, err := a.Acquire(ctx, r.Acquire)
	if err == nil {
		answer.Lock.Mode = r.Terms.Mode
	}
	return answer, err
}

// SetLock sets what reads tell about a lock.
func (a *Agent) SetLock(info *raftlockv1.LockInfo) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lock(info.Name)
	a.described[info.Name] = info
}

// SetChanges sets the answers to the next calls of Watch.
func (a *Agent) SetChanges(changes ...*raftlockv1.WatchResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.changes = changes
}

// Watch sends what SetChanges has set, and then nothing until the caller hangs up.
func (a *Agent) Watch(r *raftlockv1.WatchRequest, to grpc.ServerStreamingServer[raftlockv1.WatchResponse]) error {
	a.mu.Lock()
	changes, err := a.changes, a.refusal()
	a.note("watch %q %q %d-%d", r.Prefix, r.Pattern, r.After.GetIndex(), r.After.GetNumber())
	a.mu.Unlock()
	if err != nil {
		return err
	}
	for _, c := range changes {
		if err := to.Send(c); err != nil {
			return err
		}
	}
	<-to.Context().Done()
	return nil
}

// AskRelease notes who is asked, and why.
func (a *Agent) AskRelease(_ context.Context, r *raftlockv1.AskReleaseRequest) (*raftlockv1.AskReleaseResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusal(); err != nil {
		return nil, err
	}
	c := a.lock(r.Lock).holder
	if c == nil {
		return &raftlockv1.AskReleaseResponse{}, nil
	}
	a.note("ask %s %s", r.Lock, r.Why)
	c.asked = r
	a.update(c, r.Lock)
	return &raftlockv1.AskReleaseResponse{Held: true}, nil
}
