package recovery

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
)

// others are the other agents of a cluster. They follow when they are told to, if they answer.
type others struct {
	silent map[string]bool // by address: they answer no more when they are told to follow
	ttl    time.Duration   // the longest one that they know of when they follow

	mu      sync.Mutex // guards follows
	follows map[string]string
}

func (o *others) Ask(_ context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	follow := q.GetRecovery().GetFollow()
	if follow == nil {
		return &linkpb.Answer{ClusterId: "old", Answer: &linkpb.Answer_Recovery{Recovery: &linkpb.RecoveryAnswer{}}}, nil
	}
	if o.silent[address] {
		return nil, errors.New("no answer")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.follows[address] = follow.Child
	return &linkpb.Answer{Answer: &linkpb.Answer_Recovery{Recovery: &linkpb.RecoveryAnswer{Ok: true, LongestTtlNanos: uint64(o.ttl)}}}, nil
}

// threeVoters is the report on a cluster that works and is to be given up for a backup.
func threeVoters() *Report {
	return &Report{ClusterID: "old", Voters: 3, givenUp: true, Agents: []Agent{
		{Name: "a", Address: "a:1", Here: true, Voter: true}, {Name: "b", Address: "b:1", Voter: true}, {Name: "c", Address: "c:1", Voter: true},
	}}
}

// An agent is killed while it makes a new cluster. If it belonged to that cluster before the
// others follow, the old one would go on beside it, and both could grant one lock. When the
// command is repeated, those that follow already find the cluster that it makes.
func TestNewClusterBeginsAfterTheOthersFollow(t *testing.T) {
	for steps := 0; ; steps++ {
		d := voterOf(t, "old", oldServer)
		d.left = steps
		r, o := recoveryOn(t, d), &others{follows: map[string]string{}}
		r.cfg.Network = o
		_, err := r.change(t.Context(), threeVoters(), fsm.New())
		d.left = -1
		if finish := Finish(d); finish != nil {
			t.Fatal(finish)
		}
		if cluster, _ := belongs(t, d.path, true); cluster != "old" {
			if o.follows["b:1"] != cluster || o.follows["c:1"] != cluster {
				t.Fatalf("after %d changes it belongs to %s, and the others to %v", steps, cluster, o.follows)
			}
			if err == nil {
				return
			}
			continue
		}
		first := o.follows["b:1"]
		again := recoveryOn(t, d)
		again.cfg.Network = o
		made, err := again.change(t.Context(), threeVoters(), fsm.New())
		if err != nil || first != "" && made.ClusterID != first {
			t.Fatalf("after %d changes the others wait for %q; the command makes %v: %v", steps, first, made, err)
		}
	}
}

// A cluster that is given up for a backup still works while its voters are told to follow. At that moment it
// grants a lock with a longer TTL than all before. So the new cluster waits longer.
func TestNewClusterWaitsForALockThatIsNew(t *testing.T) {
	for _, now := range []bool{false, true} {
		d, report := voterOf(t, "old", oldServer), threeVoters()
		want := lasts(time.Hour)
		if report.LeaseLeft = usualTTL; now {
			report.LeaseLeft, want = 0, 0
		}
		r := recoveryOn(t, d)
		r.cfg.Network = &others{follows: map[string]string{}, ttl: time.Hour}
		result, err := r.change(t.Context(), report, fsm.New())
		if err != nil {
			t.Fatal(err)
		}
		if rec, err := load(d); err != nil || rec.Next.Wait != want || result.LeaseLeft != want {
			t.Errorf("now: %t; it waits %v, and says %v: %v", now, rec.Next.Wait, result.LeaseLeft, err)
		}
	}
}

// Two of three voters, or one of two, do not answer any more. They could go on with the old
// cluster, or follow into another new one. So this new one does not begin. If the old one was lost, this
// agent has ended its Raft server by then. It has to start again, or it would have no copy of the locks when
// the command is repeated.
func TestNoNewClusterBesideAMajorityThatStays(t *testing.T) {
	two := threeVoters()
	two.Agents, two.Voters = two.Agents[:2], 2
	lost := threeVoters()
	lost.givenUp = false
	for _, report := range []*Report{threeVoters(), two, lost} {
		d := voterOf(t, "old", oldServer)
		synctest.Test(t, func(t *testing.T) {
			r := recoveryOn(t, d)
			stops := false
			r.cfg.Stop = func(error) { stops = true }
			r.cfg.Network = &others{silent: map[string]bool{"b:1": true, "c:1": true}, follows: map[string]string{}}
			_, err := r.change(t.Context(), report, fsm.New())
			if refusal, ok := errors.AsType[Refusal](err); !ok || !strings.Contains(refusal.Error(), "b (") {
				t.Errorf("got %v", err)
			}
			if stops == report.givenUp {
				t.Errorf("given up: %t; the agent stops: %t", report.givenUp, stops)
			}
			if err := Finish(d); err != nil {
				t.Fatal(err)
			}
			if server, err := membership.LoadServerID(d, nil); err != nil || server != oldServer {
				t.Errorf("it is server %s now: %v", server, err)
			}
		})
	}
}
