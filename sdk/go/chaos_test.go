package raftlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// story uses every feature once. However often its streams break, the result must be the
// same.
func story(t *testing.T, f *fake) {
	f.OtherTakes("wanted")
	f.OtherTakes("taken")
	s := f.session()
	a := mustLock(t, s, "a")
	if _, err := s.TryLock(t.Context(), "taken"); !errors.Is(err, ErrHeld) {
		t.Errorf("try: %v", err)
	}
	time.AfterFunc(2500*time.Millisecond, func() { f.OtherLeaves("wanted") })
	wanted := mustLock(t, s, "wanted")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := s.Lock(ctx, "taken"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("wait: %v", err)
	}
	if err := s.SetTTL(t.Context(), 5*time.Second); err != nil {
		t.Errorf("set TTL: %v", err)
	}
	if err := a.Unlock(t.Context()); err != nil {
		t.Errorf("unlock: %v", err)
	}
	anew := mustLock(t, s, "a")
	time.Sleep(3 * time.Second)
	if !wanted.Valid() || !anew.Valid() {
		t.Error("lost under leases")
	}
	if token, err := anew.Token(); err != nil || token <= a.token {
		t.Errorf("token %d after %d: %v", token, a.token, err)
	}
	f.With(func() {
		if claims := f.Claims("taken"); len(claims) != 1 || claims[0].Standing.Seq != 0 {
			t.Errorf("taken: %v", claims)
		}
	})
	if err := s.Close(t.Context()); err != nil {
		t.Errorf("close: %v", err)
	}
	f.wantNoLeftovers()
}

func TestStoryUnbroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { story(t, newFake(t)) })
}

func TestStreamBrokenAtEveryMessage(t *testing.T) {
	for _, kind := range []fakeagent.Cut{{}, {Late: true}, {Response: true}} {
		name := fmt.Sprintf("response=%v,late=%v", kind.Response, kind.Late)
		t.Run(name, func(t *testing.T) {
			for k, hit := 1, true; hit && !t.Failed(); k++ {
				synctest.Test(t, func(t *testing.T) {
					f := newFake(t)
					f.Cuts = []fakeagent.Cut{{At: k, Response: kind.Response, Late: kind.Late}}
					story(t, f)
					hit = f.Received >= k && !kind.Response || f.Replies >= k && kind.Response
					if t.Failed() {
						t.Logf("cut at %d: %v", k, f.Sent())
					}
				})
			}
		})
	}
}

// The stream is cut twice. The second cut comes while the client repairs the first.
func TestStreamBrokenTwice(t *testing.T) {
	needs.Slow(t)
	for k := 1; k < 24 && !t.Failed(); k++ {
		for gap := 1; gap < 6 && !t.Failed(); gap++ {
			for mix := range 8 {
				synctest.Test(t, func(t *testing.T) {
					f := newFake(t)
					f.Cuts = []fakeagent.Cut{
						{At: k, Late: mix&1 != 0, Response: mix&4 != 0},
						{At: k + gap, Late: mix&2 != 0, Response: mix&4 != 0},
					}
					story(t, f)
					if t.Failed() {
						t.Logf("cut at %d and %d, mix %d: %v", k, k+gap, mix, f.Sent())
					}
				})
			}
		}
	}
}

// TestChaos does everything at random. Two rules must hold. If a handle says that it is
// valid, it holds the lock in the cluster, and the agent has reported a deadline that is
// still ahead. And nothing is left behind at the end.
func TestChaos(t *testing.T) {
	needs.Also(t, "search")
	needs.Slow(t)
	first := rand.Uint64()
	if text := os.Getenv("RAFTLOCK_SEED"); text != "" {
		var err error
		if first, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("RAFTLOCK_SEED: %v", err)
		}
	}
	for i := range uint64(20) {
		seed := first + i
		synctest.Test(t, func(t *testing.T) {
			chaos(t, newFake(t), rand.New(rand.NewPCG(seed, 1)))
			if t.Failed() {
				t.Logf("seed %d", seed)
			}
		})
	}
}

func chaos(t *testing.T, f *fake, random *rand.Rand) {
	s := f.session(WithTTL(2 * time.Second))
	ctx, cancel := context.WithCancel(t.Context())
	users := make(chan struct{})
	const n = 6
	for i := range n {
		own := rand.New(rand.NewPCG(random.Uint64(), 2))
		go func() {
			defer func() { users <- struct{}{} }()
			for ctx.Err() == nil {
				use(ctx, t, f, s, own, string(rune('a'+i%3)))
			}
		}()
	}
	changing, own := make(chan struct{}), rand.New(rand.NewPCG(random.Uint64(), 3))
	go func() {
		defer close(changing)
		changeTTL(ctx, t, s, own)
	}()
	for range 300 {
		time.Sleep(time.Duration(random.IntN(int(200 * time.Millisecond))))
		harm(f, random)
	}
	f.With(func() { f.Away, f.Silent, f.Cuts = false, false, nil })
	cancel()
	<-changing
	for range n {
		<-users
	}
	time.Sleep(10 * time.Second)
	f.wantNoLeftovers()
	s.mu.Lock()
	if len(s.giveBacks)+len(s.unanswered)+len(s.locks) != 0 || len(s.acks.above) != 0 {
		t.Errorf("kept: %d to give back, %d requests, %d locks, acks %v", len(s.giveBacks), len(s.unanswered), len(s.locks), s.acks)
	}
	s.mu.Unlock()
	if err := s.Close(t.Context()); err != nil {
		t.Errorf("close: %v", err)
	}
}

func changeTTL(ctx context.Context, t *testing.T, s *Session, random *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(random.IntN(int(5 * time.Second))))
		ttl := time.Second + time.Duration(random.IntN(int(3*time.Second)))
		if err := s.SetTTL(ctx, ttl); err != nil && ctx.Err() == nil {
			t.Errorf("set TTL: %v", err)
		}
	}
}

func use(ctx context.Context, t *testing.T, f *fake, s *Session, random *rand.Rand, name string) {
	short, cancel := context.WithTimeout(ctx, time.Duration(random.IntN(int(time.Second))))
	defer cancel()
	l, err := s.Lock(short, name)
	if err != nil {
		if !errors.Is(err, short.Err()) && !errors.Is(err, ErrLost) {
			t.Errorf("lock: %v", err)
		}
		time.Sleep(time.Duration(random.IntN(int(100 * time.Millisecond))))
		return
	}
	wasLost := false
	for range random.IntN(10) {
		time.Sleep(time.Duration(random.IntN(int(500 * time.Millisecond))))
		if !l.Valid() {
			wasLost = true
		} else {
			judgeHold(t, f, l, wasLost)
		}
	}
	if err := l.Unlock(ctx); err != nil && !errors.Is(err, ErrLost) && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("unlock: %v", err)
	}
}

func judgeHold(t *testing.T, f *fake, l *Lock, wasLost bool) {
	f.With(func() {
		if wasLost {
			t.Errorf("%s/%d came back", l.name, l.seq)
		}
		if st := f.Requests[l.seq].Standing; st.GetLock() != l.name || st.GetState() != raftlockv1.Standing_STATE_HELD {
			t.Errorf("%s/%d is valid, but the agent has %v", l.name, l.seq, st)
		}
		if now := f.host.now(); now >= f.Promised[l.seq] {
			t.Errorf("%s/%d is valid at %v, promised until %v", l.name, l.seq, now, f.Promised[l.seq])
		}
	})
}

func harm(f *fake, random *rand.Rand) {
	synctest.Wait() // a pause stops the process too, so no step may be half done
	switch random.IntN(8) {
	case 0:
		f.With(func() { f.Away = true })
	case 1:
		f.With(func() { f.Away = false })
	case 2:
		f.BreakStream()
	case 3:
		f.With(func() { f.Silent = !f.Silent })
	case 4:
		f.host.jump(time.Duration(random.IntN(int(3 * time.Second))))
	case 5:
		f.With(func() { f.Cuts = []fakeagent.Cut{{At: f.Received + 1 + random.IntN(4), Late: random.IntN(2) == 0}} })
	case 6:
		f.With(func() { f.Cuts = []fakeagent.Cut{{At: f.Replies + 1 + random.IntN(4), Response: true}} })
	case 7:
		name := string(rune('a' + random.IntN(3)))
		f.OtherTakes(name)
		time.AfterFunc(time.Duration(random.IntN(int(time.Second))), func() { f.OtherLeaves(name) })
	}
}
