package sim

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/tenant"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestTenantsFileEdits applies random edits of the tenants file to a running cluster, while pods take
// locks, and pods and servers restart:
//
//   - No name of one team has two holders: the servers refuse an edit that changes its first prefix.
//   - No team is granted a lock outside its prefixes.
//   - No edit ends a hold.
//
// It runs RAFTLOCK_EDITS clusters. The first seed is RAFTLOCK_SEED.
func TestTenantsFileEdits(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_EDITS", 12); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runEdits(t, seed) })
		})
	}
}

// team is the owner of one login token, whatever its tenant is called.
type team struct {
	tenants.Tenant
	token   string // the tenant's name always begins with it
	first   string // its first prefix at the start
	removed bool
	pods    []*pod
	holds   []*teamHold
}

type pod struct {
	api.RaftLockServer
	host    *Host
	sidecar *tenant.Sidecar
	stop    func()
}

type teamHold struct {
	name, lock string // as the team and the cluster call it
	token      uint64
}

type editing struct {
	*Cluster
	rng   *rand.Rand
	teams []*team
	count int // makes names unique
}

func runEdits(t *testing.T, seed uint64) {
	e := &editing{rng: rand.New(rand.NewPCG(seed, 0))}
	for _, name := range []string{"shop", "bank"} {
		e.teams = append(e.teams, &team{token: name, first: name + "/", Tenant: tenants.Tenant{Name: name, Prefixes: []string{name + "/", "all-teams/"}}})
	}
	e.Cluster = NewCluster(New(t, seed), ClusterConfig{Voters: 3, Tenants: e.file()})
	defer e.Close()
	e.settledLeader()
	for _, x := range e.teams {
		for i := range 2 {
			p := &pod{host: e.W.AddHost(fmt.Sprint(x.token, "-pod", i))}
			e.startPod(x, p)
			defer func() { p.stop() }()
			x.pods = append(x.pods, p)
		}
		if e.take(x, x.pods[0], "report"); len(x.holds) != 1 {
			e.Fatal("before any edit, %s gets no lock", x.token)
		}
	}
	for range 8 {
		x := one(e.rng, e.teams)
		e.edit(x, one(e.rng, e.teams))
		e.undoIfRefused()
		e.distribute()
		for _, p := range x.pods {
			if e.rng.IntN(3) > 0 {
				p.stop()
				e.startPod(x, p)
			}
		}
		time.Sleep(one(e.rng, []time.Duration{0, time.Second, 12 * time.Second}))
		for _, x := range e.teams {
			for _, p := range x.pods {
				e.take(x, p, one(e.rng, []string{"report", "report", "backup"}))
			}
		}
	}
	for _, x := range e.teams {
		for _, h := range x.holds {
			if e.token(h.lock) != h.token {
				e.Fatal("%s has lost %s", x.token, h.lock)
			}
		}
	}
}

// edit changes the entry of x. It may move a prefix to other.
func (e *editing) edit(x, other *team) {
	e.count++
	insert := func(to *team, prefix string) {
		if !to.Has(prefix) {
			to.Prefixes = slices.Insert(to.Prefixes, e.rng.IntN(len(to.Prefixes)+1), prefix)
		}
	}
	i := e.rng.IntN(len(x.Prefixes))
	prefix := x.Prefixes[i]
	switch kind := one(e.rng, []string{"sort", "sort", "add", "remove", "move", "rename", "remove team"}); {
	case kind == "remove team" || x.removed:
		x.removed = !x.removed
	case kind == "sort":
		slices.Sort(x.Prefixes)
	case kind == "rename":
		former := x.Name
		x.Name = fmt.Sprint(x.token, e.count)
		if prefix == former+"/" {
			x.Prefixes[i] = x.Name + "/"
		}
	case kind == "add" || len(x.Prefixes) == 1:
		insert(x, fmt.Sprint("jobs", e.count, "/"))
	default:
		x.Prefixes = slices.Delete(x.Prefixes, i, i+1)
		if kind == "move" {
			insert(other, prefix)
		}
	}
}

func (e *editing) file() string {
	text := "tenants:\n"
	for _, x := range e.teams {
		if !x.removed {
			confirmation := ""
			if x.Prefixes[0] == x.first && x.first != x.Name+"/" { // a renamed team keeps its prefix
				confirmation = ", confirm-first-prefix: " + x.first
			}
			text += fmt.Sprintf("  %s: {tokens: [%q], locks: [%s]%s}\n", x.Name, tenants.Hash(x.token), strings.Join(x.Prefixes, ", "), confirmation)
		}
	}
	return text
}

// undoIfRefused offers the servers a file that changes a first prefix, and then lists that prefix first again.
func (e *editing) undoIfRefused() {
	for _, x := range e.teams {
		if x.removed || x.Prefixes[0] == x.first {
			continue
		}
		for _, m := range e.Voters {
			e.Wait(time.Minute, "running server", func() bool { return m.Agent() != nil })
			if err := m.registry.Load().Load(e.file()); !errors.Is(err, tenants.ErrFirstPrefix) {
				e.Fatal("%s changes the first prefix of %s: got %v", m.Host, x.token, err)
			}
		}
		x.Prefixes = slices.Insert(slices.DeleteFunc(x.Prefixes, func(p string) bool { return p == x.first }), 0, x.first)
	}
}

// distribute gives all servers the file. They reload it, or find it when they restart.
func (e *editing) distribute() {
	e.cfg.Tenants = e.file()
	e.W.Logf("the file is now %s", e.cfg.Tenants)
	restarted := one(e.rng, [][]*Member{nil, nil, {e.WaitLeader(time.Minute)}, e.Voters})
	for _, m := range e.Voters {
		if slices.Contains(restarted, m) {
			m.Host.Crash()
			m.Host.Restart()
		} else {
			e.must("reload", m.registry.Load().Load(e.cfg.Tenants))
		}
	}
}

func (e *editing) startPod(x *team, p *pod) {
	var join []string
	for _, m := range e.Voters {
		join = append(join, m.Host.Addr())
	}
	log := slog.New(slog.DiscardHandler)
	sidecar, err := tenant.New(tenant.Config{
		Name: p.host.Name, Join: join, Token: func() (string, error) { return x.token, nil }, Dial: p.host.network().logIn,
		Store: dataDir{p.host.Disk.KV()}, Clock: p.host.Clock(), Rand: cryptorand.Reader, Log: log,
	})
	e.must("start a sidecar", err)
	p.sidecar, p.RaftLockServer = sidecar, service.NewTenant(sidecar, service.Config{
		Clock: p.host.Clock(), Wall: time.Now, Rand: cryptorand.Reader, Log: log,
		Identity: func(context.Context) (string, bool) { return "uid:1000", true },
	}).Server()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = sidecar.Run(ctx) }) // without metrics, it does not fail
	p.stop = func() {
		cancel()
		running.Wait()
	}
}

// take lets a new owner try to take a lock.
func (e *editing) take(x *team, p *pod, name string) {
	e.count++
	r, err := p.Acquire(context.Background(), &api.AcquireRequest{
		Lock: name, Owner: fmt.Sprint(e.count), TtlNanos: new(uint64(time.Hour)), WaitNanos: new(uint64(0)),
	})
	if err != nil {
		e.W.Logf("%s does not get %s: %v", p.host, name, err)
		return
	}
	lock := string(p.sidecar.Prefix()) + name
	if x.removed || !x.Has(lock) {
		e.Fatal("%s was granted %s, which is not its own", x.token, lock)
	}
	for _, h := range x.holds {
		if h.name == name {
			e.Fatal("%s holds %q as %s and as %s", x.token, name, h.lock, lock)
		}
	}
	x.holds = append(x.holds, &teamHold{name: name, lock: lock, token: r.Lock.Token})
}
