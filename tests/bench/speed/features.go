package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/sdk/go/locker"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// feature is measured at its usual size, and at a hundred times that or near its limit. Where the start of a command would
// hide growth at the usual size, there is a size between them.
type feature struct {
	name    string
	sizes   []int
	unit    string
	measure func(*trial)
}

var features = []feature{
	{"locks", []int{1000, 10_000, 100_000}, "held locks", byDefault(common, moreReads, patternReads, jsonClient)},
	{"plain", []int{160, 16_000}, "plain locks", byDefault(plainLocks)},
	{"kept", []int{100, 10_000}, "locks kept for a minimum time", byDefault(keptLocks)},
	{"shared", []int{40, 4000}, "readers", byDefault(holders(raftlock.PlainAcquire{Shared: true}))},
	{"permits", []int{40, 4000}, "holders of permits", byDefault(holders(raftlock.PlainAcquire{Permits: 4096}))},
	{"several", []int{5, 500}, "locks at once", byDefault(severalLocks)},
	{"waits", []int{10, 1000}, "waiters", byDefault(common)},
	{"elections", []int{10, 1000}, "candidates", byDefault(common)},
	{"observers", []int{10, 1000}, "observed elections", byDefault(observers)},
	{"watches", []int{10, 1000}, "watches of different prefixes", byDefault(common)},
	{"deliveries", []int{10, 1000}, "watches of one prefix", byDefault(common)},
	{"forwarded", []int{10, 1000}, "watches of one prefix at a forwarder", byDefault(forwarder, commonAs("deliveries"))},
	{"started", []int{10, 1000}, "watches of different prefixes at a forwarder", byDefault(forwarder, commonAs("watches"))},
	{"resumed", []int{3, 300}, "watches of one prefix at a forwarder", byDefault(forwarder, resumedWatches)},
	{"patterns", []int{10, 1000}, "watches of different patterns", byDefault(patternWatches)},
	{"adapters", []int{10, 1000}, "held locks", adapters},
	{"guards", []int{1000, 100_000}, "resources", guards},
	{"history", []int{80, 800, 8000}, "ended holds", byDefault(history)},
	{"policies", []int{100, 1000, 10_000}, "rules", policies},
	{"tenants", []int{100, 1000, 10_000}, "tenants", manyTenants},
	{"audit", []int{1}, "audit log", audit},
	{"metrics", []int{32}, "patterns of --metrics-locks", metrics},
	{"traces", []int{100}, "percent of requests traced", traces},
	{"python", []int{10, 1000}, "held locks", script(1, python, "-B", "tests/bench/speed/clients/bench.py", "threads")},
	{"asyncio", []int{10, 1000}, "held locks", script(1, python, "-B", "tests/bench/speed/clients/bench.py", "asyncio")},
	{"python-adapters", []int{10, 1000}, "held locks of each adapter", func(t *trial) { t.agent(nil); t.pythonHelpers("adapters") }},
	{"python-guards", []int{100, 10_000}, "resources", func(t *trial) { t.pythonHelpers("guards") }},
	{"node", []int{10, 1000}, "held locks", script(compilerWarmUp, "node", "tests/bench/speed/clients/bench.mjs")},
	{"java", []int{10, 1000}, "held locks", script(compilerWarmUp, "java", "-XX:-UsePerfData", "-cp", "sdk/java/target/classes:sdk/java/target/test-classes", "com.github.raftlock.Bench")},
}

// checkClientsAreBuilt fails if one of these features needs a client that make has not built.
func checkClientsAreBuilt(chosen []feature) error {
	for _, c := range []struct{ feature, file, target string }{
		{"python", python, "python-venv"},
		{"asyncio", python, "python-venv"},
		{"python-adapters", python, "python-venv"},
		{"python-guards", python, "python-venv"},
		{"node", ".bin/drivers/node", "node-driver"},
		{"java", ".bin/drivers/java", "java-driver"},
	} {
		if _, err := os.Stat(c.file); err != nil && slices.ContainsFunc(chosen, func(f feature) bool { return f.name == c.feature }) {
			return fmt.Errorf("the feature %s needs %s: go to the root of the clone, and run \"make %s\"", c.feature, c.file, c.target)
		}
	}
	return nil
}

// byDefault starts a voter with the default settings, takes the steps, and measures an unrelated lock beside what they leave.
func byDefault(steps ...func(*trial)) func(*trial) {
	return func(t *trial) {
		t.agent(nil)
		for _, step := range append(steps, (*trial).beside) {
			if t.Err == nil {
				step(t)
			}
		}
	}
}

// common measures what etcd has too.
func common(t *trial) { load.Features[t.Feature](&t.Trial) }

// commonAs is common for another feature's name.
func commonAs(name string) func(*trial) { return func(t *trial) { load.Features[name](&t.Trial) } }

func moreReads(t *trial) {
	t.Listing("list of contested locks, for each lock", t.Size, 0, func() (int, error) { return t.app().list(t.Ctx, raftlock.Filter{Contested: true}) })
	t.command("ls --all --json, for each lock", t.Size, t.Size, "ls", "--all", "--json")
	t.command("ls --by-user, for each lock", t.Size, 0, "ls", "--by-user")
	t.command("status", 1, 0, "status", "--want", "serving")
}

func patternReads(t *trial) {
	name := t.Names()[0]
	list := func(pattern string) func() (int, error) {
		return func() (int, error) { return t.app().list(t.Ctx, raftlock.Filter{Pattern: pattern}) }
	}
	t.Listing("list of a pattern with a fixed start and one lock", 1, 1, list(name+"*"))
	t.Listing("list of a pattern without a fixed start, for each lock", t.Size, 1, list("*"+name))
}

func plainLocks(t *trial) {
	names := t.Names()
	t.OK(load.Each(t.Size, func(i int) error {
		_, err := t.app().client.Acquire(t.Ctx, raftlock.PlainAcquire{Lock: names[i], TTL: load.LongTTL})
		return err
	}))
	t.repeatPlain("lock and release", raftlock.PlainAcquire{Lock: "plain", TTL: load.LongTTL})
}

// holders measures one lock with many holders.
func holders(q raftlock.PlainAcquire) func(*trial) {
	q.Lock, q.TTL = "crowded", load.LongTTL
	return func(t *trial) {
		t.OK(load.Each(t.Size, func(int) error { _, err := t.app().client.Acquire(t.Ctx, q); return err }))
		t.repeatPlain("one more holder, and its release", q)
	}
}

func (t *trial) repeatPlain(what string, q raftlock.PlainAcquire) {
	t.Repeat(what, 1, func() error {
		l, err := t.app().client.Acquire(t.Ctx, q)
		if err == nil {
			_, err = t.app().client.Release(t.Ctx, raftlock.PlainRelease{Lock: l.Name, Owner: l.Owner, Token: l.Token})
		}
		return err
	})
}

func keptLocks(t *trial) {
	keep := func(name string) error {
		l, err := t.app().session.Lock(t.Ctx, name, raftlock.WithHoldAtLeast(load.LongTTL))
		if err != nil {
			return err
		}
		return l.Unlock(t.Ctx)
	}
	names, n := t.Names(), 0
	t.OK(load.Each(t.Size, func(i int) error { return keep(names[i]) }))
	some := func() error { return load.Times(40, func() error { n++; return keep(fmt.Sprint("kept/", n)) }) }
	for t.Once("lock and release", 40, some) { // each call keeps another lock, so their number is fixed
	}
}

func severalLocks(t *trial) {
	names := t.Names()
	t.Repeat("LockAll and release, for each lock", t.Size, func() error {
		locks, err := t.app().session.LockAll(t.Ctx, names)
		if err != nil {
			return err
		}
		return locks.Unlock(t.Ctx)
	})
}

func observers(t *trial) {
	names := t.Names()
	t.OK(load.Each(t.Size, func(i int) error { _, err := t.App.Campaign(t.Ctx, names[i]); return err }))
	t.Starts("start of an observer", func(ctx context.Context, i int, step func()) error {
		for _, err := range election.New(t.app().client, t.app().session, names[i]).Observe(ctx) {
			if err != nil {
				return err
			}
			step()
		}
		return nil
	})
}

// forwarder starts a second agent, at which the later steps are taken.
func forwarder(t *trial) { t.agent(nil) }

// resumedWatches measures how the watches of a host resume together, after a change that nobody there has watched.
func resumedWatches(t *trial) {
	next, stop := iter.Pull2(t.app().client.Watch(t.Ctx, raftlock.WatchFilter{Prefix: "other/"})) // it goes on watching
	defer stop()
	current, err, _ := next()
	t.OK(err)
	names := t.Names()
	// After some busy seconds, a forwarder fetches only the changes that its host watches.
	t.OK(load.Times(20, func() error { time.Sleep(100 * time.Millisecond); return t.Unrelated() }))
	t.OK(t.App.Hold(t.Ctx, names[:1]))
	time.Sleep(2 * time.Second) // its position passes that change
	t.Starts("resumption of a watch", func(ctx context.Context, _ int, step func()) error {
		return t.app().watch(ctx, raftlock.WatchFilter{Prefix: names[0], After: current.Position}, step, raftlock.Taken)
	})
}

func patternWatches(t *trial) {
	names := t.Names()
	t.OK(t.App.Hold(t.Ctx, names))
	t.Starts("start of a watch", func(ctx context.Context, i int, step func()) error {
		return t.app().watch(ctx, raftlock.WatchFilter{Pattern: names[i] + "*"}, step, raftlock.Current)
	})
}

// adapters measures the ways to take a lock in the client's own session.
func adapters(t *trial) {
	if !t.agent(nil) {
		return
	}
	client, names := t.app().client, t.Names()
	named, mutex := locker.NewNamed(client), locker.ForClient(client, "locker", nil)
	t.OK(load.Each(t.Size, func(i int) error { return named.Lock(t.Ctx, names[i]) }))
	defer func() { t.OK(load.Each(t.Size, func(i int) error { return named.Unlock(t.Ctx, names[i]) })) }()
	t.Repeat("locker.Named", 1, func() error { return errors.Join(named.Lock(t.Ctx, "named"), named.Unlock(t.Ctx, "named")) })
	t.Repeat("locker.ForClient", 1, func() error { mutex.Lock(); defer mutex.Unlock(); return nil })
	type work = func(context.Context, *raftlock.Lock) error
	if client, ok := any(client).(interface { // the client of -before-source may lack it
		Do(context.Context, string, work, ...raftlock.LockOption) error
	}); ok {
		t.Repeat("Client.Do", 1, func() error {
			return client.Do(t.Ctx, "do", func(context.Context, *raftlock.Lock) error { return nil })
		})
	}
}

func history(t *trial) {
	names := t.Names()
	t.OK(load.Each(t.Size, func(i int) error { return t.LockOnce(names[i]) }))
	t.command("history, for each hold", t.Size, t.Size, "history")
	t.command("history of one lock", 1, 1, "history", names[0])
}

// policies gives each team a rule that allows its locks, and one that refuses them to others. The last rule allows the rest.
func policies(t *trial) {
	rules := []string{"rules:\n"}
	for i, prefix := range t.Names()[:t.Size/2] {
		rules = append(rules, fmt.Sprintf("- {locks: %s/*, who: 'user:%d', may: [take]}\n- {locks: %[1]s/*, who: anyone, may: []}\n", prefix, 100_000+i))
	}
	flags := []string{"--policy-file", t.write("policy.yaml", append(rules, "- {who: anyone, may: [take, read]}\n")...)}
	t.check("config check, for each rule", flags...)
	t.agent(nil, flags...)
	t.beside()
}

func manyTenants(t *trial) {
	entries := []string{fmt.Sprintf("tenants:\n  shop: {tokens: ['sha256:%x'], quotas: {requests-per-second: 100000}}\n", sha256.Sum256([]byte("shop")))}
	for i, prefix := range t.Names() {
		entries = append(entries, fmt.Sprintf("  team%d: {locks: [%s/]}\n", i, prefix))
	}
	pin, err := t.Run(t.Ctx, t.cli, "tenant", "cert", t.path("cert"), t.path("cert.key"))
	t.OK(err)
	flags := []string{"--tenants-file", t.write("tenants.yaml", entries...), "--tenants-cert", t.path("cert"), "--tenants-key", t.path("cert.key")}
	t.check("config check, for each tenant", flags...)
	t.agent(nil, flags...)
	t.beside()
	t.Repeat("scrape, for each tenant", t.Size, t.Scrape)
	socket := t.path("tenant.sock")
	_, err = t.all.start("tenant", startOptions{path: t.sidecar, args: append([]string{
		"--role", "tenant", "--token-file", t.write("token", "shop"), "--server-pin", strings.TrimSpace(pin), "--join", t.net.host(1),
		"--data-dir", t.path("tenant"), "--socket", socket, "--admin-socket", adminSocket(socket), "--log-level", "warn",
	}, agentFlags...)})
	if t.OK(err) && t.connect(socket) {
		t.Repeat("lock and release at a tenant's sidecar", 1, t.Unrelated)
	}
}

func audit(t *trial) {
	t.agent(nil, "--audit-log", t.path("audit"))
	t.beside()
	if lines, _ := os.ReadFile(t.path("audit")); !strings.Contains(string(lines), "unrelated") {
		t.OK(errors.New("the audit log has no lock"))
	}
}

// metrics has the unrelated lock match the last pattern.
func metrics(t *trial) {
	var flags []string
	for i, prefix := range t.Names()[1:] {
		flags = append(flags, fmt.Sprintf("--metrics-locks=team%d=%s/*", i, prefix))
	}
	t.agent(nil, append(flags, "--metrics-locks=rest=*")...)
	t.beside()
}

func traces(t *trial) {
	var received atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) {
		n, _ := io.Copy(io.Discard, q.Body)
		received.Add(n)
	}))
	defer collector.Close()
	// With the default delay of 5 s, the last spans would be sent after the measurement.
	t.agent([]string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL, "OTEL_BSP_SCHEDULE_DELAY=100"})
	t.beside()
	ctx, cancel := context.WithTimeout(t.Ctx, startTimeout)
	defer cancel()
	t.OK(waitUntil(ctx, "wait for a trace", t.all.all, func() (bool, error) { return t.Err != nil || received.Load() > 0, nil }))
}
