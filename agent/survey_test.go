package agent

import (
	"testing"

	"github.com/raftlock/raftlock/link/linkpb"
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
		if got := new(Agent).diskObstacle(members, "a"); got != want {
			t.Errorf("%s: %q, want %q", servers, got, want)
		}
	}
}
