package membership

import (
	"strings"
	"testing"
)

func TestInitNamesAgentsThatCannotVote(t *testing.T) {
	cfg := newMemory().config()
	cfg.Initial = []string{cfg.Name, "x", "y"}
	b := mustNew(t, cfg)
	x := Member{Name: "x", ServerID: "1", Address: "h1:1"}
	for _, c := range []struct {
		name  string
		other Member
		want  string
	}{
		{"different names", Member{Name: "y", ServerID: "2", Address: "h2:1"}, ""},
		{"this agent's name", Member{Name: cfg.Name, ServerID: "2", Address: "h2:1"}, "2 agents have the name " + cfg.Name},
		{"another agent's name", Member{Name: "x", ServerID: "2", Address: "h2:1"}, "2 agents have the name x: h1:1, h2:1"},
		{"a dead agent's name", Member{Name: "x", ServerID: "2", Address: "h2:1", Dead: true}, ""},
		{"an emptied disk", Member{Name: "x", ServerID: "2", Address: "h1:1"}, ""},
		{"a listed forwarder", Member{Name: "y", ServerID: "2", Address: "h2:1", Forwarder: true}, "--initial names y, whose --role is forwarder"},
		{"another forwarder", Member{Name: "z", ServerID: "2", Address: "h2:1", Forwarder: true}, ""},
	} {
		if got := b.cannotVote(snapshot{members: []Member{x, c.other}}); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
