package tenant

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

// The steps are those of docs/upgrade.md. The sidecar changes last, so each version of it meets a leader
// of the other.
func TestATenantKeepsItsLockThroughAnUpgradeAndARollback(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	old := released.Previous().Programs(t, "../..")
	c := startClusterOf(t, old, 3, map[string]string{"shop": ""})
	shop := c.sidecar("shop", "web")
	held := shop.lock("report", time.Minute)
	for _, programs := range []string{bin, old} {
		for _, a := range append(c.servers, shop) {
			a.Bin = programs
			a.Restart(t)
			await(t, a.Name+" to be healthy", func() bool { return a.Command("raftlock", "status").Run() == nil })
			must(t, shop.lock("other", time.Minute).Unlock(limited(t)))
		}
	}
	_, err := held.Token()
	must(t, err)
	must(t, held.Unlock(limited(t)))
}
