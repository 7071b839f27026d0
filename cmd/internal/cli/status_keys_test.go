package cli

import (
	"testing"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestAKeyIsNotSaidToBeOnAgentsThatMayRefuseIt(t *testing.T) {
	refused, words := found(finding.ForeignTarget, ""), []string{"no connection to 10.0.0.3:7946: the peer does not accept key 0a9b8c7d"}
	degraded := health.Verdict{health.VoterMissing}
	two := []raftlock.Node{{Name: "n1", Alive: true}, {Name: "n2", Alive: true}}
	for _, c := range []struct {
		name   string
		status raftlock.Status
		want   string
	}{
		{"healthy, with a foreign join target", raftlock.Status{HasQuorum: true, Nodes: two, Outlook: words, Findings: refused}, "on all agents"},
		{"a dead voter", raftlock.Status{HasQuorum: true, Nodes: two, Conditions: degraded, Outlook: []string{"n3 is gone"}, Findings: found(finding.SilentMember, "n3")}, "on all agents"},
		{"a voter with another key", raftlock.Status{HasQuorum: true, Nodes: two, Conditions: degraded, Outlook: words, Findings: refused}, "on the agents that answer"},
		{"two with the wrong key", raftlock.Status{Nodes: two}, "on the agents that answer"},
		{"alone", raftlock.Status{Nodes: two[:1]}, "on this agent"},
	} {
		c.status.Agent, c.status.Keys = "n1", []raftlock.Key{{ID: "0a9b8c7d"}}
		if got := security(c.status); got != "keys:     0a9b8c7d "+c.want+"\n" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
