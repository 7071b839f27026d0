package load

import (
	"os"
	"syscall"
	"testing"
	"time"
)

func TestCPUTimeAgreesWithGetrusage(t *testing.T) {
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			t.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	const tick = 20 * time.Millisecond // some kernels count no more exactly
	for used() < 3*tick {
	}
	before := used()
	got, err := CPUTime(os.Getpid())
	if after := used(); err != nil || got < before-tick || got > after+tick {
		t.Errorf("got %v, %v; want %v to %v", got, err, before, after)
	}
}

func TestQuantiles(t *testing.T) {
	var hundred []time.Duration
	for i := range 100 {
		hundred = append(hundred, time.Duration(i+1))
	}
	for name, c := range map[string]struct {
		of      []time.Duration
		percent int
		want    time.Duration
	}{
		"median":        {hundred, 50, 50},
		"99 of 100":     {hundred, 99, 99},
		"99 of 10":      {hundred[:10], 99, 10},
		"of one":        {hundred[:1], 50, 1},
		"of none":       {nil, 50, 0},
		"least of some": {hundred, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if got := quantile(c.of, c.percent); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}

func TestGrantOnItsWayEndsNoFailover(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	s := Sample{Grants: [][]time.Time{
		{at(0), at(18), at(21), at(30), at(32)},
		{at(19), at(28), at(30)},
	}}
	if got := s.ResumedAfter(at(20)); !got.Equal(at(28)) {
		t.Errorf("resumed at second %d, want 28", got.Unix())
	}
}

func TestLaterStallIsNoFailover(t *testing.T) {
	at := time.UnixMilli
	s := Sample{Grants: [][]time.Time{{at(0), at(100), at(150), at(200), at(250), at(400)}}}
	if got := s.ResumedAfter(at(20)); !got.Equal(at(100)) {
		t.Errorf("resumed at %d ms, want 100", got.UnixMilli())
	}
}

func TestFirstGrantCanEndAFailover(t *testing.T) {
	at := time.UnixMilli
	s := Sample{Grants: [][]time.Time{{at(100), at(105)}}}
	if got := s.ResumedAfter(at(20)); !got.Equal(at(100)) {
		t.Errorf("resumed at %d ms, want 100", got.UnixMilli())
	}
}
