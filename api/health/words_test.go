package health

import (
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

func TestSummary(t *testing.T) {
	const gone, refused = "the data is gone", ", so new locks are refused; "
	problem := finding.DataDeleted.Worded(gone)
	lost := func(agent string) *finding.Finding { return finding.DiskLost.New(finding.Values{"agent": agent}) }
	for _, c := range []struct {
		voters string // each character is a voter: well (+), with a full disk (f), or missing (-)
		status *api.StatusResponse
		want   string
	}{
		{"+++", &api.StatusResponse{}, ""},
		{"++-", &api.StatusResponse{Findings: finding.List{problem}}, gone + "; also degraded: 1 of 3 voters missing: n3"},
		{"+++", &api.StatusResponse{Findings: finding.List{problem, finding.TenantsFile.Worded("a typo")}}, gone + "; also degraded: tenants: a typo"},
		{"+++", &api.StatusResponse{Findings: finding.List{problem, finding.AwaitsVoter.Worded("waiting for n2")}}, gone + "; also degraded: waiting for n2; stop no other host"},
		{"++-", &api.StatusResponse{Findings: finding.List{finding.AddressLost.Worded("a lost address")}, Reach: api.Reason_REASON_NO_LEADER}, "no leader is reachable from this host (missing: n3); a lost address"},
		{"+--", &api.StatusResponse{Reach: api.Reason_REASON_NO_QUORUM}, "no quorum is reachable from this host (missing: n2, n3); holds stay valid to their deadlines"},
		{"+f-", &api.StatusResponse{StateMaxBytes: new(uint64(0))}, "too few voters have disk space (short of space: n2; missing: n3)" + refused + "free disk space"},
		{"+ff", &api.StatusResponse{StateMaxBytes: new(uint64(9))}, "too few voters have disk space (short of space: n2, n3)" + refused + "release locks, or free disk space"},
		{"fff", &api.StatusResponse{StateMaxBytes: new(uint64(9))}, "the voters' disks are full" + refused + "release locks, or free disk space"},
		{"", &api.StatusResponse{StateMaxBytes: new(uint64(0))}, "too few voters can store new locks: their disks are full, or refuse writes"},
		{"f", &api.StatusResponse{StateMaxBytes: new(uint64(0)), Findings: finding.List{finding.DiskRefuses.New(finding.Values{"agent": "n1", "error": "read-only file system"})}},
			"too few voters can store new locks: the disk of n1 refuses writes: read-only file system"},
		{"+ff", &api.StatusResponse{StateMaxBytes: new(uint64(0)), Findings: finding.List{finding.DiskRefuses.New(finding.Values{"agent": "n3", "error": "input/output error"})}},
			"too few voters can store new locks: the disk of n3 refuses writes: input/output error; little disk space on n2"},
		{"+--", &api.StatusResponse{Reach: api.Reason_REASON_NO_QUORUM, Findings: finding.List{lost("n2"), lost("n3")}},
			"no quorum is reachable from this host (missing: n2, n3); n2, n3 run with new data directories; holds stay valid to their deadlines"},
		{"+--", &api.StatusResponse{Reach: api.Reason_REASON_NO_QUORUM, Findings: finding.List{finding.CannotConnect.Worded("no port")}}, "no port"},
	} {
		s := c.status
		s.ClusterId, s.HasQuorum, s.StateBytes = "c", s.Reach == api.Reason_REASON_UNSPECIFIED, 9
		for i, v := range c.voters {
			n := &api.Node{Name: "n" + string(rune('1'+i)), Role: api.Node_ROLE_VOTER, Alive: v != '-'}
			if v == 'f' {
				n.StateMaxBytes = s.StateMaxBytes
			}
			s.Nodes = append(s.Nodes, n)
		}
		if got := Summary(s); got != c.want {
			t.Errorf("%q: got %q, want %q", c.voters, got, c.want)
		}
	}
}
