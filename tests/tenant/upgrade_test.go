package tenant

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/released"
)

// The steps are those of docs/upgrade.md. The sidecar changes last, so each version of it meets a leader
// of the other.
func TestATenantKeepsItsLockThroughAnUpgradeFromOldReleasesAndARollback(t *testing.T) {
	t.Parallel()
	for _, r := range released.Since(t, "0.4.0") {
		t.Run(r.Version, func(t *testing.T) { upgradeAndRollBack(t, r.Programs(t, "../..")) })
	}
}

func upgradeAndRollBack(t *testing.T, old string) {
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
