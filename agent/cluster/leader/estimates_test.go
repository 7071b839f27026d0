package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// history is what a leader has seen of the holds of the lock "x".
type history struct {
	times holdTimes
	now   time.Duration
}

func (h *history) change(what linkpb.LockChange_What, token uint64, mode command.Mode) {
	h.times.note(&linkpb.LockChanges{Changes: []*linkpb.LockChange{{What: what, Lock: "x", Holder: &command.Holder{Token: token, Mode: mode}}}}, h.now)
}

// expected returns the estimates for waiters while these tokens hold the lock.
func (h *history) expected(mode command.Mode, waiters int, tokens ...uint64) (out []time.Duration) {
	l := &linkpb.LockInfo{Lock: "x", Holder: &command.Holder{Mode: mode}}
	for _, token := range tokens {
		l.HeldBy = append(l.HeldBy, &linkpb.LockHolder{Holder: &command.Holder{Token: token, Mode: mode}})
	}
	for range waiters {
		l.Queue = append(l.Queue, &linkpb.LockWaiter{Waiter: &command.Holder{Mode: mode}})
	}
	h.times.estimate(l, h.now)
	for _, w := range l.Queue {
		out = append(out, time.Duration(w.ExpectedWaitNanos)/time.Second)
	}
	return out
}

// The expected wait comes from how long the lock was held lately. Without that, there is none.
func TestExpectedWait(t *testing.T) {
	const taken, freed = linkpb.LockChange_WHAT_TAKEN, linkpb.LockChange_WHAT_FREED
	const exclusive, shared, permit = command.Mode_MODE_EXCLUSIVE, command.Mode_MODE_SHARED, command.Mode_MODE_PERMIT
	h := &history{times: newHoldTimes()}
	want := func(what string, got []time.Duration, want ...time.Duration) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	h.change(taken, 1, exclusive)
	h.now += 20 * time.Second
	want("no hold has ended yet", h.expected(exclusive, 1, 1), 0)
	h.change(freed, 1, exclusive)
	h.change(taken, 2, exclusive)
	want("one hold of 20 s", h.expected(exclusive, 3, 2), 20, 40, 60)
	h.now += 15 * time.Second
	want("15 s later", h.expected(exclusive, 2, 2), 5, 25)
	h.now += 25 * time.Second
	want("it lasts longer than usual", h.expected(exclusive, 2, 2), 0, 0)
	want("it is held for", []time.Duration{h.times.heldFor(holdKey{"x", 2}, h.now), h.times.heldFor(holdKey{"x", 1}, h.now)}, 40*time.Second, 0)
	h.change(freed, 2, exclusive)
	h.change(taken, 3, permit)
	want("holds of 20 s and 40 s", h.expected(permit, 1, 3), 30)
	h.now += 10 * time.Second
	h.change(taken, 4, permit)
	want("two permits", h.expected(permit, 3, 3, 4), 20, 30, 50)
	want("an earlier leader saw the beginning", h.expected(permit, 1, 9), 0)
	h.change(taken, 5, shared)
	want("a shared lock", h.expected(shared, 1, 5), 0)

	h.times.note(&linkpb.LockChanges{Missed: true}, h.now)
	want("the end may have been missed", h.expected(permit, 1, 3, 4), 0)
	for i := range 2 * holdTimesMax {
		set(h.times.usual, fmt.Sprint(i), usualTime{})
	}
	if n := len(h.times.usual); n != holdTimesMax {
		t.Errorf("it remembers %d locks", n)
	}
}
