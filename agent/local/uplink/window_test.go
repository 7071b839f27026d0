package uplink

import (
	"testing"
	"time"
)

const lan = 2 * time.Millisecond

// rounds keeps the window full. The acquires of a round are answered together, with the timing that took
// returns for their number. It returns the number of the last round.
func rounds(w *window, count int, took func(n int) timing) (n int) {
	for range count {
		n = w.limit()
		for range n {
			t := took(n)
			t.ahead = n - 1
			w.committed(t, n, true)
		}
	}
	return n
}

func always(t timing) func(int) timing { return func(int) timing { return t } }

func near() *window {
	var w window
	w.committed(timing{onLink: lan}, 1, false)
	return &w
}

func TestWindowFollowsWhatTheLeaderCanDo(t *testing.T) {
	for _, perSecond := range []int{300, 1000, 10_000} {
		queue := func(n int) time.Duration { return time.Duration(n) * time.Second / time.Duration(perSecond) }
		for where, took := range map[string]func(int) timing{
			"at the leader": func(n int) timing { return timing{onLink: lan, queued: queue(n)} },
			"on the link":   func(n int) timing { return timing{onLink: lan + queue(n)} },
		} {
			if got := queue(rounds(near(), 20, took)); got < delayUsual*9/10 || got > delayUsual*11/10 {
				t.Errorf("at %d a second, an acquire queues for %v %s", perSecond, got, where)
			}
		}
	}
}

func TestWindowIsLargeFarFromTheLeader(t *testing.T) {
	for _, far := range []timing{{onLink: 600 * time.Millisecond}, {onLink: lan, replication: 600 * time.Millisecond}} {
		if n := rounds(&window{}, 3, always(far)); n < 1024 {
			t.Errorf("with %+v, the third round has %d acquires", far, n)
		}
	}
}

func TestUnusedRoomIsNotKept(t *testing.T) {
	w := near()
	if n := rounds(w, 20, always(timing{onLink: lan})); n != windowMax {
		t.Fatalf("the window grew to %d", n)
	}
	w.committed(timing{onLink: lan}, 1, false)
	if n := w.limit(); n > windowFirst+2 {
		t.Errorf("after a pause, %d acquires are sent at once", n)
	}
}

func TestSlowDisksDoNotShrinkTheWindow(t *testing.T) {
	if n := rounds(near(), 2, always(timing{onLink: lan, replication: 800 * time.Millisecond})); n < windowFirst {
		t.Errorf("the window is %d", n)
	}
}

func TestSlowDisksAllowALongerQueue(t *testing.T) {
	for replication, want := range map[time.Duration]int{100 * time.Millisecond: 150, 400 * time.Millisecond: 250, 5 * time.Second: 400} {
		n := rounds(near(), 20, func(n int) timing {
			return timing{onLink: lan, replication: replication, queued: time.Duration(n) * time.Millisecond}
		})
		if n < want-5 || n > want+5 {
			t.Errorf("with %v of replication, the window is %d, want about %d", replication, n, want)
		}
	}
}

func TestWindowGrowsAgainIfItIsNotTheCause(t *testing.T) {
	if n := rounds(near(), 30, always(timing{onLink: 800 * time.Millisecond})); n < windowFirst {
		t.Errorf("with a longer route, the window is %d", n)
	}
}

func TestWindowStaysSmallWhileOtherHostsFillTheQueue(t *testing.T) {
	if n := rounds(near(), 30, always(timing{onLink: lan, queued: 800 * time.Millisecond})); n != windowMin {
		t.Errorf("the window is %d", n)
	}
}

// batches is like rounds, but each round is sent at once, after the last one has been answered.
func batches(w *window, count int, took func(n int) timing) (n int) {
	for range count {
		n = w.limit()
		t := took(n)
		for t.ahead = range n {
			w.committed(t, n-t.ahead, true)
		}
	}
	return n
}

func TestOneFastRoundDoesNotKeepTheWindowSmall(t *testing.T) {
	const fast = 200 * time.Millisecond
	const usual = fast + delayUsual + fast/2 // compared with fast, it looks like the longest queue that is allowed
	w := &window{size: windowMin}
	batches(w, 1, always(timing{onLink: fast, replication: lan}))
	if n := batches(w, 10, always(timing{onLink: usual, replication: lan})); n < windowFirst {
		t.Errorf("the window is %d, and the round trip %v", n, w.roundTrip)
	}
}

func TestWhenAQueueMustNotRaiseTheRoundTrip(t *testing.T) {
	const ms = time.Millisecond
	for name, x := range map[string]struct {
		send                         func(*window, int, func(int) timing) int
		roundTrip, each, replication time.Duration
	}{
		"near leader":   {batches, lan, 5 * ms, lan},
		"large window":  {batches, 200 * ms, ms, lan},
		"steady stream": {rounds, 200 * ms, 5 * ms, lan},
	} {
		var w window
		w.committed(timing{onLink: x.roundTrip}, 1, false)
		x.send(&w, 100, func(n int) timing {
			return timing{onLink: x.roundTrip + time.Duration(n)*x.each, replication: x.replication}
		})
		if w.roundTrip != x.roundTrip {
			t.Errorf("%s: the round trip went from %v to %v, and the window is %d", name, x.roundTrip, w.roundTrip, w.limit())
		}
	}
}

func TestQueueOnASlowLinkStillLimitsTheWindow(t *testing.T) {
	const far = 200 * time.Millisecond
	for _, each := range []time.Duration{5 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond} {
		var w window
		w.committed(timing{onLink: far}, 1, false)
		n := batches(&w, 500, func(n int) timing { return timing{onLink: far + time.Duration(n)*each, replication: lan} })
		if n > 100 {
			t.Errorf("if each acquire adds %v, the window is %d", each, n)
		}
	}
}
