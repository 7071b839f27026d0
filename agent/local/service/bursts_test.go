package service

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/uds/limit"
)

// busyHost is an agent whose leader answers one request after another. All locks but "held" are free.
type busyHost struct {
	standIn
	t      *testing.T
	api    *API
	client *plain.Client
	reach  api.Reason
	cost   time.Duration // of one request
	delay  time.Duration // of each answer, however idle the leader is
	idleAt time.Time     // when the leader will have answered all; the client's mutex guards it
	calls  sync.WaitGroup
}

type (
	connectionKey struct{}
	userKey       struct{}
)

func withBusyHost(t *testing.T, concurrent int, test func(*testing.T, *busyHost)) {
	synctest.Test(t, func(t *testing.T) {
		h := &busyHost{standIn: standIn{cluster: "c"}, t: t, reach: api.Reason_REASON_OK, cost: 2 * time.Millisecond}
		began, log := time.Now(), slog.New(slog.DiscardHandler)
		clock := func() time.Duration { return time.Since(began) }
		h.client = plain.New(plain.Config{Clock: clock, Log: log, Reach: h.Reach})
		defer h.client.Close()
		h.client.LinkUp(&uplink.Link{Sender: h})
		h.api = New(h, Config{
			Clock: clock, Wall: time.Now, Rand: rand.Reader, Log: log,
			Identity: func(ctx context.Context) (string, bool) {
				user, _ := ctx.Value(userKey{}).(int)
				return fmt.Sprint("uid:", 7+user), true
			},
			Connection: func(ctx context.Context) any { return ctx.Value(connectionKey{}) },
			Limiter:    limit.New(limit.Config{Rate: limit.Off, Burst: limit.Off, Concurrent: concurrent}), Concurrent: concurrent,
		})
		test(t, h)
		h.calls.Wait()
		all := h.api.gatesOf("uid:7")
		for _, g := range []*gate{all.requests, all.renewals, all.releases, all.recounts} {
			if g.all != 0 || g.short != 0 || g.next != nil || len(g.queues) != 0 || g.turns.Len() != 0 {
				t.Errorf("a gate is not empty after the last request: %+v", g)
			}
		}
	})
}

func (h *busyHost) Plain() *plain.Client { return h.client }
func (h *busyHost) Reach() api.Reason    { return h.reach }

func (h *busyHost) Send(f *link.Up) {
	answer := &link.Down{Frame: &linkpb.Down_Query{Query: &linkpb.QueryAnswer{Id: f.GetQuery().GetId(), Ok: true}}}
	if p := f.GetPropose(); p != nil {
		answer.Frame = &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: &command.Result{
			Code: command.Code_CODE_OK, TtlNanos: uint64(time.Hour), Standings: []*command.Standing{{Token: 1}},
		}}}
		if command.PlainAcquireOf(p.Command).GetLock() == "held" {
			answer.GetProposed().Result.Standings[0] = &command.Standing{State: command.Standing_STATE_WAITING, Position: 1}
		}
	}
	h.idleAt = time.Now().Add(max(time.Until(h.idleAt), 0) + h.cost)
	time.AfterFunc(time.Until(h.idleAt)+h.delay, func() { h.client.Receive([]*link.Down{answer}) })
}

type burstCall func(s *API, ctx context.Context, lock string) error

func errorOf[T any](_ T, err error) error { return err }

var burstCalls = map[string]burstCall{
	"acquire": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.Acquire(ctx, &api.AcquireRequest{Lock: lock, Owner: "o"}))
	},
	"wait": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.Acquire(ctx, &api.AcquireRequest{Lock: lock, Owner: "o", WaitNanos: proto.Uint64(uint64(time.Minute))}))
	},
	"renew": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.Renew(ctx, &api.RenewRequest{Lock: lock, Owner: "o", Token: 1}))
	},
	"release": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.Release(ctx, &api.ReleaseRequest{Lock: lock, Owner: "o", Token: 1}))
	},
	"check": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.CheckToken(ctx, &api.CheckTokenRequest{Lock: lock, Token: 1}))
	},
	"several": func(s *API, ctx context.Context, lock string) error {
		return errorOf(s.GetSeveral(ctx, &api.GetSeveralRequest{Locks: []string{lock, "a", "b", "c", "d"}}))
	},
}

// burst starts n calls at once. Each must succeed.
func (h *busyHost) burst(call string, n int) { h.burstIn(h.t.Context(), call, n) }

func (h *busyHost) burstIn(ctx context.Context, call string, n int) {
	var first sync.Once
	for i := range n {
		h.calls.Go(func() {
			if err := burstCalls[call](h.api, ctx, fmt.Sprint(call, i)); err != nil {
				first.Do(func() { h.t.Errorf("%s: %v", call, err) })
			}
		})
	}
	synctest.Wait()
}

// occupy takes n places, until leave is called.
func (h *busyHost) occupy(n int, d demand) (leave func()) {
	d.places = n
	leave, err := h.api.enter(h.t.Context(), d, reads)
	if err != nil {
		h.t.Fatal(err)
	}
	return leave
}

// Each burst is above a limit, and most last longer than the default timeout.
func TestBurstIsNotRefused(t *testing.T) {
	needs.Long(t)
	for call, n := range map[string]int{"acquire": 3000, "wait": 1500, "check": 1500, "several": 1000, "renew": 8300, "release": 8300} {
		t.Run(call, func(t *testing.T) {
			withBusyHost(t, limit.ConcurrentDefault, func(_ *testing.T, h *busyHost) {
				h.cost = 3500 * time.Microsecond
				h.burst(call, n)
			})
		})
	}
}

func TestBurstUnderOtherLimits(t *testing.T) {
	needs.Long(t)
	for _, concurrent := range []int{limit.Off, queuedLimitMin} {
		withBusyHost(t, concurrent, func(_ *testing.T, h *busyHost) { h.burst("acquire", 4200) })
	}
	withBusyHost(t, queuedLimitMin-1, func(t *testing.T, h *busyHost) {
		h.burst("acquire", queuedLimitMin-1)
		if err := burstCalls["acquire"](h.api, t.Context(), "x"); !isFor(err, api.Reason_REASON_RATE_LIMITED) {
			t.Errorf("over a low limit: %v", err)
		}
	})
}

func TestBurstsOfSeveralUsers(t *testing.T) {
	needs.Long(t)
	withBusyHost(t, limit.ConcurrentDefault, func(t *testing.T, h *busyHost) {
		h.cost = time.Millisecond
		h.burst("release", 100)
		for user := range 4 {
			h.burstIn(context.WithValue(t.Context(), userKey{}, user), "acquire", 1100)
		}
	})
}

func TestBurstFarFromTheLeader(t *testing.T) {
	needs.Long(t)
	for _, call := range []string{"renew", "check"} {
		withBusyHost(t, limit.Off, func(t *testing.T, h *busyHost) {
			h.cost, h.delay = 0, 600*time.Millisecond
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			h.burstIn(ctx, call, 2000)
			h.calls.Wait()
		})
	}
}

func TestWaitsOverTheLimitAreRefused(t *testing.T) {
	withBusyHost(t, queuedLimitMin, func(t *testing.T, h *busyHost) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var limited atomic.Int64
		for range queuedLimitMin + 10 {
			h.calls.Go(func() {
				if isFor(burstCalls["wait"](h.api, ctx, "held"), api.Reason_REASON_RATE_LIMITED) {
					limited.Add(1)
				}
			})
		}
		if time.Sleep(time.Second); limited.Load() != 10 {
			t.Errorf("%d waits were refused, want 10", limited.Load())
		}
	})
}

func TestBurstBesideWaits(t *testing.T) {
	withBusyHost(t, limit.ConcurrentDefault, func(t *testing.T, h *busyHost) {
		defer h.occupy(limit.ConcurrentDefault-1, lastingRequest(""))()
		h.burst("acquire", 100)
		defer h.occupy(1, lastingRequest(""))()
		if err := burstCalls["acquire"](h.api, t.Context(), "x"); !isFor(err, api.Reason_REASON_RATE_LIMITED) {
			t.Errorf("when waits have all places: %v", err)
		}
		h.burst("renew", 10)
		h.burst("release", 10)
		h.calls.Wait()
	})
}

func TestOthersOvertakeABurst(t *testing.T) {
	withBusyHost(t, limit.ConcurrentDefault, func(t *testing.T, h *busyHost) {
		acquire := func() error {
			_, err := h.api.Acquire(t.Context(), &api.AcquireRequest{Lock: "kept", RequestId: "r"})
			return err
		}
		if err := acquire(); err != nil {
			t.Fatal(err)
		}
		h.burst("acquire", 3000)
		if began := time.Now(); acquire() != nil || time.Since(began) > time.Second {
			t.Errorf("the holder's repeat failed or was late, after %v", time.Since(began))
		}
		for call, connection := range map[string]any{"renew": nil, "release": nil, "check": "another"} {
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), connectionKey{}, connection), time.Second)
			if err := burstCalls[call](h.api, ctx, "x"); err != nil {
				t.Errorf("%s: %v", call, err)
			}
			cancel()
		}
		if began := time.Now(); len(h.api.readForQuota(t.Context(), []string{"x"})) != 1 || time.Since(began) > time.Second {
			t.Errorf("a read for a quota failed or was late, after %v", time.Since(began))
		}
	})
}

func TestTurnDoesNotCome(t *testing.T) {
	withBusyHost(t, limit.ConcurrentDefault, func(t *testing.T, h *busyHost) {
		defer h.occupy(limit.ConcurrentDefault, shortRequest(""))()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		st := status.Convert(burstCalls["acquire"](h.api, ctx, "x"))
		if st.Code() != codes.DeadlineExceeded || len(st.Details()) != 0 || !strings.Contains(st.Message(), "busy with other requests; applied: no") {
			t.Errorf("with a deadline: %v", st)
		}
		h.reach = api.Reason_REASON_NO_QUORUM
		began := time.Now()
		if err := burstCalls["acquire"](h.api, t.Context(), "x"); !isFor(err, h.reach) || time.Since(began) != readTimeout {
			t.Errorf("without a deadline or a quorum: %v after %v", err, time.Since(began))
		}
	})
}

func TestWaitingReleaseOutlastsItsCaller(t *testing.T) {
	withBusyHost(t, limit.ConcurrentDefault, func(t *testing.T, h *busyHost) {
		g := h.api.gatesOf("uid:7").releases
		defer g.leave(g.arrive(nil, time.Time{}, demand{places: shortMax}), false)
		h.api.cfg.Departure = func(ctx context.Context) func() (uint64, bool) {
			return func() (uint64, bool) { return 1, ctx.Err() != nil }
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if err := burstCalls["release"](h.api, ctx, "x"); err != nil {
			t.Error(err)
		}
	})
}

// goodput offers a multiple of the leader's capacity, and returns the share of the capacity that was answered in time.
func (h *busyHost) goodput(call string, times int, withTimeout func(context.Context, time.Duration) (context.Context, context.CancelFunc)) float64 {
	const timeout, length = 3 * time.Second, 8 * time.Second
	h.cost = 10 * time.Millisecond // a request that gets the last place takes 2.56 s
	var good atomic.Int64
	for i := range int(length/h.cost) * times {
		h.calls.Go(func() {
			ctx, cancel := withTimeout(h.t.Context(), timeout)
			defer cancel()
			if burstCalls[call](h.api, ctx, fmt.Sprint(i)) == nil {
				good.Add(1)
			}
		})
		time.Sleep(h.cost / time.Duration(times))
	}
	return float64(good.Load()) / float64(length/h.cost)
}

func TestGoodputOfCallersWithDeadlines(t *testing.T) {
	needs.Long(t)
	for _, call := range []string{"acquire", "wait", "check"} {
		for _, times := range []int{2, 10} {
			withBusyHost(t, queuedLimitMin, func(t *testing.T, h *busyHost) {
				if got := h.goodput(call, times, context.WithTimeout); got < 0.99 {
					t.Errorf("%s at %d times the capacity: the goodput is %.3f", call, times, got)
				}
			})
		}
	}
}

// Workers whose timeouts are long enough are served in order, so none of them starves.
func TestWorkersWithLongTimeoutsAllSucceed(t *testing.T) {
	withBusyHost(t, queuedLimitMin, func(t *testing.T, h *busyHost) {
		var failed atomic.Int64
		for worker := range 3 * queuedLimitMin {
			h.calls.Go(func() {
				for range 4 {
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // twice what a round takes
					if burstCalls["check"](h.api, ctx, fmt.Sprint(worker)) != nil {
						failed.Add(1)
					}
					cancel()
				}
			})
		}
		if h.calls.Wait(); failed.Load() > 0 {
			t.Errorf("%d calls failed", failed.Load())
		}
	})
}

func TestGoodputOfCallersThatCancel(t *testing.T) {
	withBusyHost(t, queuedLimitMin, func(t *testing.T, h *busyHost) {
		got := h.goodput("acquire", 2, func(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(timeout, cancel)
			return ctx, cancel
		})
		if t.Logf("the goodput is %.3f", got); got < 0.85 {
			t.Error("want at least 0.85")
		}
	})
}
