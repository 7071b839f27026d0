package raftlock

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

func errorOf[T any](_ T, err error) error { return err }

func wantInvalid(t *testing.T, cases map[string]error) {
	t.Helper()
	for want, err := range cases {
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestBadArgumentsOfASession(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		ctx := t.Context()
		lock := func(opts ...LockOption) error { return errorOf(s.Lock(ctx, "a", opts...)) }
		wantInvalid(t, map[string]error{
			"WithHoldAtMost: the duration must be positive, got -1s":             lock(WithHoldAtMost(-time.Second)),
			"WithHoldAtMost: the duration must be positive, got 0s":              errorOf(s.LockAll(ctx, []string{"a", "b"}, WithHoldAtMost(0))),
			"WithHoldAtLeast: the duration must be 0 to 366 days, got -1s":       lock(WithHoldAtLeast(-time.Second)),
			"WithHoldAtLeast: the duration must be 0 to 366 days, got 8785h0m0s": lock(WithHoldAtLeast(HoldAtLeastMax + time.Hour)),
			"WithPermits: the number must be 1 to 4096, got 0":                   lock(WithPermits(0)),
			"WithPermits: the number must be 1 to 4096, got 5000":                lock(WithPermits(5000)),
			"permits (3) cannot be combined with a shared lock":                  errorOf(s.RLock(ctx, "a", WithPermits(3))),
			"a minimum time (1s) cannot be combined with a shared lock":          errorOf(s.RLock(ctx, "a", WithHoldAtLeast(time.Second))),
			"option 2 is nil": lock(WithPriority(1), nil),
			"the metadata must have at most 4096 bytes, got 5001":                                            lock(WithMetadata(map[string]string{"k": strings.Repeat("v", 5000)})),
			`the metadata must be valid UTF-8, got "k": "\xff"`:                                              lock(WithMetadata(map[string]string{"k": "\xff"})),
			`lock "": invalid request: the lock name must be given`:                                          errorOf(s.TryLock(ctx, "")),
			`lock "b\n": invalid request: the lock name must not contain control characters, but has U+000A`: errorOf(s.LockAll(ctx, []string{"a", "b\n"})),
			"SetTTL: the TTL must be 200ms to 24h, got 10ns":                                                 s.SetTTL(ctx, 10),
			"SetTTL: the TTL must be 200ms to 24h, got 25h0m0s":                                              s.SetTTL(ctx, 25*time.Hour),
		})
		synctest.Wait()
		if sent := f.Sent(); len(sent) != 1 {
			t.Errorf("sent %v", sent)
		}
	})
}

// No agent listens, so a call that tried to send anything would fail in another way.
func TestBadArgumentsOfAClient(t *testing.T) {
	c := newClient(t, WithSocket(fakeagent.Socket(t)), WithLogger(nil), WithRand(nil))
	ctx := soon(t)
	acquire := func(r PlainAcquire) error {
		r.Lock, r.Owner = "a", "me"
		return errorOf(c.Acquire(ctx, r))
	}
	wantInvalid(t, map[string]error{
		"WithTTL: the TTL must be 200ms to 24h, got 10ns":    errorOf(NewClient(WithTTL(10))),
		"WithTTL: the TTL must be 200ms to 24h, got 25h0m0s": errorOf(c.Session(ctx, WithTTL(25*time.Hour))),
		`the socket path must have 1 to 107 bytes, got ""`:   errorOf(NewClient(WithSocket(""))),
		"option 1 is nil":                              errorOf(NewClient(nil)),
		"got 199.999999ms":                             errorOf(NewClient(WithTTL(TTLMin - 1))),
		"(108 bytes)":                                  errorOf(NewClient(WithSocket(strings.Repeat("x", socketPathMax+1)))),
		`acquire "": invalid request`:                  errorOf(c.Acquire(ctx, PlainAcquire{Owner: "me"})),
		`renew "a": invalid request`:                   errorOf(c.Renew(ctx, PlainRenew{Lock: "a"})),
		"Owner must be valid UTF-8":                    errorOf(c.Acquire(ctx, PlainAcquire{Lock: "a", Owner: "\xff"})),
		"at most 4096 bytes, got 4097":                 acquire(PlainAcquire{Metadata: map[string]string{"k": strings.Repeat("x", metadataBytesMax)}}),
		"permits (2) cannot be combined":               acquire(PlainAcquire{Shared: true, Permits: 2}),
		"a minimum time (1s) cannot be combined":       acquire(PlainAcquire{Shared: true, HoldAtLeast: time.Second}),
		"Permits must be 1 to 4096, got 4097":          acquire(PlainAcquire{Permits: permitsMax + 1}),
		`get "a": invalid request: option 1 is nil`:    errorOf(c.Get(ctx, "a", nil)),
		"TTL must be 200ms to 24h, got -1s":            acquire(PlainAcquire{TTL: -time.Second}),
		"Wait must not be negative, got -1s":           acquire(PlainAcquire{Wait: -time.Second}),
		"Permits must be 1 to 4096, got -1":            acquire(PlainAcquire{Permits: -1}),
		"HoldAtLeast must be 0 to 366 days, got -1s":   acquire(PlainAcquire{HoldAtLeast: -time.Second}),
		`RequestID must be valid UTF-8, got "\xff"`:    acquire(PlainAcquire{RequestID: "\xff"}),
		"Token is missing":                             errorOf(c.Release(ctx, PlainRelease{Lock: "a"})),
		"Filter.Limit must be 0 to 2147483647, got -1": errorOf(c.List(ctx, Filter{Limit: -1})),
		`Filter.Owner must be valid UTF-8, got "\xff"`: errorOf(c.List(ctx, Filter{Owner: "\xff"})),
		`after: "x" is not a position`:                 errorOf(watched(t, c, WatchFilter{After: "x"}, 1)),
		`why must be valid UTF-8, got "\xff"`:          errorOf(c.ForceRelease(ctx, "a", "\xff")),
		"within must be positive, got 0s":              errorOf(c.AskReleaseWithin(ctx, "a", "", 0)),
	})
}

func TestAHugeNameIsNotRepeated(t *testing.T) {
	c := newClient(t, WithSocket(fakeagent.Socket(t)))
	ctx, huge := soon(t), "shop/"+strings.Repeat("n", 100_000)
	for i, err := range []error{
		errorOf(c.Lock(ctx, huge)), errorOf(c.LockAll(ctx, []string{"a", huge})), errorOf(c.Get(ctx, huge)),
		errorOf(c.Acquire(ctx, PlainAcquire{Lock: huge, Owner: "me"})), errorOf(c.Renew(ctx, PlainRenew{Lock: huge, Token: 1})),
		errorOf(c.Release(ctx, PlainRelease{Lock: huge, Token: 1})), errorOf(c.ForceRelease(ctx, huge, "")),
		errorOf(c.AskReleaseWithin(ctx, huge, "", time.Second)), errorOf(c.List(ctx, Filter{Owner: huge + "\xff"})),
		errorOf(watched(t, c, WatchFilter{After: huge}, 1)), errorOf(NewClient(WithSocket(huge))),
	} {
		if !errors.Is(err, ErrInvalid) || len(err.Error()) > 200 || !strings.Contains(err.Error(), `"shop/nnn`) {
			t.Errorf("call %d: %.300v", i, err)
		}
	}
	longest := huge[:512]
	if err := errorOf(c.Renew(ctx, PlainRenew{Lock: longest})); !strings.Contains(err.Error(), `"`+longest+`":`) {
		t.Errorf("a valid name is cut: %v", err)
	}
}

func TestLossSaysWhy(t *testing.T) {
	revoke := func(f *fake, l *Lock) {
		f.With(func() {
			st := f.Requests[l.seq].Standing
			st.Revoked, st.By, st.Why = true, "uid:0@ops", "stuck"
			f.Requests[l.seq].Update()
		})
	}
	for name, c := range map[string]struct {
		lose func(*fake, *Lock)
		want string
	}{
		"revoked, and its deadline passes": {revoke, `revoked by "uid:0@ops": "stuck"`},
		"revoked, and the agent ends it": {func(f *fake, l *Lock) {
			revoke(f, l)
			f.With(func() {
				f.Lose(l.seq, raftlockv1.Reason_REASON_REVOKED)
			})
		}, `revoked by "uid:0@ops": "stuck"`},
		"paused": {func(f *fake, _ *Lock) { f.host.jump(time.Minute) }, "its deadline passed while this process was paused for at least "},
		"no agent": {func(f *fake, _ *Lock) {
			f.With(func() { f.Away = true })
			f.BreakStream()
		}, "its deadline passed without a connection to the agent"},
		"no quorum": {func(f *fake, _ *Lock) {
			f.With(func() { f.Silent = true })
			f.Tell(&raftlockv1.Reach{Reason: raftlockv1.Reason_REASON_NO_QUORUM})
		}, "its deadline passed while the agent could reach no quorum"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := mustLock(t, s, "a")
				synctest.Wait()
				c.lose(f, l)
				<-l.Lost()
				for _, err := range []error{errorOf(l.Token()), context.Cause(l.Context())} {
					if !errors.Is(err, ErrLost) || !strings.HasPrefix(err.Error(), `lock "a": lock lost: `+c.want) ||
						errors.Is(err, ErrRevoked) != strings.HasPrefix(name, "revoked") {
						t.Errorf("got %v, want %q", err, c.want)
					}
				}
				f.With(func() { f.Away = false })
				time.Sleep(time.Second)
			})
		})
	}
}

// expiring is a context whose deadline passes when the test says so.
type expiring struct{ context.Context }

func (c expiring) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func (expiring) Value(any) any { return nil }

func TestHealthyWatchEndsWithTheErrorOfItsContext(t *testing.T) {
	for _, want := range []error{context.Canceled, context.DeadlineExceeded} {
		c := attended(t, &reporter{scripts: []script{{send: []*raftlockv1.WatchResponse{current(1)}, wait: true}}})
		ctx, end := context.WithCancel(t.Context())
		if want == context.DeadlineExceeded {
			ctx = expiring{ctx}
		}
		var last error
		for _, last = range c.Watch(ctx, WatchFilter{}) {
			end()
		}
		end()
		if !errors.Is(last, want) || !errors.Is(last, ErrCancelled) || last.Error() != want.Error() {
			t.Errorf("got %v, want %v", last, want)
		}
	}
}
