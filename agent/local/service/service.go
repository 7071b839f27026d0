package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/lines"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/translate"
	"github.com/raftlock/raftlock/agent/local/watch"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/throttle"
)

const (
	// readTimeout limits a read if the caller set no deadline.
	readTimeout = 10 * time.Second
	// answerMargin makes a request time out before the caller's deadline, so that the caller gets
	// the cause instead of a bare deadline error. The margin is a tenth of the remaining time,
	// capped at this value.
	answerMargin = 100 * time.Millisecond
	// queryBytesMax limits the size of a query. A query travels on the one link that all processes
	// of this host share, and the leader compares it with every lock.
	queryBytesMax = 8 << 10
)

// errNoPeer means that the kernel did not identify the calling process. Sessions and per-user
// limits need that identity.
var errNoPeer = errors.New("the agent cannot identify the calling process")

// Agent is what the services need from *agent.Agent.
type Agent interface {
	Local
	Peered
}

// Local is the part of an agent that a tenant's sidecar has too.
type Local interface {
	// Name and ClusterID identify the agent. ClusterID is empty while the agent
	// still looks for its cluster.
	Name() string
	ClusterID() string
	// Problems returns what the agent is waiting for, and what is wrong with it. It asks no other agent.
	Problems() finding.List
	// Reach reports whether a leader is reachable.
	Reach() api.Reason
	// OwnStatus returns the part of the status that the agent knows without asking another.
	OwnStatus() *api.StatusResponse
	// Sessions has the sessions of this host's processes. Plain sends requests without a
	// session to the leader.
	Sessions() *session.Host
	Plain() *plain.Client
	// Watching returns the hub that streams lock changes.
	Watching() *watch.Hub
}

// Peered is the part of an agent that needs the peer port.
type Peered interface {
	ServerID() string
	// LeaderLink identifies the leader that the agent is connected to.
	LeaderLink() (serverID, address string, term uint64, linked bool)
	// Members returns the Raft configuration, and what the leader at this address is going to
	// change. If that leader does not answer, it returns what this agent itself knows.
	Members(ctx context.Context, leader string) *linkpb.MembersAnswer
	// Survey is like Members, but adds names and diagnoses problems. obstacle, if not nil,
	// explains why this host's applications cannot get locks.
	Survey(ctx context.Context, leader string) (members *linkpb.MembersAnswer, obstacle *finding.Finding)
	// BriefSurvey is Survey for a brief status. It needs a reachable leader, and leaves out all names and causes.
	BriefSurvey(ctx context.Context, leader string) (members *linkpb.MembersAnswer, obstacle *finding.Finding)
	// TenantLinks asks the leader for its tenants, and for the links of one of them.
	TenantLinks(ctx context.Context, tenant string) (*linkpb.MembersAnswer, error)
	// Order forwards an administrator's request to the leader.
	Order(ctx context.Context, o *linkpb.Order) (*linkpb.OrderAnswer, error)
	// HasReplica reports whether the agent itself has the locks' state. ReadStale reads from
	// that state, or else from another agent's.
	HasReplica() bool
	ReadStale(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error)
	// SendSnapshot sends a snapshot of the state that contains the log at least up to index.
	SendSnapshot(ctx context.Context, index uint64, send func(*linkpb.SnapshotPart) error) error
}

// Config is what the services need in addition to the Agent.
type Config struct {
	// Clock reads the host's CLOCK_BOOTTIME, and Wall the wall clock, for display. Rand is the
	// source of request ids.
	Clock func() time.Duration
	Wall  func() time.Time
	Rand  io.Reader
	// Metrics records the measurements. If it is nil, nothing is measured.
	Metrics *telemetry.Instruments
	// Peer returns the calling process.
	Peer func(context.Context) (session.Peer, bool)
	// Identity returns the name of the calling user, such as "uid:1000". Plain holds
	// and requests are limited for each identity. If it returns false, the user is
	// unknown: plain requests are refused, and so are reads if Limiter, LocalLists or
	// LeaderLists would have to count them. If Identity is nil, every user is unknown.
	Identity func(context.Context) (string, bool)
	// Departure returns a request's plain.Releaser.Departure. It may be nil, or return nil.
	Departure func(context.Context) func() (after uint64, gone bool)
	// PrepareAnswer does all the waiting that would come between a handler's return and its answer. It is set if Departure is.
	PrepareAnswer func(context.Context)
	// Audit and Caller are as in plain.Config.
	Audit  func(audit.Event)
	Caller func(context.Context) audit.Caller
	// Policy says who may do what. If it is nil, every caller may take and read every lock.
	Policy Policy
	// Limiter limits the requests of each identity. If it is nil, there is no limit.
	Limiter Limiter
	// Concurrent is how many requests of one identity the Limiter allows at once; 0 or less: any number.
	Concurrent int
	// Connection returns a comparable value that identifies a request's connection. If it is nil, all
	// requests count as one connection's.
	Connection func(context.Context) any
	// Memory limits the memory of each identity. If it is nil, there is no limit.
	Memory Memory
	// LocalLists and LeaderLists limit concurrent List requests; nil means no limit. LocalLists
	// covers lists from the local replica, and LeaderLists the slower ones from the leader or
	// another agent.
	LocalLists, LeaderLists Turns
	// Seen returns every agent that gossip knows.
	Seen func() []Seen
	// Security describes this agent's keys and certificate. If it is nil, Status omits them.
	Security func() Security
	// Version is the software's version, for people to read.
	Version string
	// KernelLimits says what does not work with this host's kernel, for people to read.
	KernelLimits []string
	Log          *slog.Logger
}

// API serves the application socket: the gRPC service raftlock.v1.RaftLock.
type API struct {
	api.UnimplementedRaftLockServer
	a       Agent
	tenant  Tenant // nil unless a is a tenant's sidecar
	cfg     Config
	log     *slog.Logger
	serving sync.WaitGroup
	drawing sync.Mutex // guards the agent's Rand, for request ids
	gates   sync.Map   // the *gates of each identity that has made a request

	abandoned throttle.Lines // for logAbandoned
	lingering lingeringReleases

	asking       sync.Mutex // guards the next two
	cluster      *cluster   // the leader request in flight for Status, or nil
	briefCluster *cluster   // the same for a brief status
}

// New makes the service of agent a. It starts nothing.
func New(a Agent, cfg Config) *API {
	return &API{a: a, cfg: cfg, log: cfg.Log, abandoned: throttle.Lines{Interval: time.Minute}}
}

// Wait returns when no stream or release is being served any more. Call it after the socket's
// server and the agent have stopped.
func (s *API) Wait() { s.serving.Wait() }

// Session serves the stream of one process.
func (s *API) Session(st grpc.BidiStreamingServer[api.SessionRequest, api.SessionResponse]) error {
	peer, ok := s.cfg.Peer(st.Context())
	if !ok {
		return s.refusal(errNoPeer, reads)
	}
	stream := &appStream{BidiStreamingServer: st, api: s, closed: make(chan struct{})}
	served := make(chan error, 1)
	s.serving.Go(func() { served <- s.host().Serve(st.Context(), stream, peer) })
	select {
	case err := <-served:
		if errors.Is(err, session.ErrFirst) || errors.Is(err, session.ErrClosed) {
			return s.refusal(err, reads)
		}
		return nil // the stream has already told the client why it ended
	case <-stream.closed:
		return nil // returning unblocks a pending Recv
	}
}

// Lines serves the connection of a process that speaks JSON lines.
func (s *API) Lines(ctx context.Context, c net.Conn) {
	if peer, ok := s.cfg.Peer(ctx); ok {
		lines.Serve(ctx, c, lines.Config{Host: s.host(), Peer: peer, Clock: s.cfg.Clock, CountMemory: func(n int) { s.countMemory(ctx, n) }})
	}
}

// appStream is a gRPC stream that the server can close.
type appStream struct {
	grpc.BidiStreamingServer[api.SessionRequest, api.SessionResponse]
	api    *API
	once   sync.Once
	closed chan struct{}
}

// Close implements session.Stream.
func (s *appStream) Close() { s.once.Do(func() { close(s.closed) }) }

// CountMemory implements session.CountedStream.
func (s *appStream) CountMemory(n int) { s.api.countMemory(s.Context(), n) }

// Get returns the state of one lock.
func (s *API) Get(ctx context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	leave, err := s.enter(ctx, shortRequest(q.Lock), reads)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := s.admitRead(ctx, q.Lock); err != nil {
		return nil, err
	}
	return s.get(ctx, q)
}

func (s *API) get(ctx context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	if complaint := command.ValidName(q.Lock); complaint != "" {
		return nil, refused(api.Reason_REASON_INVALID, complaint)
	}
	r, err := s.getBy(ctx, &linkpb.Query{Stale: q.Stale, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: q.Lock, People: q.People, Brief: q.Brief}}})
	if err == nil && len(r.Lock.Queue) > 0 {
		markNested(r.Lock, s.a.Name(), s.a.Sessions().RunsUnder)
	}
	return r, err
}

// getBy returns the state of the lock that the query q names.
func (s *API) getBy(ctx context.Context, q *linkpb.Query) (*api.GetResponse, error) {
	lock := q.GetGet().GetLock()
	r, err := s.query(ctx, q)
	if err != nil {
		return nil, err
	}
	return s.getResponse(ctx, lock, r), nil
}

// getResponse makes the response to a Get from the answer of a replica.
func (s *API) getResponse(ctx context.Context, lock string, r *linkpb.QueryAnswer) *api.GetResponse {
	out := &api.GetResponse{Lock: &api.LockInfo{Name: lock}, Stale: r.Stale, Index: r.Index}
	if len(r.Locks) == 1 {
		s.hideLocks(ctx, r.Locks[0])
		out.Lock = apiLock(r.Locks[0])
	}
	return out
}

// List returns one page of the locks that are held or waited for.
func (s *API) List(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	leave, err := s.enter(ctx, shortRequest(""), reads)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := s.admitRead(ctx, ""); err != nil {
		return nil, err
	}
	// Reject a pattern longer than any lock name before it is matched against every name.
	if len(q.Pattern) > command.NameBytesMax {
		return nil, refused(api.Reason_REASON_INVALID, fmt.Sprintf("pattern must have at most %d bytes, got %d", command.NameBytesMax, len(q.Pattern)))
	}
	// Reject an oversized request early, so that it does not hold memory while queued. query checks
	// the exact size later.
	if proto.Size(q) > 2*queryBytesMax {
		return nil, queryTooLong()
	}
	if q.Stale && q.ExpiringNanos != 0 {
		return nil, refused(api.Reason_REASON_INVALID, "expiring cannot be combined with stale, because only the leader knows when leases end")
	}
	done, err := s.listTurn(ctx, q.Stale)
	if err != nil {
		return nil, err
	}
	defer done()
	list := &linkpb.ListLocks{
		Prefix: q.Prefix, Pattern: q.Pattern, Owner: q.Owner, Contested: q.Contested,
		After: q.After, Limit: q.Limit, People: q.People,
	}
	for k, v := range q.Metadata {
		list.Metadata = append(list.Metadata, &command.Pair{Key: k, Value: v})
	}
	slices.SortFunc(list.Metadata, func(a, b *command.Pair) int { return strings.Compare(a.Key, b.Key) })
	r, err := s.list(ctx, &linkpb.Query{Stale: q.Stale, Query: &linkpb.Query_List{List: list}})
	if err != nil {
		return nil, err
	}
	out := &api.ListResponse{Next: r.Next, Stale: r.Stale, Index: r.Index}
	for _, l := range r.Locks {
		if q.ExpiringNanos != 0 && endsAfter(l) > q.ExpiringNanos || q.Held && !slices.ContainsFunc(holdersOf(l), isPresent) {
			continue
		}
		s.hideLocks(ctx, l)
		out.Locks = append(out.Locks, apiLock(l))
	}
	// Charge the page to the user's memory until the request ends: it stays in memory while it is
	// encoded and, for JSON, until the client has read it.
	size := pageBytes(r)
	s.countMemory(ctx, size)
	context.AfterFunc(ctx, func() { s.countMemory(ctx, -size) })
	return out, nil
}

// endsAfter returns the time until the earliest holder's lease expires or, if the holder has left,
// until the lock's minimum time ends.
func endsAfter(l *linkpb.LockInfo) uint64 {
	left := l.GetLeaseLeftNanos()
	if l.KeptNanos > 0 {
		left = l.KeptNanos
	}
	for _, h := range l.HeldBy {
		if h.LeaseLeftNanos != nil {
			left = min(left, *h.LeaseLeftNanos)
		}
	}
	return left
}

// hideLocks clears each holder's WaitsFor if it names a lock that the caller may not read.
func (s *API) hideLocks(ctx context.Context, l *linkpb.LockInfo) {
	for _, h := range l.HeldBy {
		if h.WaitsFor != "" && s.mayNot(ctx, policy.Read, h.WaitsFor) != "" {
			h.WaitsFor, h.WaitsForOwner = "", ""
		}
	}
}

func queryTooLong() error {
	return refused(api.Reason_REASON_INVALID, "the read is too large: its names and metadata must not exceed 8 KiB together")
}

// query reads through the leader. A stale read is answered by a replica, if one
// answers.
func (s *API) query(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error) {
	if proto.Size(q) > queryBytesMax {
		return nil, queryTooLong()
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	if q.Stale && s.tenant == nil && s.a.ClusterID() != "" {
		r, err := s.a.ReadStale(ctx, q)
		switch {
		case err == nil:
			return r, nil
		case s.a.Reach() != api.Reason_REASON_OK:
			return nil, s.refusal(err, reads)
		}
		// No replica answered: all are too busy, or gossip does not know them. But
		// the leader is reachable, so ask it.
	}
	r, err := s.a.Plain().Query(ctx, q)
	if err != nil {
		return nil, s.refusal(err, reads)
	}
	if r.Refusal != 0 {
		return nil, refusedRead(r)
	}
	return r, nil
}

// refusedRead returns the error for a read that the leader has refused a tenant.
func refusedRead(r *linkpb.QueryAnswer) error { return refused(translate.Reason(r.Refusal), r.Detail) }

// Bounded limits a request to the caller's deadline, or to the default timeout.
func Bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return boundedBy(ctx, readTimeout)
}

// boundedBy returns a context that ends shortly before the caller's deadline (see answerMargin). If
// the caller set no deadline, it ends after the fallback.
func boundedBy(ctx context.Context, fallback time.Duration) (context.Context, context.CancelFunc) {
	deadline, has := ctx.Deadline()
	if !has {
		return context.WithTimeout(ctx, fallback)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, answerMargin)))
}

// holderWithUser is apiHolder with the user, whose identity a replica has reported. The owner of a
// session is its user.
func holderWithUser(h *command.Holder, identity string) *api.Holder {
	out := apiHolder(h)
	if out == nil {
		return nil
	}
	out.User = identity
	if h.Agent != "" {
		out.User = h.Owner
	}
	return out
}

func apiLock(l *linkpb.LockInfo) *api.LockInfo {
	out := &api.LockInfo{
		Name: l.Lock, Held: l.Holder != nil, Waiters: l.Waiters, Revoked: l.Revoked, TtlNanos: l.TtlNanos,
		Holder: holderWithUser(l.Holder, l.Identity), LeaseLeftNanos: l.LeaseLeftNanos,
		Mode: api.Mode(l.Holder.GetMode()), Holders: l.Holders, KeptNanos: l.KeptNanos,
	}
	if out.Holder != nil {
		out.Holder.Permits, out.Holder.Pid, out.Holder.Command = l.Permits, l.Pid, l.Command
	}
	for _, h := range l.HeldBy {
		holder := holderWithUser(h.Holder, h.Identity)
		holder.WaitsFor, holder.WaitsForOwner = h.WaitsFor, h.WaitsForOwner
		holder.LeaseLeftNanos, holder.HeldNanos = h.LeaseLeftNanos, h.HeldNanos
		holder.HeldAtLeastNanos, holder.Pid, holder.Permits, holder.Command = h.HeldAtLeastNanos, h.Pid, h.Permits, h.Command
		if len(holder.Session) > 0 {
			holder.Process = api.Process(h.Process)
		}
		out.HeldBy = append(out.HeldBy, holder)
	}
	for _, w := range l.Queue {
		by := holderWithUser(w.Waiter, w.Identity)
		out.Queue = append(out.Queue, &api.Waiter{
			Session: by.Session, Owner: by.Owner, Agent: by.Agent, User: by.User, Priority: w.Priority, Mode: api.Mode(w.Waiter.Mode),
			WaitedNanos: w.WaitedNanos, ExpectedWaitNanos: w.ExpectedWaitNanos, Pid: w.Pid, Command: w.Command,
		})
	}
	for _, p := range l.Metadata {
		if out.Metadata == nil {
			out.Metadata = make(map[string]string)
		}
		out.Metadata[p.Key] = p.Value
	}
	return out
}
