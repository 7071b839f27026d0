package limit

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Rate: 10, Burst: 3, Concurrent: Off})
		for i := range 3 {
			if _, ok := l.Admit("a", "", 0); !ok {
				t.Fatalf("request %d of a burst is refused", i+1)
			}
		}
		for range 5 { // a refused request uses up nothing
			if later, ok := l.Admit("a", "", 0); ok || later != 100*time.Millisecond {
				t.Fatalf("past the burst: %v, later %v", ok, later)
			}
		}
		if _, ok := l.Admit("b", "", 0); !ok {
			t.Error("another identity is refused for it")
		}
		if _, ok := l.Renew("a", "", 0); !ok {
			t.Error("a renewal is refused because of other requests")
		}
		time.Sleep(100 * time.Millisecond)
		if _, ok := l.Admit("a", "", 0); !ok {
			t.Error("refused when it came back at the time it was told")
		}
		if _, ok := l.Admit("a", "", 0); ok {
			t.Error("more than the rate")
		}
	})
}

func TestConcurrent(t *testing.T) {
	l := New(Config{Rate: Off, Burst: Off, Concurrent: 2})
	leave, _, ok := l.Enter("a", "", 0)
	_, _, ok2 := l.Enter("a", "", 0)
	if !ok || !ok2 {
		t.Fatal("refused below the limit")
	}
	if _, later, ok := l.Enter("a", "", 0); ok || later <= 0 {
		t.Fatalf("three at once: %v, later %v", ok, later)
	}
	if _, ok := l.Admit("a", "", 0); !ok {
		t.Error("a request on a session's stream is refused because of others")
	}
	if _, _, ok := l.Enter("b", "", 0); !ok {
		t.Error("another identity is refused for it")
	}
	leave()
	if _, _, ok := l.Enter("a", "", 0); !ok {
		t.Error("room is not given back")
	}
}

func TestRefusedForRateIsNotUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Rate: 1, Burst: 1, Concurrent: 1})
		leave, _, _ := l.Enter("a", "", 0)
		leave()
		if _, _, ok := l.Enter("a", "", 0); ok {
			t.Fatal("past the rate")
		}
		time.Sleep(time.Second)
		if _, _, ok := l.Enter("a", "", 0); !ok {
			t.Error("refused requests are counted as under way")
		}
	})
}

func TestOffIsAny(t *testing.T) {
	l := New(Config{Rate: Off, Burst: Off, Concurrent: Off})
	for range 100_000 {
		if _, _, ok := l.Enter("a", "", 0); !ok {
			t.Fatal("refused")
		}
	}
}

func BenchmarkEnter(b *testing.B) {
	l := New(Config{Rate: RateDefault, Burst: BurstDefault, Concurrent: ConcurrentDefault})
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if leave, _, ok := l.Enter("uid:1000", "", 0); ok {
				leave()
			}
		}
	})
}

// The error of a refused request names the limits, with their numbers and flags.
func TestLimitsAreNamed(t *testing.T) {
	for want, c := range map[string]Config{
		"one user may make 10 requests per second (--limit-rate) in bursts of up to 5 (--limit-burst), and have 3 in flight (--limit-concurrent)" + lasting: {Rate: 10, Burst: 5, Concurrent: 3},
		"one user may make 10 requests per second (--limit-rate) in bursts of up to 5 (--limit-burst)":                                                      {Rate: 10, Burst: 5, Concurrent: Off},
		"one user may have 3 requests in flight (--limit-concurrent)" + lasting:                                                                             {Rate: Off, Burst: Off, Concurrent: 3},
	} {
		if got := New(c).Limits(); got != want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
