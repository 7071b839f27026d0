package vitals

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// The judged voter's disk takes each of the times in turn, in milliseconds. In want, "s" is slow, "w" is
// slow enough to delay a failover, and "." is well.
func TestVerdictsOnADisk(t *testing.T) {
	for name, c := range map[string]struct {
		others [2]time.Duration
		own    []time.Duration
		want   string
	}{
		"at 100 ms":     {[2]time.Duration{1, 1}, []time.Duration{99, 101, 80, 101, 74, 99}, ".sss.."},
		"at 150 ms":     {[2]time.Duration{1, 1}, []time.Duration{149, 151, 120, 151, 110, 149}, "swwwss"},
		"at five times": {[2]time.Duration{40, 40}, []time.Duration{199, 201, 160, 149, 199}, ".ww.."},
		"all at 500 ms": {[2]time.Duration{500, 500}, []time.Duration{499, 501, 400, 370, 499}, ".ww.."},
		"it restarts":   {[2]time.Duration{1, 1}, []time.Duration{200, 0, 200, 0, 1, 0}, "wwww.."},
	} {
		var v Verdict
		got := ""
		for _, own := range c.own {
			var servers []*linkpb.RaftServer
			for _, millis := range []time.Duration{own, c.others[0], c.others[1]} {
				servers = append(servers, voter(millis*time.Millisecond, 1))
			}
			switch v = Judge(servers, servers[0], 0, v); {
			case v.SlowWrites:
				got += "w"
			case v.Slow:
				got += "s"
			default:
				got += "."
			}
		}
		if got != c.want {
			t.Errorf("%s: the verdicts are %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdictsOnRoom(t *testing.T) {
	servers := []*linkpb.RaftServer{voter(1, 100), voter(1, 500), voter(1, 500)}
	var v Verdict
	for i, step := range []struct {
		state  int64
		noRoom bool
	}{{99, false}, {100, true}, {99, true}, {75, true}, {74, false}, {99, false}, {499, true}, {500, false}} {
		if v = Judge(servers, servers[0], step.state, v); v.NoRoom != step.noRoom {
			t.Errorf("step %d: with a state of %d bytes, the verdict is %+v", i, step.state, v)
		}
	}
}
