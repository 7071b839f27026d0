package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestMarkTroubles(t *testing.T) {
	const now = time.Minute
	l := &Leader{clock: func() time.Duration { return now }}
	link := func(server *linkpb.HelloServer, age time.Duration, stalled bool) {
		l.index.add(&downlink{filter: trusted{}, hello: &linkpb.Hello{Server: server}, heardAt: now - age, heard: &linkpb.Beat{Stalled: stalled}})
	}
	link(&linkpb.HelloServer{Id: "well"}, time.Second, false)
	link(&linkpb.HelloServer{Id: "stalled"}, time.Second, true)
	link(&linkpb.HelloServer{Id: "mute"}, HeartbeatTimeout, false)
	link(&linkpb.HelloServer{Id: "restarted"}, HeartbeatTimeout, true)
	link(&linkpb.HelloServer{Id: "restarted"}, 0, false)
	check := func(id string, stalled, unlinked bool) {
		t.Helper()
		m := &linkpb.RaftServer{ServerId: id}
		if l.MarkTroubles([]*linkpb.RaftServer{m}, "leader"); m.Stalled != stalled || m.Unlinked != unlinked {
			t.Errorf("%s: stalled is %t, unlinked is %t", id, m.Stalled, m.Unlinked)
		}
	}
	check("well", false, false)
	check("stalled", true, false)
	check("mute", false, true)
	check("restarted", false, false)
	check("absent", false, true)
	l.progress.began = now // the agents are still looking for this leader
	check("absent", false, false)
}

// The voter l leads. Each pair is a follower, and another that does not answer it.
func TestFollowersThatAreCutOff(t *testing.T) {
	const now = time.Minute
	for _, c := range []struct{ name, voters, pairs, silent, returned, want string }{
		{name: "one direction of three voters", voters: "lab", pairs: "ab", want: "ab"},
		{name: "the other is down", voters: "lab", pairs: "ab", silent: "b"},
		{name: "the other has just returned", voters: "lab", pairs: "ab", returned: "b"},
		{name: "one path of five voters", voters: "labcd", pairs: "ab ba"},
		{name: "one reaches only the leader", voters: "labcd", pairs: "ab ac ad", want: "a"},
		{name: "two halves", voters: "labcd", pairs: "ac ad bc bd", want: "abcd"},
	} {
		l := &Leader{clock: func() time.Duration { return now }}
		var servers []*linkpb.RaftServer
		for _, id := range strings.Split(c.voters, "") {
			d := &downlink{filter: trusted{}, hello: &linkpb.Hello{Server: &linkpb.HelloServer{Id: id}}, heardAt: now, heard: &linkpb.Beat{}}
			for _, pair := range strings.Fields(c.pairs) {
				if other, own := strings.CutPrefix(pair, id); own {
					d.heard.Unreached = append(d.heard.Unreached, other)
				}
			}
			if id == c.returned {
				d.linkedAt = now
			}
			l.index.add(d)
			servers = append(servers, &linkpb.RaftServer{ServerId: id, Voter: true, Silent: id == c.silent})
		}
		l.MarkTroubles(servers, "l")
		for _, m := range servers {
			if m.CutOff != strings.Contains(c.want, m.ServerId) {
				t.Errorf("%s: %s is cut off: %t", c.name, m.ServerId, m.CutOff)
			}
		}
	}
}

func TestAFollowerThatIsCutOffNamesTheConnection(t *testing.T) {
	sound := &linkpb.RaftServer{ServerId: "1", Address: "10.0.0.1:7950"}
	hidden := &linkpb.RaftServer{ServerId: "2", Address: "172.17.0.1:7950"}
	markCutOff(map[*linkpb.RaftServer]*downlink{
		sound:  {hello: &linkpb.Hello{Agent: "a"}, heard: &linkpb.Beat{Unreached: []string{"2"}}},
		hidden: {hello: &linkpb.Hello{Agent: "b"}, heard: &linkpb.Beat{}},
	})
	for m, want := range map[*linkpb.RaftServer]string{sound: "it cannot connect to b at 172.17.0.1:7950", hidden: "a cannot connect to it at 172.17.0.1:7950"} {
		if got := m.WhyNotCounted(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
