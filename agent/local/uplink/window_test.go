package uplink

import (
	"testing"
	"time"
)

// fill sends what the window allows, and returns how many that are.
func fill(w *window) (n int) {
	for ; w.HasRoom(); n++ {
		w.Sent()
	}
	return n
}

// rounds keeps the window full. The acquires of a round are answered together, after the time that took
// returns for their number. It returns the number of the last round.
func rounds(w *window, count int, took func(n int) time.Duration) (n int) {
	for range count {
		n = fill(w)
		for range n {
			w.Committed(took(n), true)
		}
	}
	return n
}

func always(d time.Duration) func(int) time.Duration { return func(int) time.Duration { return d } }

func near() *window {
	var w window
	w.Sent()
	w.Committed(2*time.Millisecond, false)
	return &w
}

func TestWindowFollowsWhatTheLeaderCanDo(t *testing.T) {
	for _, perSecond := range []int{300, 1000, 10_000} {
		took := func(n int) time.Duration {
			return 2*time.Millisecond + time.Duration(n)*time.Second/time.Duration(perSecond)
		}
		if got := took(rounds(near(), 20, took)); got < delayUsual*9/10 || got > delayUsual*11/10 {
			t.Errorf("at %d a second, an acquire takes %v", perSecond, got)
		}
	}
}

func TestWindowIsLargeFarFromTheLeader(t *testing.T) {
	var w window
	if n := rounds(&w, 3, always(600*time.Millisecond)); n < 1024 {
		t.Errorf("the third round has %d acquires", n)
	}
}

func TestUnusedRoomIsNotKept(t *testing.T) {
	w := near()
	if n := rounds(w, 20, always(2*time.Millisecond)); n != windowMax {
		t.Fatalf("the window grew to %d", n)
	}
	w.Sent()
	w.Committed(2*time.Millisecond, false)
	if n := fill(w); n > windowFirst+2 {
		t.Errorf("after a pause, %d acquires are sent at once", n)
	}
}

func TestWindowGrowsAgainIfItIsNotTheCause(t *testing.T) {
	if n := rounds(near(), 30, always(800*time.Millisecond)); n < windowFirst {
		t.Errorf("with a slow disk, the window is %d", n)
	}
}

// Here the cause is the load of other hosts.
func TestWindowStaysSmallIfCallersCannotWaitThatLong(t *testing.T) {
	w := near()
	w.GaveUp(time.Second)
	if n := rounds(w, 30, always(800*time.Millisecond)); n != windowMin {
		t.Errorf("the window is %d", n)
	}
}
