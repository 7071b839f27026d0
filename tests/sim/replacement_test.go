package sim

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestReplacement runs clusters whose hosts are lost and replaced. It runs
// RAFTLOCK_REPLACEMENTS clusters, one after the other. The first seed is RAFTLOCK_SEED.
func TestReplacement(t *testing.T) {
	needs.Only(t, "search")
	needs.Long(t)
	t.Parallel()
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_REPLACEMENTS", 3); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := New(t, seed)
				c := NewCluster(w, varied(w, ReplacementConfig(w)))
				defer c.Close()
				s := RunReplacement(c)
				t.Log(w.Now(), s.Faults, c.Checks.Counts())
			})
		})
	}
}
