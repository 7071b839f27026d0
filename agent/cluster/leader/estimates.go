package leader

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// holdTimes tracks how long locks were held recently, to estimate waiting times. It reads the
// change log every sweepInterval, off the commit path. It knows only holds that began and ended
// during this leadership, and at most holdTimesMax of them.
type holdTimes struct {
	at    *linkpb.Position // position of the last change read; nil before the first read
	began map[holdKey]time.Duration
	usual map[string]usualTime // by lock
	// tokens gives a lower bound for the age of the holds that began lacks.
	tokens arrivals
}

// usualTime is the moving average of a lock's hold time.
type usualTime struct {
	mean  time.Duration
	holds int // number of samples in mean, at most usualHolds
}

const (
	// holdTimesMax limits each map in holdTimes, to a few megabytes.
	holdTimesMax = 1 << 14
	// usualHolds is the window of the moving average.
	usualHolds = 8
)

func newHoldTimes() holdTimes {
	return holdTimes{began: make(map[holdKey]time.Duration), usual: make(map[string]usualTime)}
}

// noteHoldTimes updates the hold times from the lock changes since its last call.
func (l *Leader) noteHoldTimes() {
	now, cancel := context.WithCancel(l.ctx)
	cancel() // do not wait for changes
	for {
		seen := l.changes.Answer(now, &linkpb.WatchLocks{After: l.holds.at})
		l.mu.Lock()
		l.holds.note(seen, l.clock())
		l.mu.Unlock()
		if len(seen.Changes) == 0 {
			return
		}
	}
}

func (h *holdTimes) note(seen *linkpb.LockChanges, now time.Duration) {
	h.at = seen.Position
	if seen.Missed {
		clear(h.began) // the ends of these holds may have been missed
	}
	for _, c := range seen.Changes {
		hold := holdKey{c.Lock, c.Holder.GetToken()}
		began, known := h.began[hold]
		switch {
		case c.Holder.GetMode() == command.Mode_MODE_SHARED:
		case c.What == linkpb.LockChange_WHAT_TAKEN:
			set(h.began, hold, now)
		case c.What == linkpb.LockChange_WHAT_FREED && known:
			delete(h.began, hold)
			u := h.usual[c.Lock]
			u.holds = min(u.holds+1, usualHolds)
			u.mean += (now - began - u.mean) / time.Duration(u.holds)
			set(h.usual, c.Lock, u)
		}
	}
}

// heldFor returns for how long a lock has been held, or 0 if this leader has not seen it begin.
func (h *holdTimes) heldFor(hold holdKey, now time.Duration) time.Duration {
	if began, known := h.began[hold]; known {
		return now - began
	}
	return 0
}

// set stores a value in a map, and evicts an arbitrary entry if the map has holdTimesMax.
func set[K comparable, V any](m map[K]V, key K, value V) {
	if _, have := m[key]; !have && len(m) == holdTimesMax {
		for other := range m {
			delete(m, other)
			break
		}
	}
	m[key] = value
}

// estimate sets the expected wait of each waiter of a lock. It assumes that every hold lasts the
// average time, and ignores overdue holders. Shared locks get no estimate, because it is unknown
// how many waiters will be granted together.
func (h *holdTimes) estimate(l *linkpb.LockInfo, now time.Duration) {
	usual := h.usual[l.Lock]
	if len(l.Queue) == 0 || usual.holds == 0 {
		return
	}
	var left []time.Duration // until each holder is done
	for _, holder := range l.HeldBy {
		began, known := h.began[holdKey{l.Lock, holder.Holder.GetToken()}]
		if known && began+usual.mean > now {
			left = append(left, began+usual.mean-now)
		}
	}
	if len(left) == 0 {
		return
	}
	slices.Sort(left)
	for i, w := range l.Queue {
		if w.Waiter.GetMode() != l.Holder.GetMode() {
			return
		}
		wait := left[i%len(left)] + time.Duration(i/len(left))*usual.mean
		w.ExpectedWaitNanos = uint64(max(wait.Round(time.Second), time.Second))
	}
}
