package raftlock

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/plainowner"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

// clerk answers requests without a session. For each request it uses the next of its
// answers.
type clerk struct {
	raftlockv1.UnimplementedRaftLockServer
	answers  []error       // nil: granted
	muted    chan struct{} // closed by the request that gets no answer
	testEnd  <-chan struct{}
	acquires []*raftlockv1.AcquireRequest
	renews   []*raftlockv1.RenewRequest
	releases []*raftlockv1.ReleaseRequest
	takes    []*raftlockv1.TakeRequest
}

var errMute = errors.New("no answer")

var plainHeld = &raftlockv1.PlainLock{Lock: "a", Owner: "me", Token: 7, TtlNanos: 30e9, DeadlineNanos: 69.4e9, ExpiresUnixNanos: 1e9}

func (c *clerk) answer() error {
	err := c.answers[0]
	c.answers = c.answers[1:]
	if err == errMute {
		close(c.muted)
		<-c.testEnd // the request's deadline may pass here first, and returning would be an answer
	}
	return err
}

func (c *clerk) Acquire(_ context.Context, r *raftlockv1.AcquireRequest) (*raftlockv1.AcquireResponse, error) {
	c.acquires = append(c.acquires, r)
	return &raftlockv1.AcquireResponse{Lock: plainHeld}, c.answer()
}

func (c *clerk) Renew(_ context.Context, r *raftlockv1.RenewRequest) (*raftlockv1.RenewResponse, error) {
	c.renews = append(c.renews, r)
	return &raftlockv1.RenewResponse{Lock: plainHeld}, c.answer()
}

func (c *clerk) Release(_ context.Context, r *raftlockv1.ReleaseRequest) (*raftlockv1.ReleaseResponse, error) {
	c.releases = append(c.releases, r)
	return &raftlockv1.ReleaseResponse{Lock: &raftlockv1.PlainLock{Lock: "a", Owner: "me", Token: 7, TtlNanos: 30e9}}, c.answer()
}

// Take answers plain requests for new kinds of locks.
func (c *clerk) Take(_ context.Context, r *raftlockv1.TakeRequest) (*raftlockv1.AcquireResponse, error) {
	c.takes = append(c.takes, r)
	l := proto.CloneOf(plainHeld)
	l.Mode, l.Permit = r.Terms.Mode, 1
	return &raftlockv1.AcquireResponse{Lock: l}, c.answer()
}

// attend starts a clerk and returns a client for it. The client's clock does not move.
func attend(t *testing.T, answers ...error) (*clerk, *Client) {
	t.Helper()
	c := &clerk{answers: answers, muted: make(chan struct{}), testEnd: t.Context().Done()}
	return c, attended(t, c)
}

func attended(t *testing.T, agent raftlockv1.RaftLockServer) *Client {
	t.Helper()
	path := fakeagent.Socket(t)
	fakeagent.Serve(t, path, agent)
	return clientOf(t, path, WithClock(func() time.Duration { return 40 * time.Second }))
}

func refusalOf(t testing.TB, code codes.Code, reason, applied string) error {
	t.Helper()
	st, err := status.New(code, "the agent's words; applied: "+applied+"; try again").WithDetails(&errdetails.ErrorInfo{
		Domain: errorDomain, Reason: reason, Metadata: map[string]string{"applied": applied, "problem": "the agent's words", "advice": "try again"}})
	if err != nil {
		t.Fatal(err)
	}
	return st.Err()
}

var errBroke = status.Error(codes.Unavailable, "the connection broke")

func TestPlainRequests(t *testing.T) {
	server, c := attend(t, nil, nil, nil)
	got, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", TTL: time.Minute, Wait: time.Second, Priority: 3,
		Metadata: map[string]string{"job": "7"}, RequestID: "r1"})
	if err != nil || got.Name != "a" || got.Owner != "me" || got.Token != 7 || got.TTL != 30*time.Second ||
		got.Deadline != 69400*time.Millisecond || !got.Expires.Equal(time.Unix(1, 0)) || !got.Valid() {
		t.Errorf("%+v, %v", got, err)
	}
	text, err := json.Marshal(got)
	want := `{"name":"a","owner":"me","token":7,"deadline_nanos":69400000000,"expires_at":"1970-01-01T00:00:01Z","ttl":"30s"}`
	if err != nil || string(text) != want {
		t.Errorf("%s, %v; want %s", text, err, want)
	}
	if text, err := json.Marshal(PlainLock{Name: "a"}); err != nil || strings.Contains(string(text), "expires_at") {
		t.Errorf("released, in JSON: %s, %v", text, err)
	}
	if r := server.acquires[0]; r.Lock != "a" || r.Owner != "me" || r.GetTtlNanos() != 60e9 || r.GetWaitNanos() != 1e9 ||
		r.Priority != 3 || r.Metadata["job"] != "7" || r.RequestId != "r1" {
		t.Errorf("%v", r)
	}
	if _, err := c.Renew(soon(t), PlainRenew{Lock: "a", Owner: "me", TTL: time.Second, Token: 7}); err != nil {
		t.Error(err)
	}
	if r := server.renews[0]; r.Lock != "a" || r.Owner != "me" || r.GetTtlNanos() != 1e9 || r.Token != 7 {
		t.Errorf("%v", r)
	}
	got, err = c.Release(soon(t), PlainRelease{Lock: "a", Owner: "me", Token: 7})
	if r := server.releases[0]; err != nil || got.Valid() || r.Lock != "a" || r.Owner != "me" || r.Token != 7 {
		t.Errorf("%v, %+v, %v", err, got, r)
	}
}

// A process in a time namespace reads another clock than its agent. It can rely on a lock
// for its TTL, and no longer.
func TestPlainLockOfAnotherClock(t *testing.T) {
	for _, now := range []time.Duration{10 * time.Second, 39 * time.Second, 41 * time.Second, time.Hour} { // the agent reads 40 s
		_, c := attend(t, nil, nil)
		c.cfg.clock = func() time.Duration { return now }
		want := now + holderShare(30*time.Second)
		if got, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me"}); err != nil || got.Deadline != want {
			t.Errorf("acquired at %v: %v, %v", now, got.Deadline, err)
		}
		if got, err := c.Renew(soon(t), PlainRenew{Lock: "a", Token: 7}); err != nil || got.Deadline != want {
			t.Errorf("renewed at %v: %v, %v", now, got.Deadline, err)
		}
	}
}

// Fields that are not set must not be sent, because the agent has the defaults.
func TestPlainRequestsLeaveOut(t *testing.T) {
	server, c := attend(t, nil, nil)
	if _, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me"}); err != nil {
		t.Fatal(err)
	}
	if r := server.acquires[0]; r.TtlNanos != nil || r.WaitNanos != nil {
		t.Errorf("%v", r)
	}
	if _, err := c.Renew(soon(t), PlainRenew{Lock: "a", Token: 7}); err != nil {
		t.Fatal(err)
	}
	if r := server.renews[0]; r.TtlNanos != nil {
		t.Errorf("%v", r)
	}
}

// After a broken connection, a try or a wait is repeated as the same acquire. The next call is another.
func TestPlainAcquireKeepsItsRequestID(t *testing.T) {
	for _, r := range []PlainAcquire{{Lock: "a"}, {Lock: "a", Owner: "me"}, {Lock: "a", Wait: time.Minute}} {
		server, c := attend(t, errBroke, errBroke, nil, nil)
		if err := errors.Join(errorOf(c.Acquire(soon(t), r)), errorOf(c.Acquire(soon(t), r))); err != nil {
			t.Fatal(err)
		}
		for i, sent := range server.acquires {
			if len(sent.RequestId) != 32 || (sent.RequestId == server.acquires[0].RequestId) != (i < 3) ||
				sent.Owner != cmp.Or(r.Owner, plainowner.Of(sent.RequestId)) || sent.GetWaitNanos() > uint64(r.Wait) {
				t.Errorf("%+v, request %d: %v", r, i, sent)
			}
		}
	}
}

func TestPlainErrors(t *testing.T) {
	notHeld := refusalOf(t, codes.FailedPrecondition, "NOT_HELD", "no")
	noLeader := refusalOf(t, codes.Unavailable, "NO_LEADER", "no")
	for _, c := range []struct {
		name    string
		answers []error
		want    error
		applied Applied
	}{
		{"told", []error{notHeld}, ErrNotHeld, AppliedNo},
		{"told after a break: it may have worked", []error{errBroke, notHeld}, ErrNotHeld, AppliedUnknown},
		{"told after a break that the repetition was not applied", []error{errBroke, noLeader}, ErrNoLeader, AppliedUnknown},
		{"told that nobody knows", []error{refusalOf(t, codes.Unavailable, "NO_LEADER", "unknown")}, ErrNoLeader, AppliedUnknown},
		{"not answered", []error{errMute}, ErrCancelled, AppliedUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, client := attend(t, c.answers...)
			ctx := soon(t)
			if slices.Contains(c.answers, errMute) {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, time.Second)
				defer cancel()
			}
			_, err := client.Release(ctx, PlainRelease{Lock: "a", Owner: "me", Token: 7})
			var failed *Error
			if !errors.Is(err, c.want) || !errors.As(err, &failed) || failed.Applied != c.applied {
				t.Errorf("%v", err)
			}
			if text := fmt.Sprint(err); strings.HasSuffix(text, "(applied: unknown)") != (c.applied == AppliedUnknown) || strings.Contains(text, "applied: no") && c.applied != AppliedNo {
				t.Errorf("the text of one whose effect is %q: %s", c.applied, text)
			}
		})
	}
	t.Run("the client is closed meanwhile", func(t *testing.T) {
		server, client := attend(t, errMute)
		go func() {
			<-server.muted
			_ = client.Close()
		}()
		_, err := client.Release(soon(t), PlainRelease{Lock: "a", Owner: "me", Token: 7})
		var failed *Error
		if !errors.Is(err, ErrClosed) || !errors.As(err, &failed) || failed.Applied != AppliedUnknown || !strings.Contains(err.Error(), "(applied: unknown)") {
			t.Errorf("%v", err)
		}
	})
	t.Run("nobody on the socket: not even sent", func(t *testing.T) {
		path := fakeagent.Socket(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := clientOf(t, path).Acquire(ctx, PlainAcquire{Lock: "a", Owner: "me"})
		var failed *Error
		if !errors.Is(err, ErrCancelled) || !errors.As(err, &failed) || failed.Applied != AppliedNo || !strings.Contains(err.Error(), path) {
			t.Errorf("%v", err)
		}
	})
}

// The connection broke after the request was sent. The agent is gone, and then ctx ends. The
// request may have been applied, although nobody can be reached now.
func TestPlainRequestOverABrokenConnection(t *testing.T) {
	c := clientOf(t, fakeagent.Socket(t))
	ctx, cancel := context.WithCancel(t.Context())
	err := c.change(ctx, "acquire", safeToRepeat, func(context.Context, raftlockv1.RaftLockClient) error {
		c.shared.mu.Lock()
		defer c.shared.mu.Unlock()
		c.shared.dialErr = fs.ErrNotExist
		cancel()
		return errBroke
	})
	if !errors.Is(err, context.Canceled) || appliedOf(err) != AppliedUnknown {
		t.Error(err)
	}
}

// Without its token, a late call could renew or release the hold of the owner's next run.
func TestChosenOwnerNeedsTheToken(t *testing.T) {
	server, c := attend(t, errBroke, nil, errBroke, nil)
	for _, owner := range []string{"me", ""} {
		for _, err := range []error{
			errorOf(c.Renew(soon(t), PlainRenew{Lock: "a", Owner: owner})), errorOf(c.Release(soon(t), PlainRelease{Lock: "a", Owner: owner})),
		} {
			if !errors.Is(err, ErrInvalid) || len(server.renews)+len(server.releases) > 0 {
				t.Fatalf("owner %q: %v", owner, err)
			}
		}
	}
	owner := plainowner.Of("r")
	if _, err := c.Renew(soon(t), PlainRenew{Lock: "a", Owner: owner}); err != nil || len(server.renews) != 2 {
		t.Errorf("renewed: %v, asked %d times", err, len(server.renews))
	}
	if _, err := c.Release(soon(t), PlainRelease{Lock: "a", Owner: owner}); err != nil || len(server.releases) != 2 {
		t.Errorf("released: %v, asked %d times", err, len(server.releases))
	}
}

func TestPlainKinds(t *testing.T) {
	server, c := attend(t, nil, nil, nil, status.Error(codes.Unimplemented, "unknown method Take"))
	shared, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", Shared: true})
	if err != nil || !shared.Shared || shared.Permit != nil {
		t.Errorf("shared: %+v, %v", shared, err)
	}
	permit, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", Permits: 3})
	if text, _ := json.Marshal(permit); err != nil || permit.Shared || !strings.Contains(string(text), `"permit":1`) {
		t.Errorf("a permit: %s, %v", text, err)
	}
	if _, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", HoldAtLeast: time.Minute}); err != nil {
		t.Errorf("a minimum time: %v", err)
	}
	for i, want := range []*raftlockv1.Terms{
		{Mode: raftlockv1.Mode_MODE_SHARED}, {Mode: raftlockv1.Mode_MODE_PERMIT, Permits: 3}, {LeastNanos: 60e9},
	} {
		if r := server.takes[i]; !proto.Equal(r.Terms, want) || r.Acquire.Lock != "a" || r.Acquire.Owner != "me" {
			t.Errorf("%v", r)
		}
	}
	if _, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", Shared: true}); !errors.Is(err, ErrUnsupported) || appliedOf(err) != AppliedNo {
		t.Errorf("an older agent: %v", err)
	}
}

// An agent refuses newer features until the cluster's upgrade is finished.
func TestUnsupportedKeepsTheAgentsExplanation(t *testing.T) {
	_, c := attend(t, refusalOf(t, codes.Unimplemented, "UNSUPPORTED", "no"))
	_, err := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me", HoldAtLeast: 48 * time.Hour})
	if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "the agent's words") {
		t.Errorf("got %v", err)
	}
}
