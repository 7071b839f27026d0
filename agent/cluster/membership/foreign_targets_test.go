package membership

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// joined is what a simulated host knows of its join targets. It does the same as the
// joiner of package gossip.
type joined struct {
	// unlike maps the targets that have answered with another key to the time of the last
	// such answer.
	unlike map[string]time.Time
	tried  bool
}

const (
	foreignRetention = 2 * time.Minute
	joinPause        = 30 * time.Second
)

// joinTargets tries all targets of a host again and again, one after the other.
func (p *proc) joinTargets(ctx context.Context) {
	for ctx.Err() == nil {
		for _, name := range p.host.targets {
			time.Sleep(p.w.delay())
			p.joinTarget(name)
		}
		p.w.mu.Lock()
		p.tried = true
		maps.DeleteFunc(p.unlike, func(_ string, at time.Time) bool { return time.Since(at) > foreignRetention })
		p.tellChangedLocked()
		p.w.mu.Unlock()
		select {
		case <-time.After(joinPause):
		case <-ctx.Done():
		}
	}
}

// delay returns how long it takes until a target has answered.
func (w *world) delay() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Duration(1 + w.rng.Int64N(int64(w.slow)))
}

func (p *proc) joinTarget(name string) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	target := p.w.hosts[name]
	switch {
	case target == nil || target.proc == nil || p.w.link[pairOf(name, p.host.name)]:
	case target.key == p.host.key:
		delete(p.unlike, name)
	default:
		if p.unlike == nil {
			p.unlike = make(map[string]time.Time)
		}
		p.unlike[name] = time.Now()
	}
}

func (p *proc) tellChangedLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// foreignTargets is the Config.ForeignTargets of a simulated host.
func (p *proc) foreignTargets() (found []string, complete bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.unlike)) {
		found = append(found, "at-"+name+": it has another key")
	}
	return found, p.tried
}

// rekey gives a host another key, and starts it again.
func (w *world) rekey(name, key string) {
	h := w.hosts[name]
	w.kill(h, -1)
	w.mu.Lock()
	h.key = key
	w.mu.Unlock()
	w.start(h)
}

// joinAll makes each host a join target of all others.
func (w *world) joinAll() {
	for _, h := range w.hosts {
		h.targets = slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return name == h.name })
	}
}

// One host has another key. Nobody starts a cluster until it is mended, and both sides
// say which host it is.
func TestForeignTargetStopsAFirstStart(t *testing.T) {
	var log lockedLog
	story(t, shape{expect: 3, agents: 4}, func(w *world) {
		w.log = slog.New(slog.NewTextHandler(&log, nil))
		w.hosts["n4"].key = "other"
		w.joinAll()
		w.begin()
		time.Sleep(10 * time.Minute)
		w.must(w.counted("stood") == 0, "nobody makes a list")
		for name, foreignTarget := range map[string]string{"n1": "at-n4: it has another key", "n4": "at-n1: it has another key (and 2 more)"} {
			s := w.boot(name).Status()
			w.must(strings.HasSuffix(s.Doing.Text, "a join target does not belong to it: "+foreignTarget), name+" names the foreign target")
		}
		w.must(log.count(`msg="not starting a cluster, because a join target does not belong to it: at-n4: it has another key" host=n1`) >= 20, "n1 logs it")
		w.rekey("n4", "")
		w.mustBeOne(w.settle(afterHeal))
	})
}

// Only one of the listed agents knows the foreign target. It promises nothing, and the founder
// says why.
func TestNoPromiseWithAForeignTarget(t *testing.T) {
	var log lockedLog
	story(t, shape{expect: 3, agents: 4}, func(w *world) {
		w.log = slog.New(slog.NewTextHandler(&log, nil))
		w.hosts["n4"].key = "other"
		w.hosts["n2"].targets = []string{"n1", "n4"}
		w.begin()
		time.Sleep(5 * time.Minute)
		w.must(w.counted("stood") > 1, "n1 makes lists")
		w.must(len(w.clusters()) == 0, "n2 does not promise")
		w.must(log.count("n2 has not agreed: one of its join targets does not belong to this cluster: at-n4: it has another key") > 0, "n1 says why")
		w.rekey("n4", "")
		w.mustBeOne(w.settle(afterHeal))
	})
}

// A foreign target appears after all agents have promised, but before the founder has got the
// last answer.
func TestForeignTargetEndsAList(t *testing.T) {
	story(t, shape{expect: 3, agents: 4}, func(w *world) {
		w.hosts["n4"].key = "other"
		w.hosts["n1"].targets = []string{"n4"}
		w.at("answer promise n1>n3", func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.hosts["n1"].proc.unlike = map[string]time.Time{"n4": time.Now()}
		})
		for _, name := range []string{"n1", "n2", "n3"} {
			w.start(w.hosts[name])
		}
		w.gossips()
		time.Sleep(time.Minute)
		w.must(w.counted("abandons") == 1 && len(w.clusters()) == 0, "the list is abandoned")
		w.start(w.hosts["n4"])
		w.rekey("n4", "")
		w.mustBeOne(w.settle(afterHeal))
	})
}

// The join targets answer slowly. Nobody starts a cluster, and nobody promises, before all
// of them were tried once.
func TestTargetsAreTriedFirst(t *testing.T) {
	for _, slow := range []string{"n1", "n2"} {
		t.Run(slow, func(t *testing.T) {
			story(t, shape{expect: 3, agents: 3}, func(w *world) {
				for range 1000 {
					w.hosts[slow].targets = append(w.hosts[slow].targets, "unknown")
				}
				w.begin()
				time.Sleep(8 * time.Second)
				w.must(len(w.clusters()) == 0, "nobody founds while targets are untried")
				w.mustBeOne(w.settle(afterHeal))
			})
		})
	}
}

// A cluster exists. A foreign target neither stops it, nor keeps a new agent from joining it.
func TestClusterLivesWithAForeignTarget(t *testing.T) {
	story(t, shape{expect: 3, agents: 3}, func(w *world) {
		w.add("n4", 3).key = "other"
		w.add("n5", 3)
		w.joinAll()
		for _, name := range []string{"n1", "n2", "n3"} {
			w.start(w.hosts[name])
		}
		w.gossips()
		time.Sleep(10 * time.Second)
		w.must(w.kind("n1") == Found, "n1 founds")
		w.start(w.hosts["n4"])
		time.Sleep(time.Minute)
		w.start(w.hosts["n5"])
		for _, name := range []string{"n1", "n2", "n3"} {
			w.kill(w.hosts[name], 0)
			time.Sleep(time.Minute)
		}
		w.must(w.kind("n5") == Follow && w.kind("n1") == Start && w.kind("n2") == Start, "the cluster lives")
		w.must(w.kind("n4") == 0, "n4 waits")
		w.rekey("n4", "")
		w.mustBeOne(w.settle(afterHeal))
	})
}

// TestHalfWithAnotherKey makes first starts in which half of the hosts have another key
// file. There are enough hosts on each side for a cluster. Hosts start at different times
// and crash, one at a time. There must never be two clusters, and after the keys were
// mended there must be exactly one.
func TestHalfWithAnotherKey(t *testing.T) {
	needs.Slow(t)
	schedules := (1 + number(t, "RAFTLOCK_SCHEDULES", 200)) / 2
	first := number(t, "RAFTLOCK_SEED", 1)
	founded := 0
	for seed := first; seed < first+schedules && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) { founded += halfWithAnotherKey(t, uint64(seed)) })
	}
	t.Logf("%d of %d made a cluster before the keys were mended", founded, schedules)
	if schedules >= 50 && (founded < schedules/10 || founded > schedules*9/10) {
		t.Errorf("%d of %d made a cluster before the keys were mended: the schedules are too much alike", founded, schedules)
	}
}

func halfWithAnotherKey(t *testing.T, seed uint64) (founded int) {
	rng := rand.New(rand.NewPCG(seed, 3))
	w := newWorld(t, fmt.Sprintf("seed %d, half with another key", seed), seed)
	defer w.stop()
	names := hostNames(6 + rng.IntN(2))
	for _, name := range names {
		w.add(name, 3)
	}
	w.joinAll()
	late := time.Duration(rng.IntN(2)*rng.IntN(30)) * time.Second
	for i, at := range rng.Perm(len(names)) {
		h, after := w.hosts[names[at]], time.Duration(rng.IntN(3000))*time.Millisecond
		if i < 3 {
			h.key = "other"
			after += late
		}
		w.group.Go(func() { time.Sleep(after); w.start(h) })
	}
	w.lose, w.late = 0.1*rng.Float64(), 0.2
	w.gossips()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		time.Sleep(time.Duration(rng.IntN(10_000)) * time.Millisecond)
		down := time.Duration(rng.IntN(5000)) * time.Millisecond
		w.kill(w.hosts[names[rng.IntN(len(names))]], down)
		time.Sleep(down)
	}
	clusters := w.clusters()
	w.must(len(clusters) < 2, "two clusters")
	w.heal()
	key := ""
	for _, h := range w.hosts {
		if h.disk.record().Cluster != "" {
			key = h.key
		}
	}
	for _, name := range names {
		if w.hosts[name].key != key {
			w.rekey(name, key)
		}
	}
	w.mustBeOne(w.settle(afterHeal))
	return len(clusters)
}
