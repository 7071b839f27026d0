package membership

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestMisnamed(t *testing.T) {
	for _, c := range []struct {
		name   string
		listed string
		alike  bool
	}{
		{"b1", "b1", false}, // it is listed
		{"b1.example.com", "b1", true},
		{"b1", "b1.example.com", true},
		{"b1", "B1", true},
		{"b1", "b1.", true},
		{"b1", "b1:7946", true},
		{"b1.example.com", "B1.Example.COM.:7946", true},
		{"b1.example.com", "b1.example.org", false},
		{"b10", "b1", false},
		{"10.0.0.1", "10.0.0.2", false},
		{"b4", "b1", false}, // a fourth host, which is only a forwarder
	} {
		why := Misnamed(c.name, []string{"x", c.listed}).GetText()
		if (why != "") != c.alike || c.alike && (!strings.Contains(why, `"`+c.name+`"`) || !strings.Contains(why, `"`+c.listed+`"`)) {
			t.Errorf("%s, and --initial has %s: %q", c.name, c.listed, why)
		}
	}
}

// If an agent waits because its name is written in two different ways, this is
// reported: in its own log and status, and in those of the agents that wait for it.
func TestMisnamedAgentsAreToldOf(t *testing.T) {
	var log lockedLog
	story(t, shape{expect: 3, agents: 3}, func(w *world) {
		w.log = slog.New(slog.NewTextHandler(&log, nil))
		for _, h := range w.hosts {
			h.initial = []string{"N1.example.com", "n2", "n3"}
			w.start(h)
		}
		w.gossips()
		time.Sleep(time.Minute)
		const why = `; --initial names "N1.example.com", and that agent's --name is "n1": write the same name in both, on every agent`
		for name, says := range map[string]string{
			"n1": "waiting for a cluster: --initial does not name this agent" + why,
			"n2": "waiting for more agents, found 2 of 3 voters: n2 n3" + why,
		} {
			if got := w.says(name); got != says {
				t.Errorf("%s says %q", name, got)
			}
			if log.count("host="+name) == 0 || log.count("hint=") == 0 {
				t.Errorf("%s does not log it", name)
			}
		}
	})
}
