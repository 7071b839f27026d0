package roles

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// memberOf returns an agent whose program knows a version. All programs that have used its data
// directory know the version first.
func memberOf(name string, version, first, marked uint32) leader.Agent {
	return leader.Agent{Name: name, Marked: marked, Server: &linkpb.HelloServer{Version: version, VersionFirst: first}}
}

// Three releases know the versions 1, 2 and 3. A cluster at version 1 gets version 2 whenever it would
// with the second release alone. That is no reason to give it version 3.
func TestVersionWithThreeReleases(t *testing.T) {
	for name, c := range map[string]struct {
		other  leader.Agent
		finish bool
		want   uint32
	}{
		"a new cluster":                              {memberOf("b", 3, 3, 1), false, 3},
		"a new cluster with the second":              {memberOf("b", 2, 2, 1), false, 2},
		"a new cluster that began with the second":   {memberOf("b", 3, 2, 1), false, 2},
		"from the first":                             {memberOf("b", 3, 1, 1), false, 1},
		"from the first, finished":                   {memberOf("b", 3, 1, 1), true, 3},
		"from the first, finished with the second":   {memberOf("b", 2, 1, 1), true, 2},
		"a leader of the second has begun to finish": {memberOf("b", 3, 1, 2), false, 2},
		"a leader of the third has begun to finish":  {memberOf("b", 3, 1, 3), false, 3},
	} {
		mgr := newManager()
		mgr.finish = c.finish
		if s, _ := version(mgr, 0, memberOf("a", 3, 3, 1), c.other); s.mark != c.want {
			t.Errorf("%s: version %d, want %d", name, s.mark, c.want)
		}
	}
}

func TestTheDayBeginsAnewForAHigherVersion(t *testing.T) {
	mgr, a := newManager(), memberOf("a", 3, 1, 1)
	version(mgr, 0, a, memberOf("b", 2, 1, 1))
	version(mgr, 23*time.Hour, a)
	if s, _ := version(mgr, 46*time.Hour, a); s.mark != 1 {
		t.Errorf("version %d, 23 hours after the last member of the second release was removed", s.mark)
	}
	if s, _ := version(mgr, 47*time.Hour, a); s.mark != 3 {
		t.Errorf("version %d after a day", s.mark)
	}
}

// The order to finish is accepted just after a member went back to an older release.
func TestAFailedFinishIsForgotten(t *testing.T) {
	mgr, a := newManager(), memberOf("a", 3, 1, 1)
	mgr.finish = true
	version(mgr, 0, a, leader.Agent{Name: "b"})
	if s, _ := version(mgr, time.Hour, a, memberOf("b", 3, 1, 1)); s.mark != 1 {
		t.Errorf("version %d", s.mark)
	}
}

func TestFirstNumberOfVotersOverwritesNoOther(t *testing.T) {
	state, first := fsm.New(), storeVoters(3)
	if answer := first.Check(state); answer != nil {
		t.Errorf("a state without a number gets none: %v", answer)
	}
	entry, _ := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: 1, Commands: []*command.Command{
		{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "c", ServerId: "s"}}},
		{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionNewest}}},
		storeVoters(5).Command,
	}})
	state.Apply(1, 1, entry)
	if first.Check(state) == nil || !first.First {
		t.Errorf("3 voters would overwrite %d", state.Voters())
	}
}
