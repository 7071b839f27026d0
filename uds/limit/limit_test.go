package limit

import (
	"strings"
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
	leave, _, ok := enter(l, "a", "", 0)
	_, _, ok2 := enter(l, "a", "", 0)
	if !ok || !ok2 {
		t.Fatal("refused below the limit")
	}
	if _, later, ok := enter(l, "a", "", 0); ok || later <= 0 {
		t.Fatalf("three at once: %v, later %v", ok, later)
	}
	if _, ok := l.Admit("a", "", 0); !ok {
		t.Error("a request on a session's stream is refused because of others")
	}
	if _, _, ok := enter(l, "b", "", 0); !ok {
		t.Error("another identity is refused for it")
	}
	leave()
	if _, _, ok := enter(l, "a", "", 0); !ok {
		t.Error("room is not given back")
	}
}

func TestRefusedForRateIsNotUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Rate: 1, Burst: 1, Concurrent: 1})
		leave, _, _ := l.Enter("a", "", 0)
		leave()
		if _, _, ok := enter(l, "a", "", 0); ok {
			t.Fatal("past the rate")
		}
		time.Sleep(time.Second)
		if _, _, ok := enter(l, "a", "", 0); !ok {
			t.Error("refused requests are counted as under way")
		}
	})
}

func TestOffIsAny(t *testing.T) {
	l := New(Config{Rate: Off, Burst: Off, Concurrent: Off})
	for range 100_000 {
		if _, _, ok := enter(l, "a", "", 0); !ok {
			t.Fatal("refused")
		}
	}
}

func BenchmarkEnter(b *testing.B) {
	l := New(Config{Rate: RateDefault, Burst: BurstDefault, Concurrent: ConcurrentDefault})
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if leave, _, ok := enter(l, "uid:1000", "", 0); ok {
				leave()
			}
		}
	})
}

// enter is Enter, for tests that do not ask which limit was reached.
func enter(l *Limiter, identity, command string, pid int32) (leave func(), later time.Duration, ok bool) {
	leave, later, reached := l.Enter(identity, command, pid)
	return leave, later, reached == ""
}

func TestARefusalNamesOnlyTheLimitThatWasReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Rate: 10, Burst: 1, Concurrent: 1})
		leave, _, _ := l.Enter("a", "", 0)
		if _, _, got := l.Enter("a", "", 0); !strings.Contains(got, "1 requests in flight (--limit-concurrent)") || strings.Contains(got, "--limit-rate") {
			t.Errorf("with a request in flight: %q", got)
		}
		leave()
		const want = "one user may make 10 requests per second (--limit-rate) in bursts of up to 1 (--limit-burst)"
		if _, _, got := l.Enter("a", "", 0); got != want || l.Limits() != want {
			t.Errorf("above the rate: %q and %q", got, l.Limits())
		}
	})
}
