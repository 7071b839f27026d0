package recovery

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// hosts are the agents that are left of a cluster, by address. A message between them takes a
// millisecond. An agent that changes to another cluster answers nobody.
type hosts struct {
	alone
	agents map[string]*Recovery
}

func (h hosts) Members() (members []membership.Member) {
	for address, r := range h.agents {
		members = append(members, membership.Member{Name: r.cfg.Name, Address: address, ServerID: r.cfg.ServerID, ClusterID: "old"})
	}
	return members
}

func (h hosts) Ask(_ context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	time.Sleep(time.Millisecond)
	r := h.agents[address]
	if r.record().Next != nil {
		return nil, errors.New("it starts again")
	}
	a := r.Answer(q.GetRecovery())
	time.Sleep(time.Millisecond)
	return &linkpb.Answer{ClusterId: "old", ServerId: r.cfg.ServerID, Agent: r.cfg.Name, Answer: &linkpb.Answer_Recovery{Recovery: a}}, nil
}

// No host has a copy of the locks any more. Two administrators begin a new cluster, on two hosts, at
// the same time or one a little later. One of the hosts begins it, and all others follow.
func TestTwoHostsBeginOneCluster(t *testing.T) {
	for late := -6; late <= 6; late++ { // by how many milliseconds a comes after b
		h := hosts{agents: make(map[string]*Recovery)}
		for _, name := range []string{"a", "b", "c"} {
			r := recoveryOn(t, voterOf(t, "old", oldServer))
			r.cfg.Name, r.cfg.Address, r.cfg.ServerID, r.cfg.Gossip, r.cfg.Network = name, name+":1", "server-"+name, h, h
			h.agents[r.cfg.Address] = r
		}
		synctest.Test(t, func(t *testing.T) {
			begin := func(address string, after int) {
				time.Sleep(time.Duration(after) * time.Millisecond)
				_, _ = h.agents[address].Recover(t.Context(), Options{Empty: true, Now: true})
			}
			go begin("a:1", max(late, 0))
			go begin("b:1", max(-late, 0))
			time.Sleep(time.Minute)
			begun, clusters := 0, make(map[string]bool)
			for _, r := range h.agents {
				next := r.record().Next
				if next == nil {
					t.Fatalf("a comes %d ms late: %s stays in the old cluster", late, r.cfg.Name)
				}
				if clusters[next.ClusterID] = true; next.Member {
					begun++
				}
			}
			if begun != 1 || len(clusters) != 1 {
				t.Errorf("a comes %d ms late: %d hosts begin a cluster, and all belong to %v", late, begun, clusters)
			}
		})
	}
}

// A command waits for the last lease. Meanwhile, another host makes a new cluster, and this one follows. The
// command says so at once, because the agent stops in a moment.
func TestWaitingCommandSaysThatItsHostFollows(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	synctest.Test(t, func(t *testing.T) {
		r, since := recoveryOn(t, d), time.Now()
		time.AfterFunc(time.Second, func() { _ = r.follow("old", "old-1-9c41d7e0", false, false) })
		_, err := r.Recover(t.Context(), Options{Empty: true})
		if _, ok := errors.AsType[Refusal](err); !ok || time.Since(since) > time.Second {
			t.Errorf("after %v: %v", time.Since(since), err)
		}
	})
}
