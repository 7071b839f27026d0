package fakeagent

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func (a *Agent) info(name string) *api.LockInfo {
	if set := a.described[name]; set != nil {
		return set
	}
	i := &api.LockInfo{Name: name, Waiters: uint64(len(a.lock(name).queue))}
	if r := a.holder(name); r != nil {
		i.Held, i.Holder = true, &api.Holder{Owner: cmp.Or(r.owner, "stranger"), Agent: "fake", Token: r.Standing.Token}
		i.TtlNanos, i.Metadata, i.Revoked = uint64(r.ttl), r.metadata, r.Standing.Revoked
		if s := r.session; s != nil {
			i.Holder.Owner, i.Holder.Session, i.TtlNanos = "uid:1000", s.ID, uint64(s.TTL)
		}
	}
	return i
}

// Get reads a lock.
func (a *Agent) Get(_ context.Context, r *api.GetRequest) (*api.GetResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.FailGets > 0 {
		a.FailGets--
		return nil, refused(codes.Unavailable, api.Reason_REASON_NO_QUORUM, "no quorum")
	}
	info := a.info(r.Lock)
	if r.People && info.Held && a.described[r.Lock] == nil {
		info.HeldBy = []*api.Holder{info.Holder}
	}
	return &api.GetResponse{Lock: info, Stale: r.Stale}, nil
}

// List selects locks by prefix, owner and waiters. A page has only two locks, so that the
// tests use several pages.
func (a *Agent) List(_ context.Context, r *api.ListRequest) (*api.ListResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.ExpiringNanos > 0 {
		a.note("list expiring in %v", time.Duration(r.ExpiringNanos))
	}
	if r.Held || r.People || len(r.Metadata) > 0 {
		a.note("list held %v, people %v, metadata %v", r.Held, r.People, r.Metadata)
	}
	var names []string
	for name := range a.locks {
		i := a.info(name)
		if strings.HasPrefix(name, r.Prefix) && name > r.After && i.Held &&
			(r.Owner == "" || r.Owner == i.Holder.Owner) && (!r.Contested || i.Waiters > 0) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	resp := &api.ListResponse{Stale: r.Stale}
	for _, name := range names[:min(2, len(names))] {
		resp.Locks = append(resp.Locks, a.info(name))
	}
	if len(names) > 2 {
		resp.Next = names[1]
	}
	return resp, nil
}

// SetStatus sets the answer of Status. With nil, Status does not answer until its caller
// gives up.
func (a *Agent) SetStatus(s *api.StatusResponse) { a.With(func() { a.stat = s }) }

// Status returns what SetStatus has set, or the error that Refuse has set.
func (a *Agent) Status(ctx context.Context, _ *api.StatusRequest) (*api.StatusResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusal(); err != nil {
		return nil, err
	}
	if a.stat == nil {
		a.note("status")
		a.mu.Unlock()
		<-ctx.Done()
		a.mu.Lock()
		return nil, ctx.Err()
	}
	return a.stat, nil
}

// SetLock sets what reads tell about a lock.
func (a *Agent) SetLock(info *api.LockInfo) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lock(info.Name)
	a.described[info.Name] = info
}

// SetChanges sets the answers to the next calls of Watch.
func (a *Agent) SetChanges(changes ...*api.WatchResponse) { a.With(func() { a.changes = changes }) }

// record adds a change to the history. The caller notes an event, which wakes the watches.
func (a *Agent) record(what api.Change_What, st *api.Standing) {
	a.history = append(a.history, &api.Change{What: what, Lock: st.Lock, Holder: &api.Holder{Token: st.Token}, Position: &api.Position{Index: uint64(len(a.history)) + 1}})
}

// Watch sends what SetChanges has set, and then nothing. Without that, it tells of all grants and
// descriptions of any lock, past and future.
func (a *Agent) Watch(r *api.WatchRequest, to grpc.ServerStreamingServer[api.WatchResponse]) error {
	a.mu.Lock()
	responses, live, err := a.changes, a.changes == nil, a.refusal()
	a.note("watch %q %q %d-%d", r.Prefix, r.Pattern, r.After.GetIndex(), r.After.GetNumber())
	a.mu.Unlock()
	for told := 0; err == nil; {
		for _, response := range responses {
			if err := to.Send(response); err != nil {
				return err
			}
		}
		err = a.Await(to.Context(), func([]string) bool {
			responses = []*api.WatchResponse{{Changes: a.history[told:]}}
			return live && told < len(a.history)
		})
		told += len(responses[0].Changes)
	}
	return err
}
