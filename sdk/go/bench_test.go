package raftlock

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// quickAgent is a stream to an agent that grants every lock at once. Nothing else ever holds
// one.
type quickAgent struct {
	start   time.Time
	answers chan *raftlockv1.SessionResponse
	closed  chan struct{}
}

func (a *quickAgent) now() time.Duration { return time.Hour + time.Since(a.start) }

// v returns a deadline that no benchmark reaches.
func (a *quickAgent) v() uint64 { return uint64(a.now() + time.Hour) }

func (a *quickAgent) Send(m *raftlockv1.SessionRequest) error {
	out := &raftlockv1.SessionResponse{}
	switch r := m.Request.(type) {
	case *raftlockv1.SessionRequest_Open:
		out.Response = &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{
			Seq: r.Open.Seq, Reason: raftlockv1.Reason_REASON_OK, DeadlineNanos: a.v(), TtlNanos: r.Open.TtlNanos, ClockNanos: uint64(a.now()),
		}}
	case *raftlockv1.SessionRequest_Acquire:
		out.Response = &raftlockv1.SessionResponse_Answer{Answer: &raftlockv1.Answer{
			Seq: r.Acquire.Seq, Reason: raftlockv1.Reason_REASON_OK, Standing: &raftlockv1.Standing{
				Seq: r.Acquire.Seq, State: raftlockv1.Standing_STATE_HELD, Lock: r.Acquire.Lock, Token: r.Acquire.Seq, DeadlineNanos: a.v(),
			},
		}}
	case *raftlockv1.SessionRequest_Release:
		out.Response = &raftlockv1.SessionResponse_Answer{Answer: &raftlockv1.Answer{Seq: r.Release.Seq, Reason: raftlockv1.Reason_REASON_OK}}
	case *raftlockv1.SessionRequest_End:
		out.Response = &raftlockv1.SessionResponse_Ended{Ended: &raftlockv1.Ended{Reason: raftlockv1.Reason_REASON_OK}}
	default:
		return nil
	}
	select {
	case a.answers <- out:
		return nil
	case <-a.closed:
		return errClosedHere
	}
}

func (a *quickAgent) Recv() (*raftlockv1.SessionResponse, error) {
	select {
	case r := <-a.answers:
		return r, nil
	case <-a.closed:
		return nil, errClosedHere
	}
}

func (a *quickAgent) Close() error {
	select {
	case <-a.closed:
	default:
		close(a.closed)
	}
	return nil
}

// quickSession opens a session that holds n locks.
func quickSession(t testing.TB, n int) (s *Session, a *quickAgent, locks []*Lock) {
	a = &quickAgent{start: time.Now(), answers: make(chan *raftlockv1.SessionResponse, 16), closed: make(chan struct{})}
	s, err := NewSession(t.Context(), WithClock(a.now), WithGrace(0), WithDialer(func(context.Context) (Stream, error) { return a, nil }))
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		locks = append(locks, quickLock(t, s, i))
	}
	return s, a, locks
}

func quickLock(t testing.TB, s *Session, i int) *Lock {
	l, err := s.Lock(t.Context(), fmt.Sprintf("service/shard/%09d", i))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// renewOnce handles one Lease of the agent.
func renewOnce(t testing.TB, s *Session, a *quickAgent) {
	lease := &raftlockv1.Lease{DeadlineNanos: a.v(), ClockNanos: uint64(a.now())}
	if err := s.receive(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Lease{Lease: lease}}); err != nil {
		t.Fatal(err)
	}
}

func lockOnce(t testing.TB, s *Session) {
	if err := quickLock(t, s, -1).Unlock(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkLocks measures what a session costs its process, with few and with many locks. With a
// TTL of 10 s, one renewal comes in 1.1 s.
func BenchmarkLocks(b *testing.B) {
	for _, n := range []int{1, 4096, 100_000} {
		before := memoryInUse()
		s, a, locks := quickSession(b, n)
		each := float64(memoryInUse()-before) / float64(n)
		b.Run(fmt.Sprintf("renew/%d", n), func(b *testing.B) {
			for b.Loop() {
				renewOnce(b, s, a)
			}
			b.ReportMetric(each, "bytes/lock")
		})
		b.Run(fmt.Sprintf("lock+unlock/%d", n), func(b *testing.B) {
			for b.Loop() {
				lockOnce(b, s)
			}
		})
		runtime.KeepAlive(locks)
		if err := s.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// A renewal, a Lock and an Unlock cost a process the same, however many locks it holds. Of many
// tries the fastest one counts, so other programs on this host do not matter.
func TestManyLocksCostNoMore(t *testing.T) {
	needs.Slow(t)
	fastest := func(n int) time.Duration {
		s, a, _ := quickSession(t, n)
		best := time.Hour
		for range 200 {
			began := time.Now()
			renewOnce(t, s, a)
			lockOnce(t, s)
			best = min(best, time.Since(began))
		}
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		return best
	}
	if few, many := fastest(500), fastest(50_000); many > 10*few {
		t.Errorf("with 100 times as many locks it takes %v, not %v", many, few)
	}
}

func memoryInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
