package sim

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestRestores runs clusters whose disks are restored from older backups or copied to other
// hosts. It runs RAFTLOCK_RESTORES clusters, one after the other. The first seed is
// RAFTLOCK_SEED. Those with an odd seed have slow disks.
func TestRestores(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_RESTORES", 2); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := NewCluster(New(t, seed), ScheduleConfig())
				defer c.Close()
				s := RunRestores(c, time.Duration(seed%2)*400*time.Millisecond)
				t.Log(s.Faults)
			})
		})
	}
}
