package roles

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/link/linkpb"
)

// memberOf returns an agent whose program knows a version. All programs that have used its data
// directory know the version first.
func memberOf(name string, version, first, marked uint32) leader.Agent {
	return leader.Agent{Name: name, Marked: marked, Server: &linkpb.HelloServer{Version: version, VersionFirst: first}}
}

// A cluster at version 1 gets version 2 whenever it would with 0.2.0 alone. That is no reason
// to give it version 3.
func TestVersionWithThreeReleases(t *testing.T) {
	for name, c := range map[string]struct {
		other  leader.Agent
		finish bool
		want   uint32
	}{
		"a new cluster":                           {memberOf("b", 3, 3, 1), false, 3},
		"a new cluster with 0.2.0":                {memberOf("b", 2, 2, 1), false, 2},
		"a new cluster that began with 0.2.0":     {memberOf("b", 3, 2, 1), false, 2},
		"from 0.1.0":                              {memberOf("b", 3, 0, 1), false, 1},
		"from 0.1.0, finished":                    {memberOf("b", 3, 0, 1), true, 3},
		"from 0.1.0, finished with 0.2.0":         {memberOf("b", 2, 0, 1), true, 2},
		"a leader of 0.2.0 has begun to finish":   {memberOf("b", 3, 0, 2), false, 2},
		"a leader of today's has begun to finish": {memberOf("b", 3, 0, 3), false, 3},
	} {
		mgr := newManager()
		mgr.finish = c.finish
		if s, _ := version(mgr, 0, memberOf("a", 3, 3, 1), c.other); s.mark != c.want {
			t.Errorf("%s: version %d, want %d", name, s.mark, c.want)
		}
	}
}

func TestTheDayBeginsAnewForAHigherVersion(t *testing.T) {
	mgr, a := newManager(), memberOf("a", 3, 0, 1)
	version(mgr, 0, a, memberOf("b", 2, 0, 1))
	version(mgr, 23*time.Hour, a)
	if s, _ := version(mgr, 46*time.Hour, a); s.mark != 1 {
		t.Errorf("version %d, 23 hours after the last member of 0.2.0 was removed", s.mark)
	}
	if s, _ := version(mgr, 47*time.Hour, a); s.mark != 3 {
		t.Errorf("version %d after a day", s.mark)
	}
}

// The order to finish is accepted just after a member went back to an older release.
func TestAFailedFinishIsForgotten(t *testing.T) {
	mgr, a := newManager(), memberOf("a", 3, 0, 1)
	mgr.finish = true
	version(mgr, 0, a, leader.Agent{Name: "b"})
	if s, _ := version(mgr, time.Hour, a, memberOf("b", 3, 0, 1)); s.mark != 1 {
		t.Errorf("version %d", s.mark)
	}
}
