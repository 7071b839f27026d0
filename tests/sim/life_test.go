package sim

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestLife runs clusters at the pace of real use, one after the other. It stops when they have
// lived for RAFTLOCK_HOURS of virtual time together (default: 1).
func TestLife(t *testing.T) {
	needs.Only(t, "search")
	t.Parallel()
	hours := time.Duration(setting(t, "RAFTLOCK_HOURS", 1)) * time.Hour
	if testing.Short() {
		hours /= 4
	}
	seed := setting(t, "RAFTLOCK_SEED", rand.Uint64N(1<<40))
	t.Logf("%v from seed %d", hours, seed)
	sum := newTotals()
	for ran := true; ran && sum.virtual < hours && !t.Failed(); seed++ {
		ran = false // stays false, which ends the loop, if -run names other seeds
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			ran = true
			begun := time.Now()
			synctest.Test(t, func(t *testing.T) {
				w := New(t, seed)
				c := NewCluster(w, varied(w, ScheduleConfig()))
				defer c.Close()
				sum.add(RunLife(c))
			})
			sum.took(time.Since(begun))
		})
	}
	sum.print(t)
}
