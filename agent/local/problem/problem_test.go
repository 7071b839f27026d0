package problem

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestRestartProblemHidesNothingThatStopsLocks(t *testing.T) {
	const text = "a restart would fail"
	for name, c := range map[string]struct {
		change func(*api.StatusResponse)
		first  bool
	}{
		"all is well":     {func(*api.StatusResponse) {}, true},
		"a missing voter": {func(s *api.StatusResponse) { s.Nodes = []*api.Node{{Role: api.Node_ROLE_VOTER}} }, true},
		"an obstacle":     {func(s *api.StatusResponse) { s.Doing, s.HasQuorum = "the disk hangs", false }, false},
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
		List{RestartFails: text}.AddTo(after)
		if (after.Doing == text) != c.first || slices.Contains(after.Warnings, text) == c.first {
			t.Errorf("%s: doing is %q, and the warnings are %q", name, after.Doing, after.Warnings)
		}
		if was, is := health.Of(before), health.Of(after); was.Ready() != is.Ready() || was.Grants() != is.Grants() {
			t.Errorf("%s: the verdict %v has become %v", name, was, is)
		}
	}
}

func TestHiddenProblemsWarnOnlyWithACauseOfTheirOwn(t *testing.T) {
	for _, c := range []struct {
		have, shown []Code // the first that is shown is in Doing
	}{
		{[]Code{RestartFails, AddressLost, DataDirectory}, []Code{DataDirectory, AddressLost, RestartFails}},
		{[]Code{AddressLost, Certificate, Isolated}, []Code{AddressLost}},
		{[]Code{Duplicate, RaftServer, NoCluster}, []Code{Duplicate}},
		{[]Code{DataDirectory, Duplicate, RaftServer}, []Code{DataDirectory, Duplicate}},
		{[]Code{Rival, TwoClusters}, []Code{Rival}},
		{[]Code{DataDirectory, Rival, TwoClusters}, []Code{DataDirectory, Rival}},
		{[]Code{NoCluster, TwoClusters}, []Code{NoCluster}},
		{[]Code{AddressLost, NoCluster, TwoClusters}, []Code{AddressLost, TwoClusters}},
		{[]Code{TenantPrefix, TenantMemory, TenantToken}, []Code{TenantPrefix, TenantToken}},
	} {
		var list List
		for _, code := range c.have {
			list[code] = fmt.Sprint(code)
		}
		doing, warnings, other := list.Report(true)
		if got := append([]string{doing}, warnings...); !other || fmt.Sprint(got) != fmt.Sprint(c.shown) {
			t.Errorf("with %v: got %v and %t, want %v", c.have, got, other, c.shown)
		}
	}
}
