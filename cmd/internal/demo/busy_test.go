package demo

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
)

func TestBusyHost(t *testing.T) {
	const up, silent, dead, cut = show.Up, show.Starting, show.Dead, show.CutOff
	for _, c := range []struct {
		name       string
		conditions []show.Condition // of three voters and a forwarder
		leader     string
		ready      bool
		busy       bool
	}{
		{"all is well", []show.Condition{up, up, up, up}, "n1", true, false},
		{"no first leader", []show.Condition{up, up, up, up}, "", false, true},
		{"the start does not end", []show.Condition{up, up, up, silent}, "n1", false, true},
		{"an agent has exited at the start", []show.Condition{up, up, up, dead}, "n1", false, false},
		{"the voters do not answer", []show.Condition{up, silent, silent, up}, "", true, true},
		{"the election does not end", []show.Condition{dead, up, up, dead}, "", true, true},
		{"the visitor has broken the quorum", []show.Condition{dead, cut, up, up}, "", true, false},
	} {
		var agents []show.Agent
		for i, condition := range c.conditions {
			agents = append(agents, show.Agent{Votes: i < 3, Condition: condition})
		}
		var b busyHost
		began := time.Now()
		for _, after := range []time.Duration{0, stuckTime - 1, stuckTime, 2 * stuckTime} {
			if said := b.update(began.Add(after), agents, c.leader, c.ready); said != (c.busy && after == stuckTime) {
				t.Errorf("%s: after %s, said is %t", c.name, after, said)
			}
		}
		if strings.Contains(b.line, "too busy") != c.busy {
			t.Errorf("%s: %q", c.name, b.line)
		}
		if b.update(began.Add(3*stuckTime), agents, "n2", true); b.line != "" {
			t.Errorf("%s: with a leader, %q", c.name, b.line)
		}
	}
}
