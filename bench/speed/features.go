package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/bench/load"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

// feature is measured at its usual size, and at a hundred times that. A feature without a unit has no size.
type feature struct {
	name    string
	usual   int
	unit    string
	measure func(*trial)
	etcd    bool // bench/others has the same feature
}

var features = []feature{
	{"locks", 1000, "held locks", manyLocks, true},
	{"plain", 100, "plain locks", plainLocks, false},
	{"kept", 100, "locks kept for a minimum time", keptLocks, false},
	{"shared", 40, "readers", func(t *trial) { holders(t, raftlock.PlainAcquire{Shared: true}) }, false},
	{"permits", 40, "permits", func(t *trial) { holders(t, raftlock.PlainAcquire{Permits: t.size + 1}) }, false},
	{"several", 5, "locks at once", severalLocks, false},
	{"waits", 10, "waiters", waits, true},
	{"elections", 10, "candidates", elections, true},
	{"observers", 10, "observed elections", observers, false},
	{"reads", 1000, "held locks", reads, true},
	{"watches", 10, "watches", func(t *trial) { watches(t, t.voter()) }, true},
	{"forwarded-watches", 10, "watches", func(t *trial) { watches(t, t.forwarder()) }, false},
	{"history", 20, "ended holds", history, false},
	{"policies", 100, "rules", policies, false},
	{"tenants", 100, "tenants", manyTenants, false},
	{"audit", 0, "", func(t *trial) { t.voter("--audit-log", t.path("audit")); t.beside() }, false},
	{"metrics", 0, "", metrics, false},
	{"traces", 0, "", traces, false},
	{"go", 10, "held locks", goClient, false},
	{"python", 10, "held locks", func(t *trial) { pythonClient(t, "threads") }, false},
	{"asyncio", 10, "held locks", func(t *trial) { pythonClient(t, "asyncio") }, false},
	{"node", 10, "held locks", nodeClient, false},
	{"java", 10, "held locks", javaClient, false},
	{"json", 10, "held locks", jsonClient, false},
	{"cli", 10, "held locks", cliClient, true},
}

func manyLocks(t *trial) {
	if t.voter() {
		t.Once("take and keep, 256 at once", t.size, t.fill)
		t.Repeat(load.CostLock, 1, t.lock)
		t.beside()
	}
}

func plainLocks(t *trial) {
	t.voter()
	names := t.names()
	t.Once("acquire, 256 at once", t.size, func() error {
		return load.Each(t.size, func(i int) error {
			_, err := t.client.Acquire(t.ctx, raftlock.PlainAcquire{Lock: names[i], TTL: longTTL})
			return err
		})
	})
	t.Repeat(load.CostLock, 1, func() error { return t.plainOnce(raftlock.PlainAcquire{Lock: "plain", TTL: longTTL}) })
	t.beside()
}

func (t *trial) plainOnce(q raftlock.PlainAcquire) error {
	l, err := t.client.Acquire(t.ctx, q)
	if err == nil {
		_, err = t.client.Release(t.ctx, raftlock.PlainRelease{Lock: l.Name, Owner: l.Owner, Token: l.Token})
	}
	return err
}

func keptLocks(t *trial) {
	t.voter()
	names := t.names()
	t.Once("lock and release, 256 at once", t.size, func() error {
		return load.Each(t.size, func(i int) error { return t.lockOnce(names[i], raftlock.WithHoldAtLeast(longTTL)) })
	})
	t.beside()
}

// holders measures one lock with many holders.
func holders(t *trial, q raftlock.PlainAcquire) {
	q.Lock, q.TTL = "crowded", longTTL
	if t.voter() {
		t.OK(load.Each(t.size, func(int) error { _, err := t.client.Acquire(t.ctx, q); return err }))
		t.Repeat("one more holder, and its release", 1, func() error { return t.plainOnce(q) })
		t.beside()
	}
}

func severalLocks(t *trial) {
	t.voter()
	names := t.names()
	t.Repeat("LockAll and release, for each lock", t.size, func() error {
		locks, err := t.session.LockAll(t.ctx, names)
		if err != nil {
			return err
		}
		return locks.Unlock(t.ctx)
	})
}

// ring measures how a lock goes from one session to the next. A turn takes it, calls step, and releases it.
func (t *trial) ring(what string, turn func(context.Context, *raftlock.Client, *raftlock.Session, func()) error) {
	if !t.voter() {
		return
	}
	clients, sessions := make([]*raftlock.Client, t.size), make([]*raftlock.Session, t.size)
	for i := range t.size {
		if clients[i], sessions[i] = t.connect(); t.Err != nil {
			return
		}
	}
	next, _ := t.crowd(func(ctx context.Context, i int, step func()) (err error) {
		for err == nil {
			err = turn(ctx, clients[i], sessions[i], step)
		}
		return err
	})
	t.OK(load.Times(50, next)) // meanwhile, all join the queue
	t.Repeat(what, 1, next)
	t.beside()
}

func waits(t *trial) { t.ring(load.CostHandOff, waitTurn) }

func waitTurn(ctx context.Context, _ *raftlock.Client, s *raftlock.Session, step func()) error {
	l, err := s.Lock(ctx, "contested")
	if err != nil {
		return err
	}
	step()
	return l.Unlock(ctx)
}

func elections(t *trial) { t.ring(load.CostTerm, leadTurn) }

func leadTurn(ctx context.Context, c *raftlock.Client, s *raftlock.Session, step func()) error {
	e := election.New(c, s, "election")
	if err := e.Campaign(ctx, "address"); err != nil {
		return err
	}
	step()
	return e.Resign(ctx)
}

func observers(t *trial) {
	if !t.voter() {
		return
	}
	names := t.names()
	_, all := t.crowd(func(ctx context.Context, i int, step func()) error {
		e := election.New(t.client, t.session, names[i])
		if err := e.Campaign(ctx, "address"); err != nil {
			return err
		}
		for _, err := range e.Observe(ctx) {
			if err != nil {
				return err
			}
			step()
		}
		return nil
	})
	t.Once("campaign and observe", t.size, all)
	t.beside()
}

// reads has all that only looks at many locks: reads, lists, backups and scrapes.
func reads(t *trial) {
	if !t.voter() || !t.OK(t.fill()) {
		return
	}
	names, web, n := t.names(), t.web(), 0
	get := func(opts ...raftlock.ReadOption) error {
		n++
		_, err := t.client.Get(t.ctx, names[n%t.size], opts...)
		return err
	}
	t.Repeat(load.CostRead, 1, func() error { return get() })
	t.Repeat(load.CostStale, 1, func() error { return get(raftlock.Stale()) })
	list := func(f raftlock.Filter) error {
		for _, err := range t.client.Locks(t.ctx, f) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	t.Repeat(load.CostList, t.size, func() error { return list(raftlock.Filter{}) })
	t.Repeat("list of a prefix with one lock", 1, func() error { return list(raftlock.Filter{Prefix: names[0]}) })
	t.Repeat("list of contested locks, for each lock", t.size, func() error { return list(raftlock.Filter{Contested: true}) })
	t.Repeat("list in JSON, for each lock", t.size, func() error {
		for after := ""; ; {
			var page struct{ Next string }
			text, err := web("/locks?after="+url.QueryEscape(after), "")
			if err == nil {
				err = json.Unmarshal(text, &page)
			}
			if after = page.Next; err != nil || after == "" {
				return err
			}
		}
	})
	t.command(load.CostListCLI, t.size, "ls", "--all", "--socket", t.socket)
	t.command("ls --all --json, for each lock", t.size, "ls", "--all", "--json", "--socket", t.socket)
	t.command("ls --by-user, for each lock", t.size, "ls", "--by-user", "--socket", t.socket)
	t.command("status", 1, "status", "--want", "serving", "--socket", t.socket)
	t.command(load.CostBackup, t.size, "snapshot", "save", t.path("backup"), "--force", "--admin-socket", adminSocket(t.socket))
	t.Repeat(load.CostScrape, 1, func() error { _, err := web("/metrics", ""); return err })
}

// watches measures watches of different prefixes, and then as many of one prefix.
func watches(t *trial, started bool) {
	if !started {
		return
	}
	watch := func(prefix func(i int) string, counts ...raftlock.What) (all func() error) {
		_, all = t.crowd(func(ctx context.Context, i int, step func()) error {
			for change, err := range t.client.Watch(ctx, raftlock.WatchFilter{Prefix: prefix(i)}) {
				if err != nil {
					return err
				}
				if slices.Contains(counts, change.What) {
					step()
				}
			}
			return nil
		})
		return all
	}
	names := t.names()
	t.Once(load.CostWatch, t.size, watch(func(i int) string { return names[i] + "/" }, raftlock.Current))
	t.beside()
	t.cleanups[len(t.cleanups)-1]() // ends these watches
	all := watch(func(int) string { return "watched/" }, raftlock.Current, raftlock.Freed)
	t.OK(all())
	t.Repeat(load.CostDelivery, 2*t.size, func() error {
		if err := t.lockOnce("watched/lock"); err != nil {
			return err
		}
		return all()
	})
}

func history(t *trial) {
	names := t.names()
	if t.voter() && t.OK(load.Each(t.size, func(i int) error { return t.lockOnce(names[i]) })) {
		t.command("history, for each hold", t.size, "history", "--socket", t.socket)
		t.command("history of one lock", 1, "history", names[0], "--socket", t.socket)
		t.beside()
	}
}

func policies(t *trial) {
	file := t.write("policy.yaml", "rules:\n", func(i int) string {
		if i%2 == 0 {
			return fmt.Sprintf("- locks: team%d/*\n  who: user:%d\n  may: [take]\n", i/2, 100000+i)
		}
		return fmt.Sprintf("- locks: team%d/*\n  who: anyone\n  may: []\n", i/2)
	}, "- who: anyone\n  may: [take, read]\n")
	t.check("config check, for each rule", "--policy-file", file)
	t.voter("--policy-file", file)
	t.beside()
}

func manyTenants(t *trial) {
	file := t.write("tenants.yaml", "tenants:\n", func(i int) string { return fmt.Sprintf("  team%d:\n    locks: [team%d/]\n", i, i) },
		fmt.Sprintf("  shop:\n    tokens: [%q]\n    quotas: {requests-per-second: 100000}\n", tenants.Hash("shop")))
	pin, err := exec.CommandContext(t.ctx, t.cli, "tenant", "cert", t.path("cert"), t.path("cert.key")).Output()
	t.OK(err)
	t.OK(os.WriteFile(t.path("token"), []byte("shop"), 0o600))
	flags := []string{"--tenants-file", file, "--tenants-cert", t.path("cert"), "--tenants-key", t.path("cert.key")}
	t.check("config check, for each tenant", flags...)
	t.voter(flags...)
	t.beside()
	web := t.web()
	t.Repeat("scrape, for each tenant", t.size, func() error { _, err := web("/metrics", ""); return err })
	t.agent("tenant", "--role", "tenant", "--token-file", t.path("token"), "--server-pin", strings.TrimSpace(string(pin)), "--join", t.net.host(1))
	t.Repeat("lock and release at a tenant's sidecar", 1, t.lock)
}

// metrics measures an agent with as many patterns in --metrics-locks as it allows. The lock matches the last.
func metrics(t *trial) {
	var flags []string
	for i := range 31 {
		flags = append(flags, fmt.Sprintf("--metrics-locks=team%d=team%d/*", i, i))
	}
	t.voter(append(flags, "--metrics-locks=rest=*")...)
	t.beside()
}

// traces measures an agent that traces every request.
func traces(t *trial) {
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) { _, _ = io.Copy(io.Discard, q.Body) }))
	t.later(collector.Close)
	t.voter("OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL)
	t.beside()
}
