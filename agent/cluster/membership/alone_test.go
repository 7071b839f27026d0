package membership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// silentTargets is the Config.SilentTargets of a simulated host.
func (p *proc) silentTargets() (silent []string) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	for _, name := range p.host.targets {
		if p.w.link[pairOf(name, p.host.name)] {
			silent = append(silent, "at-"+name)
		}
	}
	return silent
}

// configure sets --expect and --initial on all hosts, for their next start.
func (w *world) configure(expect int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		h.expect, h.initial = expect, hostNames(expect)
	}
}

// All first voters of a cluster lose their disks, and reach only each other for a while.
func TestEmptiedFoundersRejoin(t *testing.T) {
	for _, c := range []struct {
		first, hosts, expect int
		late                 time.Duration
	}{
		{first: 1, hosts: 3, expect: 1, late: 6 * time.Second},
		{first: 1, hosts: 3, expect: 1, late: 58 * time.Second},
		{first: 1, hosts: 3, expect: 3, late: 3 * time.Minute},
		{first: 3, hosts: 5, expect: 5, late: 3 * time.Minute},
	} {
		t.Run(fmt.Sprintf("%d grown to %d, expect %d, %v late", c.first, c.hosts, c.expect, c.late), func(t *testing.T) {
			story(t, shape{agents: c.hosts}, func(w *world) {
				w.configure(c.first)
				w.joinAll()
				w.begin()
				w.mustBeOne(w.settle(afterHeal))
				w.configure(c.expect)
				var cut []pair
				for _, emptied := range w.names[:c.first] {
					w.wipe(w.hosts[emptied], time.Second)
					for _, other := range w.names[c.first:] {
						cut = append(cut, pairOf(emptied, other))
					}
				}
				w.setCut(w.link, true, cut...)
				w.setCut(w.gossip, true, cut...)
				time.Sleep(c.late)
				w.must(w.boot("n1").ClusterID() == "", "n1 founds no cluster")
				w.setCut(w.gossip, false, cut...)
				w.setCut(w.link, false, cut...)
				w.must(w.settle(afterHeal) && len(w.clusters()) == 1, "all are in one cluster")
			})
		})
	}
}

func TestFirstStartWaitsOnlyAloneAndForSilence(t *testing.T) {
	for name, c := range map[string]struct {
		expect           int
		silence          time.Duration
		earliest, latest time.Duration
	}{
		"the target refuses":      {expect: 1, latest: 6 * time.Second},
		"the target stays silent": {expect: 1, silence: 2 * time.Minute, earliest: time.Minute, latest: 63 * time.Second},
		// Gossip needs a moment to show what the target has answered.
		"the target answers late": {expect: 1, silence: 10 * time.Second, earliest: 10999 * time.Millisecond, latest: 13 * time.Second},
		"three first voters":      {expect: 3, silence: 2 * time.Minute, latest: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, shape{expect: c.expect, agents: c.expect}, func(w *world) {
				w.hosts["n1"].targets = []string{"absent"}
				w.setCut(w.link, c.silence > 0, pairOf("n1", "absent"))
				defer time.AfterFunc(c.silence, func() { w.setCut(w.link, false, pairOf("n1", "absent")) }).Stop()
				w.begin()
				time.Sleep(c.earliest / 2)
				if c.earliest > 0 {
					s := w.boot("n1").Status()
					w.must(s.Doing.Values["seconds"] == "60" && s.Doing.Values["target"] == "at-absent", "n1 says why it waits")
				}
				time.Sleep(c.earliest / 2)
				w.must(w.kind("n1") == 0, "n1 still waits")
				time.Sleep(c.latest - c.earliest)
				w.must(w.kind("n1") == Found, "n1 has founded a cluster")
			})
		})
	}
}

func TestExpectWarning(t *testing.T) {
	for _, c := range []struct {
		cfg    Config
		voters int
		want   string
	}{
		{Config{Expect: 1}, 3, "name 3 voters in initial"},
		{Config{Expect: 3}, 5, "name 5 voters in initial"},
		{Config{Expect: 3, JoinOnly: true}, 5, "so recover --empty or a new founding "},
		{Config{Expect: 3}, 7, "name 5 voters in initial"},
		{Config{Expect: 5}, 7, ""},
		{Config{Expect: 3}, 3, ""},
		{Config{Expect: 5}, 3, ""},
		{Config{Expect: 1}, 0, ""},
		{Config{Expect: 1, Forwarder: true}, 3, ""},
	} {
		if got := finding.Sentence(c.cfg.ExpectWarning(c.voters)); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("expect %d with %d voters: got %q, want %q", c.cfg.Expect, c.voters, got, c.want)
		}
	}
}
