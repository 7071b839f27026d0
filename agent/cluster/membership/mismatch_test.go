package membership

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestRefusalSaysWhatDiffers(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"--expect is 5 there, but 3 here": func(c *Config) { c.Expect = 5 },
		"its --role is forwarder":         func(c *Config) { c.Forwarder = true },
		"another name or server id":       func(c *Config) { c.ServerID = "new" },
	} {
		cfg := newMemory().config()
		change(&cfg)
		if got := refusal(reply{answer: mustNew(t, cfg).Answer(promiseMessage(listOf("x")))}); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The founder shows the reason between its attempts too.
func TestFounderShowsAnotherInitial(t *testing.T) {
	story(t, shape{expect: 3, agents: 3}, func(w *world) {
		for _, h := range w.hosts {
			if h.name == "n3" {
				h.initial = []string{"n1", "n3", "n4"}
			}
			w.start(h)
		}
		w.gossips()
		const want = "n3 has not agreed: --initial is n1,n3,n4 there, but the first voters here are n1,n2,n3"
		for range 20 {
			time.Sleep(7 * time.Second)
			if got := w.says("n1"); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

// twoGroups starts six agents, of which the last three have these settings.
func (w *world) twoGroups(expect int, initial ...string) {
	for i, name := range w.names {
		if h := w.hosts[name]; i < 3 {
			h.initial = w.names[:3]
		} else {
			h.expect, h.initial = expect, initial
		}
		w.start(w.hosts[name])
	}
	w.gossips()
	w.nobodyFounds(20 * time.Second)
}

func TestInitRefusesOtherSettings(t *testing.T) {
	for _, c := range []struct {
		expect  int
		initial []string
		want    string
	}{
		{3, []string{"n4", "n5", "n6"}, "--initial is n1,n2,n3 on n1, but differs on n4"},
		{3, nil, "--initial is n1,n2,n3 on n1, but differs on n4"},
		{1, []string{"n4"}, "--expect is 1 on n4, but 3 on n1"},
	} {
		waitingStory(t, shape{expect: 3, agents: 6}, func(w *world) {
			w.twoGroups(c.expect, c.initial...)
			w.must(strings.Contains(w.says("n1"), c.want), "the status names the difference: "+w.says("n1"))
			var first, second error
			var calls sync.WaitGroup
			calls.Go(func() { _, first = w.init("n1", time.Minute) })
			calls.Go(func() { _, second = w.init("n4", time.Minute) })
			calls.Wait()
			w.wantRefusal(first, ErrOtherSettings, c.want, "(agents with other settings: 3)")
			w.wantRefusal(second, ErrOtherSettings, "n1")
			w.nobodyFounds(time.Minute)

			for _, name := range w.names[3:] {
				w.mu.Lock()
				w.hosts[name].expect, w.hosts[name].initial = 3, []string{"n3", "n2", "n1"}
				w.mu.Unlock()
				w.kill(w.hosts[name], time.Second)
			}
			time.Sleep(20 * time.Second)
			w.mustInit("n1")
		})
	}
}

// otherInitial is a fresh agent whose --initial names only itself and two more.
var otherInitial = Member{Name: "x", ServerID: "x", Address: "x", Expect: 3, Initial: Checksum([]string{"x", "y", "z"})}

// The founder may not see the agent that a first voter sees.
func TestNoPromiseBesideOtherSettings(t *testing.T) {
	q := promiseMessage(listOf("x")).GetPromise()
	q.Ordered = true
	a := mustNew(t, newMemory().config()).promiseLocked(q, snapshot{members: []Member{otherInitial}})
	if a.GetOk() || !strings.Contains(a.GetReason(), "differs on x") {
		t.Errorf("got the answer %v, want a refusal that names x", a)
	}
}

// The agent may come into view between two looks of Init.
func TestNoListBesideOtherSettings(t *testing.T) {
	b := mustNew(t, newMemory().config())
	own := &list{ClusterID: "c", Founder: b.cfg.Name, Members: []peer{b.self(), {Name: "m"}, {Name: "n"}}}
	forwarder, unknown := otherInitial, otherInitial
	forwarder.Forwarder, unknown.Initial = true, 0
	for m, want := range map[Member]bool{otherInitial: true, forwarder: false, unknown: false} {
		if why := b.reasonToAbandon(own, snapshot{ordered: true, members: []Member{m}}); (why != "") != want {
			t.Errorf("beside %+v, the reason to abandon is %q", m, why)
		}
	}
}
