package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// An interface that holds a nil *Instruments is not nil itself. It must still work,
// and measure nothing.
func TestNoMetricsIsNone(t *testing.T) {
	var none *telemetry.Instruments
	var m measure.Recorder = none
	m.Acquired(measure.Granted)
	m.Renewed(1)
}

// Counting blocks the sessions. So an agent counts them at most ten times a second,
// however often it is scraped.
func TestScrapesShareACount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		readings := 0
		a := lonely(t, &slowStore{files: map[string][]byte{}}, func() time.Duration {
			readings++ // each count reads the clock twice: for the sessions, and for the plain holds
			return 0
		})
		readings = 0
		for range 10 {
			for range 100 {
				a.observed()
			}
			time.Sleep(censusAge)
		}
		if readings != 2*10 {
			t.Errorf("the clock was read %d times in a second, want twice for each of 10 counts", readings)
		}
	})
}
