package agent

import (
	"strings"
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

func TestFailedAuthenticationIsNotBlamedOnTheFirewall(t *testing.T) {
	checkPeerPort := "; " + finding.NoAnswer.Cure
	agents := []membership.Member{{Name: "a", Address: "a:1"}, {Name: "b", Address: "b:1"}}
	for want, problems := range map[string]map[string]string{
		"this agent gets no answer from a at a:1, b at b:1 (timed out)" + checkPeerPort:                           nil,
		"no connection to a at a:1: unknown CA (and 1 more)":                                                      {"a:1": "unknown CA", "b:1": "expired"},
		"no connection to b at b:1: expired; this agent gets no answer from a at a:1 (timed out)" + checkPeerPort: {"b:1": "expired"},
	} {
		a := new(Agent)
		a.cfg.DialProblem = func(address string) string { return problems[address] }
		if got := strings.Join(a.whyNoAnswer(agents, map[string]string{"a:1": "timed out", "b:1": "timed out"}).Sentences(), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRefusedJoinIsNotBlamedOnTheNetwork(t *testing.T) {
	const alone, failed = "sees no other agent, and the cluster may work without this host", "the last join of a:1 failed (no luck)"
	for want, refusing := range map[string][]string{
		alone + "; check the network, and that --join names a host that runs; " + failed: nil,
		alone + "; " + failed: {"a:1: another key"},
	} {
		a := new(Agent)
		a.cfg.Bootstrap.ForeignTargets = func() ([]string, bool) { return refusing, true }
		if got := finding.Sentence(a.whyIsolated(nil, finding.List{finding.JoinFailed.New(finding.Values{"target": "a:1", "error": "no luck"})})); got != want {
			t.Errorf("got %q, want %q", got, want)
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
