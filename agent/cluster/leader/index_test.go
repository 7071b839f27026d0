package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func (v *voter) hostOfServer(id string, incarnation, number uint64) *sidecar {
	host := &sidecar{t: v.t.(*testing.T), up: make(chan []*link.Up), closed: make(chan struct{})}
	go v.leader.Serve(&linkpb.Hello{Agent: id, Incarnation: incarnation, Link: number, Server: &linkpb.HelloServer{Id: id}}, host)
	synctest.Wait()
	return host
}

func TestIndexFollowsTheLinks(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		check := func(when string, agents int, wait time.Duration) {
			t.Helper()
			synctest.Wait()
			if a, w := v.leader.AgentsOf("a"), v.leader.PreferredWait("p"); len(a) != agents || w != wait {
				t.Errorf("%s: the agents are %v, and the wait is %v", when, a, w)
			}
		}
		waits := func(d time.Duration) *linkpb.Beat {
			return &linkpb.Beat{PreferredWaitNanos: map[string]uint64{"p": uint64(d)}}
		}
		other := v.hostOfServer("b", 9, 1)
		other.beat(waits(time.Minute))
		v.hostOfServer("a", 1, 1).beat(waits(time.Hour))
		check("at first", 1, time.Hour)
		again := v.hostOfServer("a", 1, 2)
		check("on a new link", 1, time.Minute)
		restarted := v.hostOfServer("a", 2, 1)
		check("after a restart", 2, time.Minute)
		other.beat(&linkpb.Beat{})
		again.Close()
		check("after the old link has broken", 1, 0)
		restarted.beat(waits(time.Hour))
		restarted.Close()
		other.Close()
		check("without links", 0, 0)
		if x := v.leader.index; len(x.byServer)+len(x.waiting) > 0 {
			t.Errorf("the index still has %v", x)
		}
	})
}

// The other agents' links are nil, so looking at one of them panics.
func TestWorkOnMembersLooksAtNoOtherLink(t *testing.T) {
	l := &Leader{clock: func() time.Duration { return time.Minute }, links: map[uint64]*downlink{1: nil}}
	l.index.add(&downlink{
		filter: trusted{}, hello: &linkpb.Hello{Server: &linkpb.HelloServer{Id: "a"}}, heardAt: time.Minute, heard: &linkpb.Beat{},
	})
	l.index.byServer["other"] = linkSet{nil: {}}
	servers := []*linkpb.RaftServer{{ServerId: "a"}, {ServerId: "absent"}}
	l.MarkTroubles(servers, "a")
	if servers[0].Unlinked || !servers[1].Unlinked || len(l.AgentsOf("a")) != 1 || l.PreferredWait("a") != 0 {
		t.Errorf("servers %v, agents %v", servers, l.AgentsOf("a"))
	}
}
