package membership

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

func (w *world) setJoinOnly(is bool, names ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range names {
		w.hosts[name].joinOnly = is
	}
}

func (w *world) says(name string) string {
	return finding.Sentence(w.boot(name).Status().Doing)
}

func (w *world) nobodyFounds(d time.Duration) {
	w.t.Helper()
	time.Sleep(d)
	w.must(!slices.ContainsFunc(w.names, func(name string) bool { return w.kind(name) != 0 }), "all agents wait")
}

// One first voter with the setting is enough, whether or not it has the lowest name.
func TestJoinOnlyHoldsUpAFounding(t *testing.T) {
	for _, c := range []struct {
		expect   int
		joinOnly string
		told     []string // these name the command
	}{
		{1, "n1", []string{"n1", "n2", "n3", "n4"}},
		{3, "n1", []string{"n1", "n2", "n3", "n4"}},
		{3, "n3", []string{"n1", "n3", "n4"}},
	} {
		story(t, shape{expect: c.expect, agents: 4}, func(w *world) {
			w.configure(c.expect)
			w.setJoinOnly(true, c.joinOnly)
			w.begin()
			for range 20 {
				w.nobodyFounds(7 * time.Second)
				for _, name := range c.told {
					if got := w.says(name); !strings.Contains(got, "raftlock admin init") {
						t.Errorf("with the setting on %s, %s says %q", c.joinOnly, name, got)
					}
				}
			}
			w.setJoinOnly(false, c.joinOnly)
			w.kill(w.hosts[c.joinOnly], time.Second)
			w.mustBeOne(w.settle(afterHeal))
		})
	}
}

func TestOrdinaryFirstStartDoesNotNameJoinOnly(t *testing.T) {
	story(t, shape{expect: 3, agents: 3}, func(w *world) {
		w.begin()
		time.Sleep(2 * time.Second)
		if got := w.says("n2"); strings.Contains(got, "join-only") {
			t.Errorf("n2 says %q", got)
		}
	})
}

// The first voters lose their disks, and reach only each other for ten minutes.
func TestEmptiedJoinOnlyVotersRejoin(t *testing.T) {
	story(t, shape{expect: 3, agents: 4}, func(w *world) {
		w.configure(3)
		w.begin()
		w.mustBeOne(w.settle(afterHeal))
		w.setJoinOnly(true, w.names...)
		var cut []pair
		for _, emptied := range w.names[:3] {
			w.wipe(w.hosts[emptied], time.Second)
			cut = append(cut, pairOf(emptied, "n4"))
		}
		w.setCut(w.link, true, cut...)
		w.setCut(w.gossip, true, cut...)
		time.Sleep(10 * time.Minute)
		w.must(w.boot("n1").ClusterID() == "", "n1 founds no cluster")
		w.setCut(w.gossip, false, cut...)
		w.setCut(w.link, false, cut...)
		w.must(w.settle(afterHeal) && len(w.clusters()) == 1, "all are in one cluster")
	})
}

// The founder is restarted with the setting while it still collects promises.
func TestJoinOnlyAbandonsAnOpenList(t *testing.T) {
	story(t, shape{expect: 3, agents: 3}, func(w *world) {
		w.setCut(w.link, true, pairOf("n1", "n3"))
		w.begin()
		time.Sleep(8 * time.Second)
		w.must(w.boot("n1").Status().List != "", "n1 has a list")
		w.setJoinOnly(true, "n1")
		w.kill(w.hosts["n1"], time.Second)
		w.setCut(w.link, false, pairOf("n1", "n3"))
		w.nobodyFounds(time.Minute)
		w.must(w.boot("n2").Status().List == "", "n2 is free")
	})
}

func TestJoinOnlyStillNamesAForeignTarget(t *testing.T) {
	cfg := newMemory().config()
	cfg.JoinOnly = true
	b := mustNew(t, cfg)
	b.makeList(snapshot{foreignTargets: []string{"n9: another key"}})
	if got := b.Status().Doing; got.Values["failure"] != "n9: another key" || !strings.Contains(got.Cure, finding.FoundsNone.Cure) {
		t.Errorf("got %v", got)
	}
}
