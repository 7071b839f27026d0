package tenant

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	exitUsage, exitLater, exitDenied = 64, 75, 77
	// longTTL outlasts a test, so a lock that is free again was released.
	longTTL = 10 * time.Minute
)

func TestTenantsMeetOnlyUnderSharedNames(t *testing.T) {
	c := startCluster(t, 1, map[string]string{"shop": "locks: [shop/, both/]", "bank": "locks: [bank/, both/]"})
	shop, bank, server := c.sidecar("shop", "a"), c.sidecar("bank", "b"), c.servers[0]
	shop.lock("report", longTTL)
	bank.lock("report", longTTL)
	shop.lock("/both/x", longTTL)
	bank.expect(exitLater, `held by .*@shop/a`, "run", "--try", "/both/x", "--", "true")
	bank.expect(0, `^job\n$`, "run", "job", "--", "sh", "-c", "echo $RAFTLOCK_LOCK")
	shop.expect(0, `^[^\n]*\nreport [^\n]*shop/a[^\n]*\n$`, "ls")
	bank.expect(0, `\n/both/x `, "ls", "/both/")
	server.expect(0, `(?s)bank/report.*both/x.*shop/report`, "ls")
	c.sidecar("shop", "moved", "--prefix", "").expect(exitLater, `held by`, "run", "--try", "shop/report", "--", "true")

	shop.expect(exitDenied, `bank/report`, "run", "/bank/report", "--", "true")
	shop.expect(exitDenied, `bank/report`, "get", "/bank/report")
	shop.expect(exitDenied, `bank/report`, "acquire", "/bank/report", "--owner", "o")
	shop.expect(exitUsage, `write "report"`, "run", "/shop/report", "--", "true")
	shop.expect(exitDenied, `cannot administer`, "admin", "voters", "3")
	shop.expect(exitDenied, `cannot administer`, "snapshot", "save", filepath.Join(c.Dir, "backup"))
	shop.expect(0, `(?s)healthy: +yes.*shop/a, tenant.*"shop/\*", "both/\*".*2 of 500 sidecars`, "status")
	shop.expect(0, `^NAME[^\n]*\nshop/a +tenant [^\n]*\n$`, "members")

	web := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", shop.Socket) }}}
	for _, q := range [][3]string{
		{"/locks/acquire", `{"key": "json", "owner": "o", "ttl": "1m"}`, `"key":"json"`},
		{"/locks/acquire", `{"key": "/bank/x", "owner": "o", "ttl": "1m"}`, `DENIED`},
		{"/locks/release", `{"key": "json", "owner": "o"}`, `"key":"json"`},
	} {
		r, err := web.Post("http://localhost"+q[0], "application/json", strings.NewReader(q[1]))
		must(t, err)
		body, _ := io.ReadAll(r.Body)
		if _ = r.Body.Close(); !strings.Contains(strings.ReplaceAll(string(body), " ", ""), q[2]) {
			t.Errorf("%q: got %s", q, body)
		}
	}
	bank.expect(0, ``, "admin", "force-release", "--now", "--yes", "/both/x")
	bank.lock("/both/x", longTTL)
}

func TestAPodIsToldWhyItIsRefused(t *testing.T) {
	c := startCluster(t, 1, map[string]string{"shop": "quotas: {sidecars: 1, memory: 64KiB}", "slow": "quotas: {requests-per-second: 5}"})
	token := filepath.Join(c.Dir, "guess.token")
	must(t, os.WriteFile(token, []byte("guess"), 0o600))
	guess := c.sidecar("guess", "guess")
	flags := c.Tenants.SidecarFlags("shop", c.Addresses...)
	flags[len(flags)-1] = "sha256:" + strings.Repeat("0", 64)
	for cause, a := range map[string]*agent{"token": guess, "--server-pin": c.start("pin", flags...)} {
		a.expect(exitDenied, cause, "run", "x", "--", "true")
		a.expect(exitDenied, cause, "get", "x")
		a.expect(exitDenied, cause, "admin", "force-release", "x")
		a.expect(1, "healthy: +no: .*"+cause, "status")
	}
	must(t, os.Link(filepath.Join(c.Dir, "shop.token"), token+".new"))
	must(t, os.Rename(token+".new", token))
	await(t, "the new token", func() bool { return guess.status().HasQuorum })
	c.sidecar("shop", "second").expect(exitLater, `quota "sidecars"`, "get", "x")

	slow := c.sidecar("slow", "slow")
	for _, q := range []struct {
		at    *agent
		want  error
		quota string
	}{{guess, raftlock.ErrLimit, "memory"}, {slow, raftlock.ErrRateLimited, "requests-per-second"}} {
		s := q.at.session(longTTL)
		first, err := s.TryLock(limited(t), "first")
		must(t, err)
		for i := 0; err == nil && i < 1000; i++ {
			_, err = s.TryLock(limited(t), fmt.Sprint(i))
		}
		if !errors.Is(err, q.want) || !strings.Contains(err.Error(), q.quota) || !first.Valid() {
			t.Errorf("got %v, want the quota %s, and to keep the first lock", err, q.quota)
		}
		must(t, first.Unlock(limited(t)))
	}
}

// holder starts a process that holds a lock.
func holder(a *agent, lock string) *devagent.Process {
	p := devagent.Run(a.t, a.Command("raftlock", "run", "--ttl", longTTL.String(), lock, "--", "sleep", "600"))
	await(a.t, "the holder", func() bool { info, _ := a.Client.Get(limited(a.t), lock); return info.Held })
	return p
}

func TestLocksOutliveLeadersAndSidecarsButNotProcesses(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 3, map[string]string{"shop": ""})
	direct, balanced := c.sidecar("shop", "direct"), c.start("balanced", c.Tenants.SidecarFlags("shop", c.balance())...)
	locks := map[string]*raftlock.Lock{"a": direct.lock("a", longTTL), "b": balanced.lock("b", longTTL)}

	c.Leader(t).Kill()
	holder(balanced, "dies").Kill()
	direct.lock("dies", longTTL)

	orphan := holder(direct, "orphan")
	direct.Kill()
	orphan.Kill()
	direct.Restart(t)
	balanced.lock("orphan", longTTL)

	for name, l := range locks {
		token, lost := l.Token()
		info, err := direct.Client.Get(limited(t), name)
		if lost != nil || err != nil || info.Token != token {
			t.Errorf("%s: %v, %v, %+v", name, lost, err, info)
		}
		must(t, l.Unlock(limited(t)))
	}
}

func TestTheHoldsOfARemovedTenantExpire(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 1, map[string]string{"shop": "", "bank": ""})
	shop := c.sidecar("shop", "a")
	held := shop.lock("x", 5*time.Second)
	must(t, c.Tenants.Set(map[string]string{"bank": ""}))
	if c.servers[0].lock("shop/x", longTTL); held.Valid() {
		t.Error("two holders")
	}
	shop.expect(exitDenied, "token", "run", "x", "--", "true")
}

func TestASidecarFollowsARecoveryAndNeverReturns(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 3, map[string]string{"shop": ""})
	shop := c.sidecar("shop", "a")
	held := shop.lock("before", 5*time.Second)
	before, err := held.Token()
	must(t, err)
	must(t, held.Unlock(limited(t)))
	old := shop.status().ClusterID

	c.servers[1].Kill()
	c.servers[2].Kill()
	await(t, "NO_QUORUM", func() bool { return shop.status().Reach == "NO_QUORUM" })
	// The command is refused until the others count as lost. Then it waits for the agent's restart.
	recovery := devagent.Run(t, exec.Command("sh", "-c", `until "$0"/raftlock admin recover --yes --now --admin-socket "$1"; do sleep 1; done`, bin, c.servers[0].AdminSocket))
	await(t, "the agent's exit", func() bool { return strings.Contains(c.servers[0].Log(), "start the agent again") })
	recovery.Kill()
	c.servers[0].Restart(t)
	await(t, "the new cluster", func() bool { s := shop.status(); return s.HasQuorum && s.ClusterID != old })
	if after, _ := shop.lock("after", longTTL).Token(); after <= before {
		t.Errorf("token %d after %d", after, before)
	}

	for _, a := range []*agent{c.servers[0], shop} {
		a.Kill()
	}
	for _, a := range slices.Concat(c.servers[1:], []*agent{shop}) {
		a.Restart(t)
	}
	await(t, "the old cluster's refusal", func() bool { return strings.Contains(shop.status().Doing, old+":") })
}
