package election_test

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	ok  = raftlockv1.Reason_REASON_OK
	ttl = 10 * time.Second
)

// agent stands in for an agent and its cluster, with a single lock.
type agent struct {
	raftlockv1.UnimplementedRaftLockServer
	start   time.Time
	skipped atomic.Int64 // for how long the host was suspended

	mu      sync.Mutex // guards the rest, and sends on all session streams
	token   uint64
	queue   []*candidate // the first one holds the lock
	history []*raftlockv1.Change
	more    chan struct{} // closed when history grows
	cutOff  int           // how many questions about the lock the cluster cannot answer
}

type candidate struct {
	stream   raftlockv1.RaftLock_SessionServer
	seq      uint64
	token    uint64 // 0: it waits
	metadata map[string]string
}

func newAgent() *agent { return &agent{start: time.Now(), more: make(chan struct{})} }

// clock is the host's clock, which the sessions use too.
func (a *agent) clock() time.Duration {
	return time.Hour + time.Since(a.start) + time.Duration(a.skipped.Load())
}

// serve returns the socket of the agent, which is there until the test ends.
func (a *agent) serve(t testing.TB) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "a.sock")
	lis, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	raftlockv1.RegisterRaftLockServer(server, a)
	go func() { _ = server.Serve(lis) }()
	t.Cleanup(server.Stop)
	return socket
}

// connect returns a client and a session, as one process has them.
func (a *agent) connect(t testing.TB, socket string) (*raftlock.Client, *raftlock.Session) {
	t.Helper()
	client, err := raftlock.NewClient(raftlock.WithSocket(socket), raftlock.WithGrace(0), raftlock.WithClock(a.clock), raftlock.WithTTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	session, err := client.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = session.Close(context.Background())
		_ = client.Close()
	})
	return client, session
}

func (a *agent) Session(stream raftlockv1.RaftLock_SessionServer) error {
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		a.handle(stream, r)
	}
}

func (a *agent) handle(stream raftlockv1.RaftLock_SessionServer, r *raftlockv1.SessionRequest) {
	a.mu.Lock()
	defer a.mu.Unlock()
	deadline, now := uint64(a.clock()+ttl*9/10), uint64(a.clock())
	var out *raftlockv1.SessionResponse
	switch q := r.Request.(type) {
	case *raftlockv1.SessionRequest_Open:
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{
			Seq: q.Open.Seq, Reason: ok, DeadlineNanos: deadline, TtlNanos: uint64(ttl), ClockNanos: now, LongLists: true}}}
	case *raftlockv1.SessionRequest_Beat:
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Lease{Lease: &raftlockv1.Lease{DeadlineNanos: deadline, ClockNanos: now}}}
	case *raftlockv1.SessionRequest_Acquire:
		c := &candidate{stream: stream, seq: q.Acquire.Seq, metadata: q.Acquire.Metadata}
		a.queue = append(a.queue, c)
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Answer{Answer: &raftlockv1.Answer{
			Seq: c.seq, Reason: ok, Standing: a.standing(c)}}}
		defer a.passOn()
	case *raftlockv1.SessionRequest_Describe:
		a.queue[0].metadata = q.Describe.Metadata
		a.changed(raftlockv1.Change_WHAT_DESCRIBED)
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Converted{Converted: &raftlockv1.Converted{
			Hold: q.Describe.Hold, Reason: ok, Standing: a.standing(a.queue[0])}}}
	case *raftlockv1.SessionRequest_Release:
		a.remove(func(c *candidate) bool { return c.stream == stream && c.seq == q.Release.Hold })
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Answer{Answer: &raftlockv1.Answer{Seq: q.Release.Seq, Reason: ok}}}
	case *raftlockv1.SessionRequest_End:
		a.remove(func(c *candidate) bool { return c.stream == stream })
		out = &raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Ended{Ended: &raftlockv1.Ended{Reason: raftlockv1.Reason_REASON_SESSION_ENDED}}}
	}
	if out != nil {
		_ = stream.Send(out)
	}
}

func (a *agent) standing(c *candidate) *raftlockv1.Standing {
	st := &raftlockv1.Standing{Seq: c.seq, Lock: "scheduler", State: raftlockv1.Standing_STATE_WAITING, Token: c.token}
	if c.token != 0 {
		st.State, st.DeadlineNanos = raftlockv1.Standing_STATE_HELD, uint64(a.clock()+ttl*9/10)
	}
	return st
}

func (a *agent) remove(gone func(*candidate) bool) {
	a.queue = slices.DeleteFunc(a.queue, gone)
	a.passOn()
}

// passOn grants the lock to the first one in the queue, unless that has it already.
func (a *agent) passOn() {
	if len(a.queue) == 0 || a.queue[0].token != 0 {
		return
	}
	a.token++
	a.queue[0].token = a.token
	a.changed(raftlockv1.Change_WHAT_TAKEN)
	a.update(a.queue[0], a.standing(a.queue[0]))
}

func (a *agent) update(c *candidate, st *raftlockv1.Standing) {
	_ = c.stream.Send(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Update{Update: &raftlockv1.Update{Standing: st}}})
}

func (a *agent) changed(what raftlockv1.Change_What) {
	a.history = append(a.history, &raftlockv1.Change{What: what, Lock: "scheduler", Holder: &raftlockv1.Holder{Token: a.token}, Position: &raftlockv1.Position{Index: uint64(len(a.history)) + 1}})
	close(a.more)
	a.more = make(chan struct{})
}

// takeAway ends the hold of the leader, as an administrator can.
func (a *agent) takeAway() {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.queue[0]
	a.update(c, &raftlockv1.Standing{Seq: c.seq, Lock: "scheduler", State: raftlockv1.Standing_STATE_GONE, Reason: raftlockv1.Reason_REASON_REVOKED})
	a.remove(func(other *candidate) bool { return other == c })
}

func (a *agent) Get(context.Context, *raftlockv1.GetRequest) (*raftlockv1.GetResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cutOff > 0 {
		a.cutOff--
		st, _ := status.New(codes.Unavailable, "no quorum").WithDetails(&errdetails.ErrorInfo{Domain: "raftlock", Reason: "NO_QUORUM"})
		return nil, st.Err()
	}
	if len(a.queue) == 0 {
		return &raftlockv1.GetResponse{Lock: &raftlockv1.LockInfo{}}, nil
	}
	return &raftlockv1.GetResponse{Lock: &raftlockv1.LockInfo{Name: "scheduler", Held: true, Metadata: a.queue[0].metadata,
		Holder: &raftlockv1.Holder{Owner: "uid:1000", Agent: "n1", Token: a.queue[0].token}}}, nil
}

// Watch tells the whole history, and then what happens.
func (a *agent) Watch(_ *raftlockv1.WatchRequest, to grpc.ServerStreamingServer[raftlockv1.WatchResponse]) error {
	for told := 0; ; {
		a.mu.Lock()
		changes, more := a.history[told:], a.more
		a.mu.Unlock()
		told += len(changes)
		if err := to.Send(&raftlockv1.WatchResponse{Changes: changes}); err != nil {
			return err
		}
		select {
		case <-more:
		case <-to.Context().Done():
			return nil
		}
	}
}
