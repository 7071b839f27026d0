package sim

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestDisasters runs RAFTLOCK_DISASTERS schedules in which restored disks lose entries. The first seed is RAFTLOCK_SEED.
func TestDisasters(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_DISASTERS", 2); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := New(t, seed)
				c := NewCluster(w, DisasterConfig(w))
				defer c.Close()
				s := RunDisasters(c)
				t.Log(c.cfg.Voters, "voters", w.Now(), s.Faults, c.Checks.Counts())
			})
		})
	}
}
