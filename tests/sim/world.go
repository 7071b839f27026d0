package sim

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"
)

// World is one simulated world. Create it inside a synctest bubble.
type World struct {
	// Net is the network between the hosts, and its faults.
	Net *Net
	// RestartDelay is how long a host stays down before it restarts, if an Action,
	// CrashInSnapshot or StableCrashes has crashed it. Set it before there is any
	// traffic.
	RestartDelay time.Duration

	tb     testing.TB
	checks *Checks
	seed   uint64
	start  time.Time

	// mu guards everything below, and other data whose comments say so.
	mu        sync.Mutex
	closed    bool
	ending    bool // see StayDown
	hosts     []*Host
	routes    map[string]*Host
	addresses int
	streams   []*stream // in the order in which they were made
	held      []*parcel
	restarts  map[*time.Timer]struct{}
	busy      int
	courier   courier
	frames    frameCounts
	hook      func(*Frame) Action
	onRestart func(*Host)
	onKillApp func(*Frame)
	history   history
	trail     trail
	failed    bool
	// broken is closed when the test has failed.
	broken chan struct{}
}

// New creates an empty world. Call it inside a synctest bubble, with the bubble's tb. The
// world is closed when the test ends, if it was not closed before.
func New(tb testing.TB, seed uint64) *World {
	w := &World{
		RestartDelay: 300 * time.Millisecond,
		tb:           tb,
		seed:         seed,
		start:        time.Now(),
		routes:       map[string]*Host{},
		restarts:     map[*time.Timer]struct{}{},
		frames:       frameCounts{seen: map[frameKey]uint64{}},
		broken:       make(chan struct{}),
	}
	w.Net = newNet(w)
	w.courier.timer = time.NewTimer(0)
	w.goLocked(w.carry)
	w.checks = newChecks(w)
	tb.Cleanup(w.Close)
	return w
}

// Now returns the true time: how long the world has existed, on the bubble's clock.
func (w *World) Now() time.Duration { return time.Since(w.start) }

// Rand returns a new random generator for a purpose. Its numbers depend only on the seed
// and the purpose. It is not safe for concurrent use.
func (w *World) Rand(purpose string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(purpose))
	return rand.New(rand.NewPCG(w.seed, h.Sum64()))
}

// Logf adds a note to the history, which is printed only if the test fails.
func (w *World) Logf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.logLocked(text)
}

func (w *World) logLocked(text string) {
	w.history.note(event{at: w.Now(), text: text})
	w.trail.step(w.Now(), "note", text)
}

// Fail fails the test. It prints the seed and, at the first failure, the history. Unlike
// tb.Fatalf, it can be called from any goroutine, and the run continues.
func (w *World) Fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.mu.Lock()
	w.logLocked("FAIL " + text)
	story := w.storyOnce()
	w.mu.Unlock()
	w.tb.Errorf("at %v, seed %d: %s%s", w.Now(), w.seed, text, story)
}

// storyOnce returns the seed and the history as text at the first call, and "" after that.
func (w *World) storyOnce() string {
	if w.failed {
		return ""
	}
	w.failed = true
	close(w.broken)
	return fmt.Sprintf("\nseed %d, history:\n%s", w.seed, w.history.String())
}

// OnFrame sets the hook that is called for every message when it is sent. The hook runs
// on the sender's goroutine, so several calls can run at once. No locks are held, so it
// can call all methods that inject faults. It must not wait, and must not send messages.
func (w *World) OnFrame(hook func(*Frame) Action) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hook = hook
}

// OnRestart sets the function that starts a host's agent. Host.Restart calls it at its end.
func (w *World) OnRestart(start func(*Host)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onRestart = start
}

// OnKillApp sets the function that is called when an Action kills an application. The
// application's Pipe is already broken then.
func (w *World) OnKillApp(kill func(*Frame)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onKillApp = kill
}

// closeGrace is how long Close waits for handlers at most, in virtual time.
const closeGrace = time.Minute

// Close ends the world. All hosts crash, all streams break, and planned restarts do not
// happen. Then Close waits for the goroutines of handlers. Stop raft nodes and agents
// before that, or make them end with Host.Context. Calling Close again does no harm.
func (w *World) Close() {
	w.mu.Lock()
	again := w.closed
	w.closed = true
	hosts := w.hosts
	for timer := range w.restarts {
		timer.Stop()
	}
	w.held = nil
	w.courier.timer.Reset(0)
	w.mu.Unlock()
	if again {
		return
	}
	for _, h := range hosts {
		h.Crash()
	}
	w.breakAll()
	w.awaitIdle()
	w.mu.Lock()
	tell := w.tb.Failed() && !w.failed
	story := ""
	if tell {
		story = w.storyOnce()
	}
	w.mu.Unlock()
	if tell {
		w.tb.Log(story)
	}
}

// StayDown keeps hosts that are down from starting again. Faults that are still under way might
// start them while everything ends, and then their agents would never end.
func (w *World) StayDown() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ending = true
}

func (w *World) breakAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range append([]*stream(nil), w.streams...) {
		s.breakBoth(ErrClosed)
	}
}

// awaitIdle waits until all goroutines of the world have ended. It polls, and does not
// use a WaitGroup. If a handler never ends, a WaitGroup would hang forever when there is
// also a ticker that keeps virtual time moving. This way the test fails, with the
// handler's stack.
func (w *World) awaitIdle() {
	for waited := time.Duration(0); ; waited += time.Millisecond {
		w.mu.Lock()
		busy := w.busy
		w.mu.Unlock()
		if busy == 0 {
			return
		}
		if waited > closeGrace {
			stacks := make([]byte, 1<<20)
			w.Fail("%d goroutines of the world do not end\n%s", busy, stacks[:runtime.Stack(stacks, true)])
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// run calls f, and makes Close wait for its end. If the world is closed, it does not call
// f and returns false.
func (w *World) run(f func()) bool {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return false
	}
	w.busy++
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		w.busy--
		w.mu.Unlock()
	}()
	f()
	return true
}

// spawn runs f on a goroutine of its own, unless the world is closed.
func (w *World) spawn(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.goLocked(f)
	}
}

// goLocked runs f on a goroutine of its own, and makes Close wait for its end. The caller
// holds mu.
func (w *World) goLocked(f func()) {
	w.busy++
	go func() {
		defer func() {
			w.mu.Lock()
			w.busy--
			w.mu.Unlock()
		}()
		f()
	}()
}
