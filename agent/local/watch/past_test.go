package watch

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A crowd resumes from positions that the leader has discarded, or still has, or both. One with a recent position comes last.
func TestRecentPositionWaitsForNoCrowd(t *testing.T) {
	const crowd, discarded, rtt = 300, 1000, 80 * time.Millisecond
	const newest = discarded + logMax
	rng := rand.New(rand.NewPCG(1, 0))
	for name, position := range map[string]func(i int) int{
		"too old":           func(i int) int { return 1 + i },
		"old, newest first": func(i int) int { return newest/2 - 10*i },
		"mixed":             func(i int) int { return 1 + rng.IntN(discarded+i%2*logMax/2) },
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, false)
			for range newest {
				h.change("a")
			}
			h.listen(t, "other", newest)
			h.delay.Store(int64(rtt))
			resume := func(after int) {
				r, err := h.Reader(t.Context(), "a", &Position{Index: uint64(after), Number: 1})
				if err != nil {
					t.Error(err)
					return
				}
				defer r.Close()
				for at := after; at < newest; {
					changes, missed, err := r.Next(t.Context())
					if err != nil || missed != (at < discarded) || !missed && int(changes[0].Position.Index) != at+1 {
						t.Errorf("%s: after %d, missed is %t, and the error %v", name, at, missed, err)
						return
					}
					at = int(r.At().Index)
				}
			}
			var all sync.WaitGroup
			began := time.Now()
			for i := range crowd {
				after := position(i)
				all.Go(func() { resume(after) })
			}
			time.Sleep(rtt / 2)
			if resume(newest - 10); time.Since(began) > 5*rtt {
				t.Errorf("%s: the recent position took %v", name, time.Since(began))
			}
			if all.Wait(); time.Since(began) > 3*pastPagesMax*rtt {
				t.Errorf("%s: the crowd took %v", name, time.Since(began))
			}
		})
	}
}

// The first leader has started from a snapshot. Its refusal is still on the way when a watcher resumes under the next one.
func TestRefusalHoldsOnlyForThoseThatAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		for range 10 {
			h.change("a")
		}
		full := h.leader.Load()
		h.elect(8)
		var missed [2]atomic.Bool
		var readers [2]*Reader
		for i := range readers {
			r, err := h.Reader(t.Context(), "a", &Position{Index: 2, Number: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			readers[i] = r
		}
		h.delay.Store(int64(time.Second))
		var all sync.WaitGroup
		for i, r := range readers {
			all.Go(func() { _, m, _ := r.Next(t.Context()); missed[i].Store(m) })
			synctest.Wait()
			h.leader.Store(full)
		}
		if all.Wait(); !missed[0].Load() || missed[1].Load() {
			t.Errorf("missed is %t under the first leader, and %t under the second", missed[0].Load(), missed[1].Load())
		}
	})
}

// Watchers read at different speeds, so they do not all wait for a page at the same time.
func TestNewestPagesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, p := newHost(t, false), newPast()
		for range 2 * pastPagesMax {
			h.change("a")
		}
		asks := func(after int) bool {
			before := h.polls.Load()
			if _, err := p.page(t.Context(), h.Hub, Position{Index: uint64(after), Number: 1}); err != nil {
				t.Fatal(err)
			}
			return h.polls.Load() > before
		}
		for after := len(h.locks) - 1; after > 0; after-- {
			if !asks(after) || asks(after) || len(p.pages) > pastPagesMax {
				t.Fatalf("after %d: %d requests, and %d pages are kept", after, h.polls.Load(), len(p.pages))
			}
		}
	})
}
