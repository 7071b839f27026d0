package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/link"
)

// The errors of simulated networks and disks. Compare with errors.Is.
var (
	// ErrDead means that the caller's own incarnation has crashed. Nothing was done.
	ErrDead = errors.New("host crashed")
	// ErrClosed means that the caller's side closed the connection, or that the world was
	// closed.
	ErrClosed = errors.New("closed")
	// ErrBroken means that the connection broke. What was sent may or may not have arrived.
	ErrBroken = errors.New("connection broken")
	// ErrConnectionRefused means that nobody listens at the address. Nothing was done.
	ErrConnectionRefused = errors.New("connection refused")
	// ErrTimeout means that no answer came in time. What was sent may or may not have
	// arrived.
	ErrTimeout = errors.New("timed out")
	// ErrOverflow means that the other side does not read its messages. It is an
	// ErrBroken too.
	ErrOverflow = fmt.Errorf("too many messages unread: %w", ErrBroken)
)

// Host is one machine. Each start of its agent is a new incarnation. The disk's content,
// the clock and the address survive a crash. Everything else that an incarnation got from
// the host dies with it.
type Host struct {
	// Name is unique in the world.
	Name string
	// Disk is what survives a crash.
	Disk *Disk

	w     *World
	index int
	clock *Clock
	wall  atomic.Int64 // how far the wall clock is ahead
	local *rand.Rand   // for the clock's offset, and for how much of what was sent survives a crash

	// Guarded by World.mu.
	addr      string
	inc       *incarnation
	gate      chan struct{} // non-nil while paused, closed by Resume
	holdUntil time.Duration
	cpuDelay  time.Duration // see SetCPUDelay
	forgets   int           // counts the calls of Net.Forget
	silent    bool          // powered off: the host does not even refuse connections
	lost      bool          // see Lose
}

// incarnation is the time from one start of a host's agent until its crash.
type incarnation struct {
	host   *Host
	number int
	ctx    context.Context
	cancel context.CancelFunc

	// Guarded by World.mu.
	down      bool
	transport *transport
	handler   link.Handler
	listener  *tcpListener
	cpu       *cpu // set before the incarnation's first connection
	volume    *volume
	calls     map[*call]struct{}
}

// AddHost adds a host, which is up in its first incarnation. Its clock has a random offset.
func (w *World) AddHost(name string) *Host {
	local := w.Rand("host/" + name)
	h := &Host{Name: name, w: w, local: local}
	h.clock = newClock(w.Now, time.Duration(local.Int64N(int64(1000*time.Hour))))
	h.Disk = newDisk(h)
	w.mu.Lock()
	defer w.mu.Unlock()
	h.index = len(w.hosts)
	w.hosts = append(w.hosts, h)
	w.addressLocked(h)
	h.inc = newIncarnation(h, 1, newVolume(h.Disk))
	return h
}

// Hosts returns all hosts, in the order in which they were added.
func (w *World) Hosts() []*Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]*Host(nil), w.hosts...)
}

// Host returns the host with this name, or nil.
func (w *World) Host(name string) *Host {
	for _, h := range w.Hosts() {
		if h.Name == name {
			return h
		}
	}
	return nil
}

func newIncarnation(h *Host, number int, v *volume) *incarnation {
	ctx, cancel := context.WithCancel(context.Background())
	i := &incarnation{
		host: h, number: number, ctx: ctx, cancel: cancel, volume: v,
		calls: map[*call]struct{}{},
	}
	v.inc = i
	return i
}

func (h *Host) String() string { return h.Name }

// Addr returns the address of the host's peer port.
func (h *Host) Addr() string {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.addr
}

// Incarnation returns the number of the host's current incarnation. The first is 1.
func (h *Host) Incarnation() int {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.inc.number
}

// Up reports whether the host is up, that is, whether its current incarnation has not
// crashed.
func (h *Host) Up() bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return !h.inc.down
}

// allUp reports whether every host is up, except for those that are lost.
func (w *World) allUp() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		if h.inc.down && !h.lost {
			return false
		}
	}
	return true
}

// Context returns a context that ends with the current incarnation.
func (h *Host) Context() context.Context {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.inc.ctx
}

// Clock returns the function that reads the host's lease clock. Agents get this function.
func (h *Host) Clock() func() time.Duration { return h.clock.Read }

// True returns the true time at which the host's clock shows reading. For a time in the
// future this is right only if the clock's rate does not change.
func (h *Host) True(reading time.Duration) time.Duration { return h.clock.True(reading) }

// SetRate sets the rate of the host's clock from now on. 1 is the rate of true time.
// RaftLock's promises need rates that differ from it by 1% at most.
func (h *Host) SetRate(rate float64) {
	if rate <= 0 {
		panic("sim: a clock's rate must be above zero")
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.clock.setRate(rate)
	h.w.logLocked(fmt.Sprintf("%s: clock rate %v", h.Name, rate))
}

// Wall returns what the host's wall clock shows.
func (h *Host) Wall() time.Time { return time.Now().Add(time.Duration(h.wall.Load())) }

// StepWall sets the wall clock forwards or back. The lease clock does not notice.
func (h *Host) StepWall(by time.Duration) {
	h.wall.Add(int64(by))
	h.w.Logf("%s: wall clock steps by %v", h.Name, by)
}

// Pause holds back, until Resume, all messages to and from the host and all its disk
// operations. This includes messages between processes on the host. Its clock and its
// goroutines continue to run. A pause alone breaks no connection.
func (h *Host) Pause() {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if h.gate == nil {
		h.gate = make(chan struct{})
		h.w.logLocked(h.Name + ": pause")
	}
}

// Resume ends a pause. Everything that was held back continues, in its order.
func (h *Host) Resume() {
	h.w.mu.Lock()
	if h.gate != nil {
		close(h.gate)
		h.gate = nil
		h.w.logLocked(h.Name + ": resume")
	}
	h.w.kick()
	h.w.mu.Unlock()
}

// Crash ends the current incarnation at once, as SIGKILL would:
//
//   - Its context is cancelled, its connections break, and it no longer listens.
//   - Of each disk write in flight, nothing, a prefix or everything is kept.
//   - Of the messages in flight that it has sent, only a part arrives.
//
// Crash does not wait for the incarnation's goroutines. If the host is down already, it
// does nothing.
func (h *Host) Crash() { h.crash(crashPlan{}) }

// PowerOff is a Crash of which no other host is notified. Their connections to this host
// hang until they time out, and new connections are not even refused.
func (h *Host) PowerOff() { h.crash(crashPlan{silent: true}) }

// Lose powers the host off for long, perhaps for good. The others have to do without it. It
// comes back only if Restart is called. A restart that was planned before does not happen.
func (h *Host) Lose() {
	h.PowerOff()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.lost, h.silent = true, true
	h.w.logLocked(h.Name + ": lost")
}

// Lost reports whether the host was lost, and has not come back.
func (h *Host) Lost() bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.lost
}

// crashPlan says what other hosts notice of a crash.
type crashPlan struct {
	silent   bool // nobody is notified
	keepSent bool // everything that was sent arrives
}

func (h *Host) crash(plan crashPlan) {
	w := h.w
	w.mu.Lock()
	inc := h.inc
	if inc.down {
		w.mu.Unlock()
		return
	}
	inc.down = true
	h.silent = plan.silent
	w.logLocked(fmt.Sprintf("%s: crash of incarnation %d%s", h.Name, inc.number, map[bool]string{true: " (power off)"}[plan.silent]))
	h.Disk.crashed(inc)
	if inc.transport != nil {
		inc.transport.shut()
	}
	inc.breakEnds(plan)
	inc.resetCalls(plan)
	w.Net.closePools(h)
	w.kick()
	w.mu.Unlock()
	inc.cancel()
}

// Restart begins a new incarnation and calls the function set by OnRestart. If the host
// is up, it crashes first. A paused host stays paused.
func (h *Host) Restart() {
	w := h.w
	h.Crash()
	w.mu.Lock()
	for !h.inc.down { // another goroutine has restarted it meanwhile
		w.mu.Unlock()
		h.Crash()
		w.mu.Lock()
	}
	if w.closed || w.ending {
		w.mu.Unlock()
		return
	}
	h.silent, h.lost = false, false
	h.inc = newIncarnation(h, h.inc.number+1, h.Disk.surviving())
	w.logLocked(fmt.Sprintf("%s: start of incarnation %d", h.Name, h.inc.number))
	start := w.onRestart
	w.mu.Unlock()
	if start != nil {
		start(h)
	}
}

// RestartAfter restarts the host after the delay. It does nothing if the world is closed
// by then, or if the host was restarted or lost meanwhile.
func (h *Host) RestartAfter(delay time.Duration) {
	w := h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	number := h.inc.number
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		w.mu.Lock()
		delete(w.restarts, timer)
		stale := h.inc.number != number || h.lost
		w.mu.Unlock()
		if !stale {
			w.run(h.Restart)
		}
	})
	w.restarts[timer] = struct{}{}
}
