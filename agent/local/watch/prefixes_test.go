package watch

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
)

// host is a hub, its leader, and every lock that has changed there: entry i+1 has changed locks[i].
type host struct {
	*Hub
	leader atomic.Pointer[Replica]
	locks  []string
	// polls counts the requests to the leader, and open those that it has not answered yet.
	polls, open atomic.Int32
	// delay is how many nanoseconds an answer takes to arrive. While cut is true, all are lost.
	delay atomic.Int64
	cut   atomic.Bool
}

// newHost returns a host whose leader, like a real one, does not learn that a poll was abandoned.
func newHost(t *testing.T, ignoresPrefixes bool) *host {
	h := &host{}
	h.leader.Store(NewReplica())
	h.Hub = NewHub(func(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error) {
		if ignoresPrefixes {
			q = &linkpb.Query{Query: &linkpb.Query_Watch{Watch: &linkpb.WatchLocks{After: q.GetWatch().After}}}
		}
		h.polls.Add(1)
		h.open.Add(1)
		answer := make(chan *linkpb.LockChanges, 1)
		go func() {
			defer h.open.Add(-1)
			answer <- h.leader.Load().Answer(t.Context(), q.GetWatch())
		}()
		select {
		case changes := <-answer:
			sleep.For(ctx, time.Duration(h.delay.Load()))
			if h.cut.Load() {
				return nil, io.EOF
			}
			return &linkpb.QueryAnswer{Ok: true, Changes: changes}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	t.Cleanup(h.Close)
	return h
}

func (h *host) change(lock string) {
	h.locks = append(h.locks, lock)
	h.leader.Load().Applied(uint64(len(h.locks)), time.Now(), taken(lock))
}

// elect replaces the leader by one that has only the changes after an entry. The running poll is lost.
func (h *host) elect(after int) {
	next := NewReplica()
	next.Restored(uint64(after - 1))
	for i := after - 1; i < len(h.locks); i++ {
		next.Applied(uint64(i+1), time.Now(), taken(h.locks[i]))
	}
	h.cut.Store(true)
	h.leader.Swap(next).log.wakeAll()
	synctest.Wait()
	h.cut.Store(false)
	time.Sleep(retryPause)
}

// listener is a watcher that notes the entries of its locks.
type listener struct {
	prefix  string
	after   int
	heard   []int
	wakeups int
	stop    context.CancelFunc
}

func (h *host) listen(t *testing.T, prefix string, after int) *listener {
	ctx, stop := context.WithCancel(t.Context())
	l := &listener{prefix: prefix, after: after, stop: stop}
	r, err := h.Reader(ctx, prefix, &Position{Index: uint64(after), Number: 1})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer r.Close()
		for ; ; l.wakeups++ {
			changes, missed, err := r.Next(ctx)
			if missed {
				t.Errorf("the watcher of %q has missed changes", prefix)
			}
			if err != nil {
				return
			}
			for _, c := range changes {
				if strings.HasPrefix(c.Lock, prefix) {
					l.heard = append(l.heard, int(c.Position.Index))
				}
			}
		}
	}()
	return l
}

func randomName(rng *rand.Rand, size int) string {
	name := make([]byte, size)
	for i := range name {
		name[i] = "abcd"[rng.IntN(4)]
	}
	return string(name)
}

// Watchers come, resume from old positions and leave. Each hears what a plain filter selects, as soon as
// the link allows.
func TestWatchersHearWhatAFilterSelects(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			rng, h := rand.New(rand.NewPCG(seed, 0)), newHost(t, seed%4 == 3)
			delay := time.Duration(seed%3) * time.Millisecond
			h.delay.Store(int64(delay))
			var all []*listener
			for range 60 {
				for range rng.IntN(1 + int(seed)) {
					all = append(all, h.listen(t, randomName(rng, 2+rng.IntN(4)), max(0, len(h.locks)-rng.IntN(60))))
				}
				for range rng.IntN(3) {
					time.Sleep(time.Duration(rng.Int64N(int64(2 * lagMax))))
					for range rng.IntN(20) {
						h.change(randomName(rng, 1+rng.IntN(5)))
					}
				}
				time.Sleep(3 * delay)
				synctest.Wait()
				for _, l := range all {
					var want []int
					for i := l.after; i < len(h.locks); i++ {
						if strings.HasPrefix(h.locks[i], l.prefix) {
							want = append(want, i+1)
						}
					}
					if !slices.Equal(l.heard, want) {
						t.Fatalf("seed %d: the watcher of %q heard %v, want %v", seed, l.prefix, l.heard, want)
					}
				}
				if len(all) > 0 && rng.IntN(2) == 0 {
					all[0].stop()
					all = all[1:]
				}
			}
		})
	}
}

// The leader has few slots for a host's polls, and the hub needs one of them.
func TestResumingWatchersShareTheirRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const watchers, pages = 200, 8
		h, rng := newHost(t, false), rand.New(rand.NewPCG(1, 0))
		for range pages * PageMax {
			h.change(randomName(rng, 3))
		}
		h.listen(t, "other", len(h.locks))
		var all []*Reader
		for range watchers {
			r, err := h.Reader(t.Context(), "ab", &Position{Index: uint64(rng.IntN(len(h.locks))), Number: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			all = append(all, r)
		}
		h.polls.Store(0)
		h.delay.Store(int64(time.Millisecond))
		var resuming sync.WaitGroup
		for _, r := range all {
			resuming.Go(func() {
				for r.At().Index < uint64(len(h.locks)) {
					if _, missed, err := r.Next(t.Context()); missed || err != nil {
						t.Errorf("missed is %t, and the error %v", missed, err)
						return
					}
				}
			})
		}
		resuming.Wait()
		if polls := h.polls.Load(); polls > watchers/2 {
			t.Errorf("%d watchers asked %d times for %d pages", watchers, polls, pages)
		}
	})
}

// The shared buffer ends at a position that the leader has long discarded.
func TestWatcherResumesLongAfterAnotherOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		h.change("quiet")
		h.narrowTo(t, "quiet")
		for range logMax + PageMax {
			h.change("busy")
			synctest.Wait()
		}
		time.Sleep(lagMax)
		l := h.listen(t, "busy", len(h.locks)-1)
		synctest.Wait()
		if !slices.Equal(l.heard, []int{len(h.locks)}) {
			t.Errorf("the watcher heard %v", l.heard)
		}
	})
}

func TestOtherLocksWakeNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		var all []*listener
		for i := range 3 * prefixesMax {
			all = append(all, h.listen(t, fmt.Sprintf("quiet/%d/", i), 0))
		}
		time.Sleep(settleTime)
		h.polls.Store(0)
		const changes = logMax + 100 // more than any buffer has
		for range changes {
			h.change("busy")
			synctest.Wait()
		}
		h.change("quiet/7/a")
		synctest.Wait()
		if polls := h.polls.Load(); polls > changes/lagChangesMax+3 {
			t.Errorf("%d changes of another lock took %d polls", changes, polls)
		}
		if !slices.Equal(all[7].heard, []int{changes + 1}) || all[8].wakeups > 0 {
			t.Errorf("the lock's watcher heard %v, and another woke %d times", all[7].heard, all[8].wakeups)
		}
	})
}

// The watcher sleeps while the hub's buffer fills with the changes of another watcher.
func TestSleepingWatcherMissesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		quiet, busy := h.listen(t, "quiet", 0), h.listen(t, "busy", 0)
		for range logMax + PageMax {
			h.change("busy")
			synctest.Wait()
		}
		h.change("quiet")
		synctest.Wait()
		if len(quiet.heard) != 1 || quiet.wakeups != 1 || len(busy.heard) != logMax+PageMax {
			t.Errorf("one watcher heard %v in %d wakeups, and the other %d changes", quiet.heard, quiet.wakeups, len(busy.heard))
		}
	})
}

func TestQuietWatcherGoesOnAtTheNextLeader(t *testing.T) {
	for name, c := range map[string]struct {
		changes, kept int // of other locks: how many are made, and how many the next leader has
		pause         time.Duration
	}{
		"that has just restarted":    {changes: 50, kept: 12, pause: lagMax / 10},
		"that has discarded changes": {changes: 2 * logMax, kept: logMax},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t, false)
				l := h.listen(t, "quiet", 0)
				time.Sleep(settleTime)
				for range c.changes {
					h.change("busy")
					time.Sleep(c.pause)
					synctest.Wait()
				}
				h.elect(c.changes - c.kept + 1)
				h.change("quiet")
				synctest.Wait()
				if !slices.Equal(l.heard, []int{c.changes + 1}) {
					t.Errorf("the watcher heard %v", l.heard)
				}
			})
		})
	}
}

// A snapshot may hide changes of any lock, so it must end a poll that names prefixes.
func TestQuietWatcherIsToldOfASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		r, err := h.Reader(t.Context(), "quiet", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		time.Sleep(settleTime)
		h.change("busy")
		time.AfterFunc(lagMax/10, func() { h.leader.Load().Restored(10) })
		ctx, cancel := context.WithTimeout(t.Context(), lagMax/2)
		defer cancel()
		if changes, missed, err := r.Next(ctx); !missed {
			t.Errorf("the watcher got %v, %v", changes, err)
		}
	})
}

func TestIdleHubPollsRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		h.listen(t, "quiet", 0)
		time.Sleep(settleTime)
		h.change("busy")
		time.Sleep(2 * lagMax)
		h.polls.Store(0)
		time.Sleep(10 * waitMax)
		if polls := h.polls.Load(); polls > 10 {
			t.Errorf("%d polls in %v", polls, 10*waitMax)
		}
	})
}

func TestReaderCatchesUpWhileItsLocksAreQuiet(t *testing.T) {
	// On the slow link, the hub names its prefixes again before it has caught up.
	for delay, limit := range map[time.Duration]time.Duration{0: 0, settleTime: 6*settleTime + lagMax} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, false)
			h.delay.Store(int64(delay))
			r, err := h.Reader(t.Context(), "quiet", nil)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			time.Sleep(settleTime)
			h.change("busy")
			time.Sleep(delay)
			synctest.Wait()
			for range 2 * PageMax {
				h.change("busy")
			}
			began := time.Now()
			now, err := r.CatchUp(t.Context())
			ctx, cancel := context.WithTimeout(t.Context(), waitMax)
			defer cancel()
			for err == nil && r.At().Before(now) {
				_, _, err = r.Next(ctx)
			}
			if err != nil || int(r.At().Index) != len(h.locks) || time.Since(began) > limit {
				t.Error(err, r.At(), time.Since(began))
			}
		})
	}
}

// A tenant can send any prefixes.
func TestPrefixesOfARequestAreBounded(t *testing.T) {
	long := []byte(strings.Repeat("a", 2*prefixBytesMax))
	if got := prefixesOf(&linkpb.WatchLocks{Prefixes: [][]byte{long}}); !slices.Equal(got, []string{string(long[:prefixBytesMax])}) {
		t.Errorf("a long prefix became %q", got)
	}
	if got := prefixesOf(&linkpb.WatchLocks{Prefixes: slices.Repeat([][]byte{long}, prefixesMax+1)}); got != nil {
		t.Errorf("%d prefixes are kept", len(got))
	}
}

// The leader allows a tenant's link 16 long polls.
func TestAbandonedPollsLeaveSlotsFree(t *testing.T) {
	for _, pause := range []time.Duration{settleTime / 10, settleTime} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, false)
			for range 100 {
				h.listen(t, "quiet", len(h.locks))
				time.Sleep(pause)
				h.change("busy")
				synctest.Wait()
				if open := h.open.Load(); open > 6 {
					t.Fatalf("%d polls are open with a new watcher every %v", open, pause)
				}
			}
		})
	}
}

// narrowTo adds a watcher, and returns when the running poll names the prefixes. That takes one entry.
func (h *host) narrowTo(t *testing.T, prefix string) {
	h.listen(t, prefix, 0)
	time.Sleep(settleTime)
	h.change("busy")
	synctest.Wait()
}

// The answer lacks the new watcher's lock, and arrives although its poll was abandoned.
func TestAnswerOfAnAbandonedPollIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, arrive := newHost(t, false), make(chan struct{})
		ask := h.ask
		h.ask = func(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error) {
			a, err := ask(ctx, q)
			if len(q.GetWatch().Prefixes) > 0 {
				<-arrive
			}
			return a, err
		}
		h.narrowTo(t, "old")
		h.change("new")
		h.change("old")
		synctest.Wait()
		l := h.listen(t, "new", 1)
		close(arrive)
		synctest.Wait()
		if !slices.Equal(l.heard, []int{2}) {
			t.Errorf("the new watcher heard %v", l.heard)
		}
	})
}

// In an idle cluster, an abandoned poll would keep one of the link's 16 slots for waitMax.
func TestShortWatchesShareOnePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		for range 20 {
			l := h.listen(t, "a", 0)
			synctest.Wait()
			l.stop()
			synctest.Wait()
		}
		if open := h.open.Load(); open != 1 {
			t.Errorf("%d polls are open", open)
		}
		l := h.listen(t, "a", 0)
		h.change("a")
		synctest.Wait()
		if !slices.Equal(l.heard, []int{1}) {
			t.Errorf("the next watcher heard %v", l.heard)
		}
	})
}

func TestLocksOfAFormerWatcherCostNoPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, false)
		former := h.listen(t, "former", 0)
		h.narrowTo(t, "quiet")
		former.stop()
		synctest.Wait()
		h.polls.Store(0)
		for range 10 {
			h.change("former")
			synctest.Wait()
		}
		if polls := h.polls.Load(); polls > 1 {
			t.Errorf("%d polls", polls)
		}
	})
}

func TestPollGoesOnAfterAPageOfOtherLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplica()
		r.Applied(1, time.Now(), taken(append(slices.Repeat([]string{"busy"}, PageMax), "quiet")...))
		q, heard := &linkpb.WatchLocks{After: &linkpb.Position{}, Prefixes: [][]byte{[]byte("quiet")}}, ""
		for range 2 {
			a := r.Answer(t.Context(), q)
			q.After, heard = a.Position, heard+names(a.Changes)
		}
		if heard != "quiet" {
			t.Errorf("heard %q", heard)
		}
	})
}

// A reader that has asked the leader itself can be ahead of the hub's buffer.
func TestPositionNeverGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ahead := NewReplica(), Position{Index: 2, Number: 1}
		time.AfterFunc(time.Second, func() { r.Applied(1, time.Now(), taken("a")) })
		if changes, next, ok := r.log.After(t.Context(), ahead, []string{"a"}); len(changes) > 0 || next != ahead || !ok {
			t.Error(changes, next, ok)
		}
	})
}

// Otherwise a new watcher of quiet locks would not finish its initial list until some lock changes.
func TestSkippedChangesEndTheWaitForAPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, target := newChangeLog(Position{}, (*linkpb.LockChange).GetLock), Position{Index: 5, Number: 1}
		log.skipTo(target)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, next, _ := log.After(ctx, Position{}, nil); next != target || ctx.Err() != nil {
			t.Error(next, ctx.Err())
		}
	})
}

func TestRepeatedPrefixKeepsNoOtherPollAsleep(t *testing.T) {
	var all sleepers
	other := all.add([]string{"b"})
	all.wake(all.add([]string{"a", "a"}), Position{})
	all.wakeFor("b", Position{})
	select {
	case <-other.woken:
	default:
		t.Error("the poll for b still sleeps")
	}
}

func TestHistorySkipsPagesOfOtherLocksExceptForATenant(t *testing.T) {
	r := NewReplica()
	r.Applied(1, time.Now(), taken("quiet"))
	r.Applied(2, time.Now(), taken(slices.Repeat([]string{"busy"}, 2*PageMax)...))
	part, stop := r.Only(func(string) bool { return true })
	defer stop()
	for r, want := range map[*Replica][]string{r: {"quiet"}, part: {"", "", "quiet"}} {
		var pages []string
		for upTo := r.log.Last().frame(); upTo != nil; {
			page := r.Answer(t.Context(), &linkpb.WatchLocks{UpTo: upTo, Prefixes: [][]byte{[]byte("quiet")}})
			pages, upTo = append(pages, names(page.Changes)), page.Position
		}
		if !slices.Equal(pages, want) {
			t.Errorf("got the pages %.20q, want %q", pages, want)
		}
	}
}

// The leader refuses a tenant's poll that is too large.
func TestHubShortensLongPrefixes(t *testing.T) {
	long := strings.Repeat("a", 2*prefixBytesMax)
	if got := cover([]string{long}); !slices.Equal(got, []string{long[:prefixBytesMax]}) {
		t.Errorf("a long prefix became %q", got)
	}
}
