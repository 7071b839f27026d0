// Package fakeagent is an agent for the tests of the CLI, so that they need
// no cluster. It serves the sockets for applications and administrators as a real agent
// does, but keeps everything in the memory of one process. No program that we ship
// contains it.
//
// It behaves as a real agent does while nothing breaks: it grants locks in turn, sets
// deadlines to the clock reading of a heartbeat plus 0.98 TTL, and supports joins and
// revocation. It ends a session when the last of its processes exits. It does not resume
// sessions, never forgets anything, and trusts its clients.
//
// Tests that need only a working agent use a real one (tests/helpers/devagent). This one is for what a real
// agent cannot be made to do: give scripted answers, leave single requests unanswered, and list
// the requests that it got.
//
// It has the goroutines of its gRPC server, and one for each process that it watches.
// Close waits for them.
package fakeagent

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Agent is one fake agent on one socket.
type Agent struct {
	raftlockv1.UnimplementedRaftLockServer
	raftlockv1.UnimplementedAdminServer
	server *grpc.Server
	serves sync.WaitGroup

	mu          sync.Mutex
	changed     chan struct{} // closed and replaced whenever anything changes
	token       uint64
	sessions    []*session
	locks       map[string]*lock
	silent      bool
	reach       raftlockv1.Reason // if set, acquires are not answered
	refuses     raftlockv1.Reason // if set, requests are refused with this reason
	refusalText string            // the detail of refused acquires in sessions
	deafTo      func(pid int) bool
	events      []string
	watched     []*os.File      // pidfds
	times       []time.Duration // of the events
	stat        *raftlockv1.StatusResponse
	drains      []*raftlockv1.DrainResponse
	drained     bool // new sessions are refused
	left        *raftlockv1.RecoverResponse
	backup      func(ctx context.Context, send func([]byte) error) error
	described   map[string]*raftlockv1.LockInfo // what SetLock has set
	changes     []*raftlockv1.WatchResponse
}

type session struct {
	agent    *Agent
	id       []byte
	secret   []byte
	ttl      time.Duration
	deadline time.Duration
	out      func(*raftlockv1.SessionResponse)
	living   []int // the opener and the processes that joined
	over     bool
}

type lock struct {
	name    string
	holder  *claim
	queue   []*claim
	revoked bool
}

type claim struct {
	s        *session // nil for OtherTakes, and for a lock without a session
	seq      uint64
	token    uint64
	priority int32
	owner    string // the owner, request, ttl and metadata are for locks without a session
	request  string
	ttl      time.Duration
	metadata map[string]string
	mode     raftlockv1.Mode
	asked    *raftlockv1.AskReleaseRequest // the last AskRelease, or nil
}

// Listen starts an agent on the socket.
func Listen(socket string) (*Agent, error) {
	lis, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	a := &Agent{server: grpc.NewServer(grpc.Creds(peers{})), changed: make(chan struct{}), locks: map[string]*lock{}, described: map[string]*raftlockv1.LockInfo{},
		stat: &raftlockv1.StatusResponse{ClusterId: "fake", Reach: raftlockv1.Reason_REASON_OK}}
	raftlockv1.RegisterRaftLockServer(a.server, a)
	raftlockv1.RegisterAdminServer(a.server, a)
	a.serves.Go(func() { _ = a.server.Serve(lis) })
	return a, nil
}

// Close stops the agent at once and waits for it.
func (a *Agent) Close() {
	a.server.Stop()
	a.mu.Lock()
	for _, process := range a.watched {
		_ = process.Close()
	}
	a.mu.Unlock()
	a.serves.Wait()
}

// Clock reads CLOCK_BOOTTIME.
func Clock() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
	return time.Duration(ts.Nano())
}

// Await blocks until cond returns true or ctx ends. cond is called after every change,
// while the agent's mutex is held.
func (a *Agent) Await(ctx context.Context, cond func(events []string) bool) error {
	for {
		a.mu.Lock()
		met, changed, seen := cond(a.events), a.changed, slices.Clone(a.events)
		a.mu.Unlock()
		if met {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w; so far: %q", ctx.Err(), seen)
		}
	}
}

// Events lists what has happened: "open", "join", "grant a 1", "wait a", "release a 1",
// "cancel", "end". "status" means a status request that is not answered.
func (a *Agent) Events() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.events)
}

// When returns the time of the last such event, by the clock, or 0 if there was none.
func (a *Agent) When(event string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, e := range slices.Backward(a.events) {
		if e == event {
			return a.times[i]
		}
	}
	return 0
}

// note adds an event. The mutex must be held.
func (a *Agent) note(format string, args ...any) {
	a.events = append(a.events, fmt.Sprintf(format, args...))
	a.times = append(a.times, Clock())
	close(a.changed)
	a.changed = make(chan struct{})
}

// Silence makes the agent stop renewing leases. It returns the latest deadline that any
// session was given.
func (a *Agent) Silence() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.silent = true
	v := time.Duration(0)
	for _, s := range a.sessions {
		v = max(v, s.deadline)
	}
	return v
}

// LoseReach imitates an agent without a leader: it reports the reason, and leaves acquires
// unanswered.
func (a *Agent) LoseReach(reason raftlockv1.Reason) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reach = reason
	a.stat = &raftlockv1.StatusResponse{ClusterId: "fake", Reach: reason}
}

// IgnoreJoins makes the agent leave the joins of some processes unanswered.
func (a *Agent) IgnoreJoins(of func(pid int) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.deafTo = of
}

// OtherTakes makes somebody else take the lock, or wait for it if it is held.
func (a *Agent) OtherTakes(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.take(&claim{}, name, false)
}

// OtherLeaves releases the lock if somebody else holds it.
func (a *Agent) OtherLeaves(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l := a.lock(name); l.holder != nil && l.holder.s == nil {
		a.free(l)
	}
}

// Revoke marks the lock's hold as revoked, and returns its deadline.
func (a *Agent) Revoke(name string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.lock(name)
	l.revoked = true
	a.note("revoke %s", name)
	a.update(l.holder, name)
	return l.holder.s.deadline
}

// EndSessions ends all sessions as if their leases had run out.
func (a *Agent) EndSessions() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.sessions {
		a.end(s, raftlockv1.Reason_REASON_EXPIRED)
	}
}

// SetStatus sets the answer of Status. With nil, Status does not answer until its caller
// gives up.
func (a *Agent) SetStatus(s *raftlockv1.StatusResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stat = s
}

// Session serves one stream.
func (a *Agent) Session(stream raftlockv1.RaftLock_SessionServer) error {
	var sending sync.Mutex
	out := func(m *raftlockv1.SessionResponse) {
		sending.Lock()
		defer sending.Unlock()
		_ = stream.Send(m)
	}
	var mine *session
	who := callerOf(stream.Context())
	for {
		m, err := stream.Recv()
		if err != nil {
			return nil
		}
		a.mu.Lock()
		mine = a.handle(mine, m, out, who)
		a.mu.Unlock()
	}
}

func (a *Agent) handle(s *session, m *raftlockv1.SessionRequest, out func(*raftlockv1.SessionResponse), who caller) *session {
	switch r := m.Request.(type) {
	case *raftlockv1.SessionRequest_Open:
		if a.drained {
			a.note("refuse")
			out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{
				Seq: r.Open.Seq, Reason: raftlockv1.Reason_REASON_QUEUE_FULL, ClockNanos: uint64(Clock())}}})
			break
		}
		s = &session{agent: a, id: r.Open.Session, secret: r.Open.Secret, ttl: time.Duration(r.Open.TtlNanos), out: out}
		a.sessions = append(a.sessions, s)
		s.deadline = time.Duration(r.Open.ClockNanos) + s.ttl/100*98
		a.watch(s, who)
		a.note("open")
		s.attached(r.Open.Seq)
	case *raftlockv1.SessionRequest_Join:
		return a.join(r.Join, out, who)
	case *raftlockv1.SessionRequest_Beat:
		if s != nil && !a.silent && !s.over {
			s.deadline = max(s.deadline, time.Duration(r.Beat.ClockNanos)+s.ttl/100*98)
			out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Lease{
				Lease: &raftlockv1.Lease{DeadlineNanos: uint64(s.deadline), ClockNanos: uint64(Clock())}}})
		}
	case *raftlockv1.SessionRequest_Acquire:
		if a.reach != raftlockv1.Reason_REASON_UNSPECIFIED {
			out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Reach{Reach: &raftlockv1.Reach{Reason: a.reach}}})
			break
		}
		a.acquire(s, r.Acquire)
	case *raftlockv1.SessionRequest_Take:
		a.noteTerms(r.Take.Acquire.Lock, r.Take.Acquire.Terms)
		a.acquire(s, r.Take.Acquire)
	case *raftlockv1.SessionRequest_Cancel:
		a.cancel(s, r.Cancel.Target)
	case *raftlockv1.SessionRequest_Release:
		a.release(s, r.Release)
	case *raftlockv1.SessionRequest_End:
		a.end(s, raftlockv1.Reason_REASON_SESSION_ENDED)
	}
	return s
}

func (s *session) attached(seq uint64) {
	s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{
		Seq: seq, Reason: raftlockv1.Reason_REASON_OK, DeadlineNanos: uint64(s.deadline), TtlNanos: uint64(s.ttl), ClockNanos: uint64(Clock()), LongLists: true}}})
}

func (a *Agent) join(j *raftlockv1.Join, out func(*raftlockv1.SessionResponse), who caller) *session {
	for _, s := range a.sessions {
		if bytes.Equal(s.id, j.Session) && bytes.Equal(s.secret, j.Secret) && !s.over {
			a.watch(s, who)
			a.note("join")
			if a.deafTo == nil || !a.deafTo(who.pid) {
				(&session{out: out, deadline: s.deadline, ttl: s.ttl}).attached(0)
			}
			return nil
		}
	}
	out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{
		Reason: raftlockv1.Reason_REASON_DENIED, Detail: "no such session", ClockNanos: uint64(Clock())}}})
	return nil
}

func (a *Agent) lock(name string) *lock {
	if a.locks[name] == nil {
		a.locks[name] = &lock{name: name}
	}
	return a.locks[name]
}

func (a *Agent) acquire(s *session, q *raftlockv1.Acquire) {
	if a.refuses != raftlockv1.Reason_REASON_UNSPECIFIED {
		a.note("refuse")
		s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Answer{
			Answer: &raftlockv1.Answer{Seq: q.Seq, Reason: a.refuses, Detail: a.refusalText}}})
		return
	}
	c := &claim{s: s, seq: q.Seq, priority: q.Priority, metadata: q.Metadata, mode: q.GetTerms().GetMode()}
	granted := a.take(c, q.Lock, q.Try)
	answer := &raftlockv1.Answer{Seq: q.Seq, Reason: raftlockv1.Reason_REASON_OK, Standing: a.standing(c, q.Lock)}
	if !granted && q.Try {
		answer.Reason = raftlockv1.Reason_REASON_HELD
		answer.Standing.State, answer.Standing.Reason = raftlockv1.Standing_STATE_GONE, answer.Reason
	}
	s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Answer{Answer: answer}})
}

func (a *Agent) take(c *claim, name string, try bool) bool {
	l := a.lock(name)
	switch {
	case l.holder == nil:
		a.grant(l, c)
		return true
	case !try:
		l.queue = append(l.queue, c)
		slices.SortStableFunc(l.queue, func(x, y *claim) int { return int(y.priority - x.priority) })
		a.note("wait %s", name)
	}
	return false
}

func (a *Agent) grant(l *lock, c *claim) {
	a.token++
	c.token = a.token
	l.holder, l.revoked = c, false
	a.note("grant %s %d", l.name, c.token)
}

// free releases the lock and grants it to the next waiter.
func (a *Agent) free(l *lock) {
	a.note("release %s %d", l.name, l.holder.token)
	l.holder = nil
	if len(l.queue) > 0 {
		next := l.queue[0]
		l.queue = l.queue[1:]
		a.grant(l, next)
		a.update(next, l.name)
	}
}

func (a *Agent) standing(c *claim, name string) *raftlockv1.Standing {
	st := &raftlockv1.Standing{Seq: c.seq, Lock: name, State: raftlockv1.Standing_STATE_WAITING, Mode: c.mode}
	if l := a.lock(name); l.holder == c {
		st.State, st.Token, st.Revoked = raftlockv1.Standing_STATE_HELD, c.token, l.revoked
		if c.s != nil {
			st.DeadlineNanos = uint64(c.s.deadline)
		}
		if c.asked != nil {
			st.Asked, st.By, st.Why = true, "uid:7@web-1", c.asked.Why
		}
	}
	return st
}

func (a *Agent) update(c *claim, name string) {
	if c.s != nil {
		a.tell(c.s, a.standing(c, name))
	}
}

func (a *Agent) tell(s *session, st *raftlockv1.Standing) {
	s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Update{Update: &raftlockv1.Update{Standing: st}}})
}

func (a *Agent) cancel(s *session, seq uint64) {
	a.leave(s, func(c *claim) bool { return c.seq == seq })
	a.note("cancel")
	a.tell(s, &raftlockv1.Standing{Seq: seq, State: raftlockv1.Standing_STATE_GONE, Reason: raftlockv1.Reason_REASON_CANCELLED})
}

func (a *Agent) release(s *session, r *raftlockv1.Release) {
	a.leave(s, func(c *claim) bool { return c.seq == r.Hold })
	if r.Seq != 0 {
		s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Answer{
			Answer: &raftlockv1.Answer{Seq: r.Seq, Reason: raftlockv1.Reason_REASON_OK}}})
	}
	a.tell(s, &raftlockv1.Standing{Seq: r.Hold, State: raftlockv1.Standing_STATE_GONE, Reason: raftlockv1.Reason_REASON_RELEASED})
}

func (a *Agent) end(s *session, reason raftlockv1.Reason) {
	if s == nil || s.over {
		return
	}
	s.over = true
	a.leave(s, func(*claim) bool { return true })
	a.note("end")
	s.out(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Ended{Ended: &raftlockv1.Ended{Reason: reason}}})
}

func (a *Agent) leave(s *session, which func(*claim) bool) {
	for _, l := range a.locks {
		l.queue = slices.DeleteFunc(l.queue, func(c *claim) bool { return c.s == s && which(c) })
		if l.holder != nil && l.holder.s == s && which(l.holder) {
			a.free(l)
		}
	}
}

func (a *Agent) info(l *lock) *raftlockv1.LockInfo {
	if set := a.described[l.name]; set != nil {
		return set
	}
	i := &raftlockv1.LockInfo{Name: l.name, Waiters: uint64(len(l.queue)), Revoked: l.revoked}
	if c := l.holder; c != nil {
		i.Held, i.Holder = true, &raftlockv1.Holder{Owner: cmp.Or(c.owner, "stranger"), Agent: "fake", Token: c.token}
		i.TtlNanos, i.Metadata = uint64(c.ttl), c.metadata
		if c.s != nil {
			i.Holder.Owner, i.Holder.Session, i.TtlNanos = "uid:1000", c.s.id, uint64(c.s.ttl)
		}
	}
	return i
}

// Get reads a lock.
func (a *Agent) Get(_ context.Context, r *raftlockv1.GetRequest) (*raftlockv1.GetResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	info := a.info(a.lock(r.Lock))
	if r.People && info.Held && a.described[r.Lock] == nil {
		info.HeldBy = []*raftlockv1.Holder{info.Holder}
	}
	return &raftlockv1.GetResponse{Lock: info, Stale: r.Stale}, nil
}

// List selects locks by prefix, owner and waiters. A page has only two locks, so that the
// tests use several pages.
func (a *Agent) List(_ context.Context, r *raftlockv1.ListRequest) (*raftlockv1.ListResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.ExpiringNanos > 0 {
		a.note("list expiring in %v", time.Duration(r.ExpiringNanos))
	}
	if r.Held || r.People || len(r.Metadata) > 0 {
		a.note("list held %v, people %v, metadata %v", r.Held, r.People, r.Metadata)
	}
	var names []string
	for name, l := range a.locks {
		i := a.info(l)
		if len(name) >= len(r.Prefix) && name[:len(r.Prefix)] == r.Prefix && name > r.After && i.Held &&
			(r.Owner == "" || r.Owner == i.Holder.Owner) && (!r.Contested || i.Waiters > 0) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	resp := &raftlockv1.ListResponse{Stale: r.Stale}
	for _, name := range names[:min(2, len(names))] {
		resp.Locks = append(resp.Locks, a.info(a.locks[name]))
	}
	if len(names) > 2 {
		resp.Next = names[1]
	}
	return resp, nil
}

// Status returns what SetStatus has set, or the error that Refuse has set.
func (a *Agent) Status(ctx context.Context, _ *raftlockv1.StatusRequest) (*raftlockv1.StatusResponse, error) {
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

// May allows user 0 everything.
func (a *Agent) May(_ context.Context, r *raftlockv1.MayRequest) (*raftlockv1.MayResponse, error) {
	text := fmt.Sprintf("http %v, user %d, groups %v, unit %q, pod %q: %s %s", r.GetHttp(), r.GetUid(), r.GetGroups(), r.GetUnit(), r.GetPod(), r.GetVerb(), r.GetLock())
	return &raftlockv1.MayResponse{Allowed: r.GetUid() == 0, Text: text}, nil
}

// ForceRelease revokes the hold, or with Now releases the lock at once.
func (a *Agent) ForceRelease(_ context.Context, r *raftlockv1.ForceReleaseRequest) (*raftlockv1.ForceReleaseResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.lock(r.Lock)
	if n := a.described[r.Lock].GetHolders(); r.One && n > 1 && len(r.Holder) == 0 {
		return &raftlockv1.ForceReleaseResponse{Holders: n}, nil
	}
	if a.described[r.Lock].GetKeptNanos() > 0 {
		return &raftlockv1.ForceReleaseResponse{Held: true, Token: 7, Unused: true}, nil
	}
	if l.holder == nil || r.Token != 0 && r.Token != l.holder.token {
		return &raftlockv1.ForceReleaseResponse{}, nil
	}
	if r.Why != "" || len(r.Holder) > 0 {
		a.note("force %s %x %s", r.Lock, r.Holder, r.Why)
	}
	c := l.holder
	if r.Now {
		a.free(l)
		return &raftlockv1.ForceReleaseResponse{Held: true, Token: c.token}, nil
	}
	l.revoked = true
	a.note("revoke %s", l.name)
	a.update(c, l.name)
	return &raftlockv1.ForceReleaseResponse{Held: true, Token: c.token}, nil
}

// SetBackup sets what SaveSnapshot does. send sends a part.
func (a *Agent) SetBackup(f func(ctx context.Context, send func([]byte) error) error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.backup = f
}

// SaveSnapshot does what SetBackup has set. After a Refuse it does so only for a stale
// backup.
func (a *Agent) SaveSnapshot(q *raftlockv1.SaveSnapshotRequest, st grpc.ServerStreamingServer[raftlockv1.SaveSnapshotResponse]) error {
	a.mu.Lock()
	backup, refusal := a.backup, a.refusal()
	a.mu.Unlock()
	if refusal != nil && !q.Stale {
		return refusal
	}
	return backup(st.Context(), func(part []byte) error { return st.Send(&raftlockv1.SaveSnapshotResponse{Part: part}) })
}

// Drains sets the answers to the next calls of Drain. The last one is repeated.
func (a *Agent) Drains(answers ...*raftlockv1.DrainResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drains = answers
}

// AcceptSessions says whether the agent accepts new sessions. One that is being drained does
// not.
func (a *Agent) AcceptSessions(yes bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drained = !yes
	a.stat.Draining = !yes
}

// Drain returns the next answer that Drains has set, and notes what was asked.
func (a *Agent) Drain(_ context.Context, r *raftlockv1.DrainRequest) (*raftlockv1.DrainResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.note("drain cancel=%t revoke=%t", r.Cancel, r.Revoke)
	if r.Poll {
		a.note("drain poll")
	}
	answer := a.drains[0]
	if len(a.drains) > 1 {
		a.drains = a.drains[1:]
	}
	return answer, nil
}

// SetVoters rejects even numbers, and otherwise asks for two more agents.
func (a *Agent) SetVoters(_ context.Context, r *raftlockv1.SetVotersRequest) (*raftlockv1.SetVotersResponse, error) {
	if r.Voters%2 == 0 {
		return nil, refused(codes.InvalidArgument, raftlockv1.Reason_REASON_INVALID, "voters: must be 1, 3, 5 or 7")
	}
	return &raftlockv1.SetVotersResponse{Outlook: []string{"start two more agents"}}, nil
}

// RemoveServer removes "gone" at once, and "last" later.
func (a *Agent) RemoveServer(_ context.Context, r *raftlockv1.RemoveServerRequest) (*raftlockv1.RemoveServerResponse, error) {
	switch r.Name {
	case "gone":
		return &raftlockv1.RemoveServerResponse{ServerId: "id", Removed: true}, nil
	case "last":
		return &raftlockv1.RemoveServerResponse{ServerId: "id", Outlook: []string{"n4 takes its place when it has caught up"}}, nil
	}
	return nil, refused(codes.FailedPrecondition, raftlockv1.Reason_REASON_UNSPECIFIED, r.Name+" answers; run raftlock admin drain on that host")
}

// FinishUpgrade reports cluster version 2.
func (a *Agent) FinishUpgrade(context.Context, *raftlockv1.FinishUpgradeRequest) (*raftlockv1.FinishUpgradeResponse, error) {
	return &raftlockv1.FinishUpgradeResponse{Version: 2, VersionPossible: 2}, nil
}

// ForgetFounder knows only one cluster, "c0ffee".
func (a *Agent) ForgetFounder(_ context.Context, r *raftlockv1.ForgetFounderRequest) (*raftlockv1.ForgetFounderResponse, error) {
	if r.ClusterId != "c0ffee" {
		return nil, status.Error(codes.NotFound, "no such list")
	}
	return &raftlockv1.ForgetFounderResponse{}, nil
}
