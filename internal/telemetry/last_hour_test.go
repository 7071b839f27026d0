package telemetry

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

func TestLastHour(t *testing.T) {
	if buckets := len(bucketsOfMinute{}.counts); buckets != len(quickBounds)+1 {
		t.Fatalf("%d buckets for %d bounds", buckets, len(quickBounds))
	}
	i := &Instruments{}
	now := time.Unix(1_000_000*60, 0).Add(30 * time.Second)
	for n := range 200 {
		took := 300 * time.Microsecond
		if n >= 190 {
			took = 2 * time.Second
		}
		i.hour.record(now.Add(-time.Hour), took) // too old
		i.hour.record(now.Add(-time.Minute), took)
	}
	i.hour.record(now, time.Minute)
	all := i.LastHour(now)
	if len(all) != 60 || all[0].Count != 0 || !all[59].Start.Equal(now.Truncate(time.Minute)) {
		t.Fatalf("%d minutes: %+v", len(all), all)
	}
	if m := all[58]; m.Count != 200 || m.Median < 250*time.Microsecond || m.Median > 500*time.Microsecond || m.Slow < time.Second || m.Slow > 2500*time.Millisecond {
		t.Errorf("the minute before: %+v", m)
	}
	if m := all[59]; m.Count != 1 || m.Slow != 10*time.Second {
		t.Errorf("this minute: %+v", m)
	}
	if got := (*Instruments)(nil).LastHour(now); len(got) != 0 {
		t.Errorf("of no instruments: %+v", got)
	}
	if n := testing.AllocsPerRun(100, func() { i.AcquireAnswered(noCall, measure.Granted, time.Millisecond) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
