package daemon

// docs/grpc.md promises that a client may send Acquire before Attached, and acknowledge nothing.
// These tests check that wherever an agent can refuse a request.

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/uds"
)

func TestGeneratedStubsAreEnough(t *testing.T) {
	needs.Long(t)
	bin := t.TempDir()
	if err := devagent.Programs("../..", bin); err != nil {
		t.Fatal(err)
	}
	const anyone = "rules: [{who: anyone, may: [take, read]}]\n"
	for _, c := range []struct {
		name, policy, tenant string
		flags                []string
		drain                bool
		// refusal is what requests for further locks get, beside one holder and one waiter.
		refusal api.Reason
	}{
		{name: "policy", policy: "rules: [{who: anyone, may: [take], locks: report}, {who: anyone, may: [read]}]", refusal: api.Reason_REASON_DENIED},
		{name: "policy's quota", policy: anyone + "quotas: [{who: anyone, sessions: 2}]", refusal: api.Reason_REASON_LIMIT},
		{name: "drain", drain: true, refusal: api.Reason_REASON_OK}, // it spares the process of a holder
		{name: "rate limit", flags: []string{"--limit-rate", "1", "--limit-burst", "50"}, refusal: api.Reason_REASON_RATE_LIMITED},
		{name: "tenant", tenant: "locks: [shop/], quotas: {requests-per-second: 5}", refusal: api.Reason_REASON_RATE_LIMITED},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			config := devagent.Config{Bin: bin, Voters: 1, Dev: !c.drain, Policy: c.policy}
			if c.tenant != "" {
				config.Tenants = map[string]string{"shop": c.tenant}
			}
			cluster := devagent.StartCluster(t, config)
			agent := cluster.Hosts[0]
			switch {
			case c.tenant != "":
				agent = cluster.AddSidecar(t, "shop", "pod")
			case c.drain: // a cluster cannot spare its only voter
				agent = cluster.AddHost(t, "--role", "forwarder")
			case c.flags != nil:
				agent.Flags = append(agent.Flags, c.flags...)
				agent.Restart(t)
			}
			conn, err := grpc.NewClient("unix://"+agent.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			holder := requestWithStubs(t, conn, "report")
			first := holder.awaitState(api.Standing_STATE_HELD)
			waiter := requestWithStubs(t, conn, "report")
			waiter.awaitState(api.Standing_STATE_WAITING)
			if c.drain {
				devagent.Run(t, agent.Command("raftlock", "admin", "drain", "--admin-socket", agent.AdminSocket))
				agent.Await(t, "the drain", func(s raftlock.Status) bool { return s.Draining })
			}
			if got := firstRefusal(t, conn); got != c.refusal {
				t.Errorf("further locks: got %v, want %v", got, c.refusal)
			}

			holder.awaitRenewal()
			holder.end()
			if next := waiter.awaitState(api.Standing_STATE_HELD); next.Token <= first.Token {
				t.Errorf("token %d after %d", next.Token, first.Token)
			}
			waiter.end()
			agent.Await(t, "no session", func(s raftlock.Status) bool { return s.Agent != "" && s.Sessions == 0 })
			if c.drain && firstRefusal(t, conn) != api.Reason_REASON_QUEUE_FULL {
				t.Error("the drain does not refuse a process that holds nothing")
			}
		})
	}
}

// firstRefusal takes and releases locks until one is refused. It returns OK if none is.
func firstRefusal(t *testing.T, conn *grpc.ClientConn) api.Reason {
	for i := range 200 {
		s := requestWithStubs(t, conn, fmt.Sprint("other-", i))
		r := s.await(func(r *api.SessionResponse) bool {
			return r.GetAnswer() != nil || stubReason(r) != api.Reason_REASON_OK
		})
		s.end()
		if reason := stubReason(r); reason != api.Reason_REASON_OK {
			return reason
		}
	}
	return api.Reason_REASON_OK
}

// stubReason returns the reason of an Attached or Answer, and OK for other responses.
func stubReason(r *api.SessionResponse) api.Reason {
	return cmp.Or(r.GetAttached().GetReason(), r.GetAnswer().GetReason(), api.Reason_REASON_OK)
}

const stubTTL = 10 * time.Second

// A stubSession sends only Open, Acquire, Beat and End.
type stubSession struct {
	t       *testing.T
	stream  api.RaftLock_SessionClient
	clock   func() time.Duration
	sendEnd chan struct{}
}

func requestWithStubs(t *testing.T, conn *grpc.ClientConn, lock string) *stubSession {
	stream, err := api.NewRaftLockClient(conn).Session(within(t))
	if err != nil {
		t.Fatal(err)
	}
	clock, err := uds.Clock()
	if err != nil {
		t.Fatal(err)
	}
	s := &stubSession{t, stream, clock, make(chan struct{})}
	open := &api.Open{Seq: 1, Session: []byte(rand.Text()[:16]), Secret: make([]byte, 32), TtlNanos: uint64(stubTTL), ClockNanos: uint64(s.clock())}
	go func() { // Recv reports the errors of Send
		_ = stream.Send(&api.SessionRequest{Request: &api.SessionRequest_Open{Open: open}})
		_ = stream.Send(&api.SessionRequest{Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: 2, Lock: lock}}})
		for {
			select {
			case <-time.After(stubTTL / 9):
				_ = stream.Send(&api.SessionRequest{Request: &api.SessionRequest_Beat{Beat: &api.Beat{ClockNanos: uint64(s.clock())}}})
			case <-s.sendEnd:
				_ = stream.Send(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}})
				return
			case <-stream.Context().Done():
				return
			}
		}
	}()
	return s
}

// await returns the first response that is wanted. A refusal or a loss before it fails the test.
func (s *stubSession) await(wanted func(*api.SessionResponse) bool) *api.SessionResponse {
	s.t.Helper()
	for {
		r, err := s.stream.Recv()
		switch {
		case err != nil:
			s.t.Fatal(err)
		case wanted(r):
			return r
		case stubReason(r) != api.Reason_REASON_OK, r.GetUpdate() != nil, r.GetEnded() != nil:
			s.t.Fatalf("unexpected response: %v", r)
		}
	}
}

func (s *stubSession) awaitState(state api.Standing_State) (standing *api.Standing) {
	s.t.Helper()
	s.await(func(r *api.SessionResponse) bool {
		standing = cmp.Or(r.GetAnswer().GetStanding(), r.GetUpdate().GetStanding())
		return standing.GetState() == state
	})
	return standing
}

// awaitRenewal waits for a lease that is sent two heartbeats after this call.
func (s *stubSession) awaitRenewal() {
	s.t.Helper()
	since := uint64(s.clock() + 2*stubTTL/9)
	s.await(func(r *api.SessionResponse) bool { return r.GetLease().GetClockNanos() > since })
}

// end sends End, and expects the agent to end the stream.
func (s *stubSession) end() {
	s.t.Helper()
	close(s.sendEnd)
	var err error
	for err == nil {
		_, err = s.stream.Recv()
	}
	if status.Code(err) == codes.DeadlineExceeded {
		s.t.Fatal("the agent did not end the stream")
	}
}
