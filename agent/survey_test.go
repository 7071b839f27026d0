package agent

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

func TestDiskObstacle(t *testing.T) {
	// The first server leads. + is well, - is silent, d is a voter whose disk hangs, s is such a standby.
	for servers, want := range map[string]string{
		"+++":   "",
		"++d":   "",
		"++dss": "",
		"+--":   "", // Reach explains it
		"d":     "the disk of the leader a hangs",
		"d++":   "the disk of the leader a hangs",
		"+dd":   "too few voters can write, because the disk hangs on b, c",
		"+-d":   "too few voters can write, because the disk hangs on c",
		"++dd":  "too few voters can write, because the disk hangs on c, d",
	} {
		members := &linkpb.MembersAnswer{}
		for i, is := range servers {
			name := string(rune('a' + i))
			members.Servers = append(members.Servers, &linkpb.RaftServer{
				ServerId: name, Name: name, Voter: is != 's', Silent: is == '-', Stalled: is == 'd' || is == 's',
			})
		}
		if got := finding.Sentence(new(Agent).diskObstacle(members, "a")); got != want {
			t.Errorf("%s: %q, want %q", servers, got, want)
		}
	}
}

func TestOnlyATimeoutIsBlamedOnTheFirewall(t *testing.T) {
	const silent = "this agent gets no answer from "
	firewall, late := "; "+finding.NoAnswerInTime.Cure, context.DeadlineExceeded
	noRoute := &net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}
	agents := []membership.Member{{Name: "a", Address: "a:1"}, {Name: "b", Address: "b:1"}}
	for _, c := range []struct {
		a, b     error
		problems map[string]string
		want     string
	}{
		{late, late, nil, silent + "a at a:1, b at b:1 (timed out)" + firewall},
		{noRoute, noRoute, nil, silent + "a at a:1, b at b:1 (no route to host)"},
		{noRoute, late, nil, silent + "a at a:1 (no route to host); " + silent + "b at b:1 (timed out)" + firewall},
		{nil, nil, nil, "still starting, or in another cluster: a at a:1, b at b:1"},
		{late, late, map[string]string{"a:1": "unknown CA", "b:1": "expired"}, "no connection to a at a:1: unknown CA (and 1 more)"},
		{late, late, map[string]string{"b:1": "expired"}, "no connection to b at b:1: expired; " + silent + "a at a:1 (timed out)" + firewall},
	} {
		a := new(Agent)
		a.cfg.DialProblem = func(address string) string { return c.problems[address] }
		causes := a.whyNoAnswer(agents, map[string]error{"a:1": c.a, "b:1": c.b}, false)
		if got := finding.Sentence(causes...); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestLostDisk(t *testing.T) {
	servers := []*linkpb.RaftServer{{ServerId: "old", Voter: true}, {ServerId: "other", Voter: true}}
	for what, c := range map[string]struct {
		known string // the voter's name, or else its id
		agent membership.Member
		want  string
	}{
		"its name has a new id":         {"a", membership.Member{Name: "a", ServerID: "new", ClusterID: "c"}, "a"},
		"only its address is known":     {"old", membership.Member{Name: "a", Address: "a:1", ServerID: "new", ClusterID: "c"}, "a"},
		"another host has its address":  {"a", membership.Member{Name: "b", Address: "a:1", ServerID: "new", ClusterID: "c"}, ""},
		"it is behind a firewall":       {"a", membership.Member{Name: "a", ServerID: "old", ClusterID: "c"}, ""},
		"the new agent is gone too":     {"a", membership.Member{Name: "a", ServerID: "new", ClusterID: "c", Dead: true}, ""},
		"it is in a recovered cluster":  {"a", membership.Member{Name: "a", ServerID: "new", ClusterID: "d"}, ""},
		"another voter shares its name": {"a", membership.Member{Name: "a", ServerID: "other", ClusterID: "c"}, ""},
	} {
		voter := &linkpb.RaftServer{ServerId: "old", Name: c.known, Address: "a:1"}
		if got := lostDisk(voter, []membership.Member{c.agent}, servers, "c"); got.GetValues()["agent"] != c.want {
			t.Errorf("%s: %v", what, got)
		}
	}
}
