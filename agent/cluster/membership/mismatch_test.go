package membership

import (
	"strings"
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
		const want = "n3: --initial is n1,n3,n4 there, but the first voters here are n1,n2,n3"
		for range 20 {
			time.Sleep(7 * time.Second)
			if s := w.boot("n1").Status(); !strings.Contains(strings.Join(s.Of, " "), want) {
				t.Errorf("got %s %q, want %q", s.Doing, s.Of, want)
			}
		}
	})
}
