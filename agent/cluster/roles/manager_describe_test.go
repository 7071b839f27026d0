package roles

import (
	"fmt"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// fleet returns the result of a check with one voter, "0", and so many agents in all.
func fleet(agents int) survey {
	s := survey{Situation: Situation{Leader: "0", Voters: 1}, description: new(description)}
	for i := range agents {
		id := fmt.Sprint(i)
		s.links = append(s.links, leader.Agent{Name: "n" + id, Server: &linkpb.HelloServer{Id: id, Address: id}})
		s.Servers = append(s.Servers, Server{ID: id, Name: "n" + id, Address: id})
	}
	s.Servers[0].Role, s.Servers[0].Configured, s.Servers[0].Counts = Voter, "0", true
	s.agents = byServer(s.links, 0)
	return s
}

// A status lists each agent once, even if the members have changed since the last check.
func TestDescribeFollowsTheMembers(t *testing.T) {
	mgr := newManager()
	mgr.Describe(&linkpb.MembersAnswer{}) // before the first check
	mgr.last = fleet(3)
	for _, c := range []struct{ members, want string }{
		{"0", "n0 / n1 n2"},
		{"01", "n0 n1 / n2"},
		{"2", "n2 / n0 n1"},
		{"0", "n0 / n1 n2"},
	} {
		to := &linkpb.MembersAnswer{}
		for _, id := range c.members {
			to.Servers = append(to.Servers, &linkpb.RaftServer{ServerId: string(id)})
		}
		mgr.Describe(to)
		got := ""
		for _, m := range to.Servers {
			got += m.Name + " "
		}
		got += "/"
		for _, m := range to.Others {
			got += " " + m.Name
		}
		if got != c.want {
			t.Errorf("members %s: got %q, want %q", c.members, got, c.want)
		}
	}
}

// When a whole fleet starts, awaits runs once for each agent, in each check.
func TestReadinessLooksOnlyAtMembers(t *testing.T) {
	if r := fleet(100).readiness(); len(r.Servers) != 1 {
		t.Errorf("it looks at %d servers, but only one is a member", len(r.Servers))
	}
}
