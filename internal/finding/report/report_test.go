package report

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// found returns a finding of a row, whose text is its code.
func found(r *finding.Row) *finding.Finding {
	return &finding.Finding{Code: r.Code, Severity: r.Severity, Text: r.Code}
}

func serving() *api.StatusResponse {
	return &api.StatusResponse{ClusterId: "c", Reach: api.Reason_REASON_OK, HasQuorum: true}
}

func TestRestartProblemHidesNothingThatStopsLocks(t *testing.T) {
	restart := found(finding.RestartFails)
	for name, c := range map[string]struct {
		change func(*api.StatusResponse)
		first  bool
	}{
		"all is well":     {func(*api.StatusResponse) {}, true},
		"a missing voter": {func(s *api.StatusResponse) { s.Nodes = []*api.Node{{Role: api.Node_ROLE_VOTER}} }, true},
		"another problem": {func(s *api.StatusResponse) { Add(s, found(finding.Isolated)) }, false},
		"no cluster":      {func(s *api.StatusResponse) { s.ClusterId = "" }, false},
		"no leader":       {func(s *api.StatusResponse) { s.HasQuorum = false }, false},
		"no quorum":       {func(s *api.StatusResponse) { s.Reach = api.Reason_REASON_NO_QUORUM }, false},
		"a drain":         {func(s *api.StatusResponse) { s.Draining = true }, false},
		"a detour":        {func(s *api.StatusResponse) { Add(s, found(finding.Detour)) }, false},
		"catching up":     {func(s *api.StatusResponse) { s.Behind = 1000 }, false},
		"full disks":      {func(s *api.StatusResponse) { s.StateMaxBytes = new(uint64(0)) }, false},
	} {
		before := serving()
		c.change(before)
		after := proto.CloneOf(before)
		Add(after, restart)
		if (after.Doing == restart.Text) != c.first || slices.Contains(after.Warnings, restart.Text) == c.first {
			t.Errorf("%s: doing is %q, and the warnings are %q", name, after.Doing, after.Warnings)
		}
		if was, is := health.Of(before), health.Of(after); was.Ready() != is.Ready() || was.Grants() != is.Grants() {
			t.Errorf("%s: the verdict %v has become %v", name, was, is)
		}
	}
}

func TestFurtherProblemsWarnOnlyWithACauseOfTheirOwn(t *testing.T) {
	type rows = []*finding.Row
	for _, c := range []struct {
		have, shown rows // the first that is shown is in Doing
	}{
		{rows{finding.RestartFails, finding.AddressLost, finding.DataDeleted}, rows{finding.DataDeleted, finding.AddressLost, finding.RestartFails}},
		{rows{finding.AddressLost, finding.Certificate, finding.Isolated}, rows{finding.AddressLost}},
		{rows{finding.Duplicate, finding.RaftServer, finding.NoCluster}, rows{finding.Duplicate}},
		{rows{finding.DataDeleted, finding.Duplicate, finding.RaftServer}, rows{finding.DataDeleted, finding.Duplicate}},
		{rows{finding.Rival, finding.TwoClusters}, rows{finding.Rival}},
		{rows{finding.DataDeleted, finding.Rival, finding.TwoClusters}, rows{finding.DataDeleted, finding.Rival}},
		{rows{finding.NoCluster, finding.TwoClusters}, rows{finding.NoCluster}},
		{rows{finding.AddressLost, finding.NoCluster, finding.TwoClusters}, rows{finding.AddressLost, finding.TwoClusters}},
		{rows{finding.TenantPrefix, finding.TenantMemory, finding.TenantToken}, rows{finding.TenantPrefix, finding.TenantToken}},
	} {
		s := serving()
		for _, r := range c.have {
			s.Findings = append(s.Findings, found(r))
		}
		Add(s)
		var want []string
		for _, r := range c.shown {
			want = append(want, r.Code)
		}
		if got := append([]string{s.Doing}, s.Warnings...); !slices.Equal(got, want) || len(s.Findings) != len(want) {
			t.Errorf("got %q and the findings %v, want %q", got, s.Findings, want)
		}
	}
}

func TestEachSeverityHasItsField(t *testing.T) {
	s := serving()
	for severity, text := range []string{finding.Problem: "p", finding.Starting: "s", finding.Fault: "f", finding.Outlook: "o", finding.Warning: "w", 6: "new"} {
		if text != "" {
			Add(s, &finding.Finding{Code: "of_a_later_release", Severity: api.Finding_Severity(severity), Text: text, Cure: "c"})
		}
	}
	if s.Doing != "p; c" || s.Starting != "s; c" || s.TenantsFault != "f; c" || s.Replaced ||
		!slices.Equal(s.Outlook, []string{"f; c", "o; c", "new; c"}) || !slices.Equal(s.Warnings, []string{"w; c"}) {
		t.Errorf("got %v", s)
	}
}
