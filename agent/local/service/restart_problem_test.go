package service

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestRestartProblemHidesNothingThatStopsLocks(t *testing.T) {
	const problem = "a restart would fail"
	s := &API{cfg: Config{RestartProblem: func() string { return problem }}}
	for name, c := range map[string]struct {
		change func(*api.StatusResponse)
		first  bool
	}{
		"all is well":     {func(*api.StatusResponse) {}, true},
		"a missing voter": {func(s *api.StatusResponse) { s.Nodes = []*api.Node{{Role: api.Node_ROLE_VOTER}} }, true},
		"another problem": {func(s *api.StatusResponse) { s.Doing = "the disk hangs" }, false},
		"no cluster":      {func(s *api.StatusResponse) { s.ClusterId = "" }, false},
		"no leader":       {func(s *api.StatusResponse) { s.HasQuorum = false }, false},
		"no quorum":       {func(s *api.StatusResponse) { s.Reach = api.Reason_REASON_NO_QUORUM }, false},
		"a drain":         {func(s *api.StatusResponse) { s.Draining = true }, false},
		"a detour":        {func(s *api.StatusResponse) { s.Starting = "a detour" }, false},
		"catching up":     {func(s *api.StatusResponse) { s.Behind = 1000 }, false},
		"full disks":      {func(s *api.StatusResponse) { s.StateMaxBytes = new(uint64(0)) }, false},
	} {
		before := &api.StatusResponse{ClusterId: "c", Reach: api.Reason_REASON_OK, HasQuorum: true}
		c.change(before)
		after := proto.CloneOf(before)
		s.addRestartProblem(after)
		if (after.Doing == problem) != c.first || slices.Contains(after.Warnings, problem) == c.first {
			t.Errorf("%s: doing is %q, and the warnings are %q", name, after.Doing, after.Warnings)
		}
		if was, is := health.Of(before), health.Of(after); was.Ready() != is.Ready() || was.Grants() != is.Grants() {
			t.Errorf("%s: the verdict %v has become %v", name, was, is)
		}
	}
}
