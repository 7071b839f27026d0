package tenant

import (
	"errors"
	"slices"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func (a *agent) awaitOutlook(text string) {
	a.t.Helper()
	await(a.t, text, func() bool { return strings.Contains(strings.Join(a.status().Outlook, "\n"), text) })
}

func TestSortedPrefixesChangeNoName(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 1, map[string]string{"shop": "locks: [shop/, migrations/]"})
	server, old := c.servers[0], c.sidecar("shop", "old")
	old.lock("report", longTTL)
	sorted := "locks: [migrations/, shop/]"
	must(t, c.Tenants.Set(map[string]string{"shop": sorted}))
	server.awaitOutlook(`if the list was reordered`)
	c.sidecar("shop", "early").expect(exitLater, "is held by", "run", "--try", "report", "--", "true")

	server.Kill() // the next leader learns the prefix from the sidecars
	must(t, c.Tenants.Set(map[string]string{"shop": sorted + ", confirm-first-prefix: migrations/"}))
	server.Restart(t)
	server.awaitOutlook(`list "shop/" first again`)
	c.sidecar("shop", "new").expect(exitLater, "is held by", "run", "--try", "report", "--", "true")
}

func TestANewServerChangesNoName(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	original := map[string]string{"shop": "locks: [shop/, migrations/]"}
	c := &cluster{t: t, Cluster: devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Tenants: original})}
	first, old := &agent{c.Hosts[0], t}, c.sidecar("shop", "old")
	old.expect(0, "", "acquire", "report", "--ttl", "1h")
	old.Kill() // so it tells the next leader nothing

	must(t, c.Tenants.Set(map[string]string{"shop": "locks: [migrations/]"}))
	second := &agent{c.AddHost(t), t}
	second.awaitOutlook("it would refuse new sidecars")
	first.expect(0, "", "admin", "drain")
	first.Kill()
	address := second.Flags[slices.Index(second.Flags, "--bind")+1]
	sidecar := c.start("new", c.Tenants.SidecarFlags("shop", address)...)
	sidecar.expect(exitDenied, "changes the first prefix of shop", "run", "report", "--", "true")

	must(t, c.Tenants.Set(original))
	await(t, "the login", func() bool { _, err := sidecar.Client.Get(limited(t), "report"); return err == nil })
	sidecar.expect(exitLater, "is held by", "run", "--try", "report", "--", "true")
}

func TestLeftoversAreReportedAndCanBeReleased(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 1, map[string]string{"shop": "locks: [shop/, jobs/]", "shop2": ""})
	server, shop, gone := c.servers[0], c.sidecar("shop", "a"), c.sidecar("shop2", "b")
	gone.expect(0, "", "run", "--hold-at-least", "720h", "kept", "--", "true")
	gone.expect(0, "", "acquire", "plain", "--owner", "job", "--ttl", "24h")
	server.lock("jobs/weekly", longTTL)
	own, moved := shop.lock("own", longTTL), shop.lock("/jobs/nightly", longTTL)
	waiter, waited := shop.session(longTTL), make(chan error, 1)
	go func() {
		_, err := waiter.Lock(t.Context(), "/jobs/weekly")
		waited <- err
	}()
	await(t, "the wait", func() bool { info, _ := server.Client.Get(limited(t), "jobs/weekly"); return info.Waiters == 1 })

	must(t, c.Tenants.Set(map[string]string{"shop": "", "bank": "locks: [bank/, jobs/]"}))
	await(t, "the end of the wait", func() bool { return len(waited) > 0 })
	if err := <-waited; !errors.Is(err, raftlock.ErrCancelled) || !moved.Valid() {
		t.Errorf("the wait ended with %v; the hold is valid: %t", err, moved.Valid())
	}
	server.expect(0, `(?s)shop holds locks outside its prefixes \(1, .*shop2 is not in the tenants file, but holds locks \(2, `, "status")
	server.expect(0, "2 holds match: 2 with a session", "admin", "force-release", "--tenant", "shop", "--dry-run")
	server.expect(0, "freed: 1 hold", "admin", "force-release", "--tenant", "shop", "--pattern", "jobs/*", "--now", "--yes")
	server.expect(0, "freed: 2 holds", "admin", "force-release", "--tenant", "shop2", "--now", "--yes")
	await(t, "a clean status", func() bool { return !strings.Contains(strings.Join(server.status().Outlook, ""), "holds locks") })
	must(t, own.Unlock(limited(t)))
}
