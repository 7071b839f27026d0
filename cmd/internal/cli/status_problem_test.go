package cli

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/api/health"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestAProblemDoesNotHideThatTheClusterIsDegraded(t *testing.T) {
	for also, want := range map[health.Condition]string{
		health.VoterMissing: "no: a restart would fail; also degraded: 1 of 2 voters missing: n2",
		health.TenantsFault: "no: a restart would fail; also degraded: tenants: a typo",
		health.NoLeader:     "no: a restart would fail",
	} {
		got := summarize(raftlock.Status{
			Conditions: health.Verdict{health.Problem, also}, Doing: "a restart would fail", TenantsFault: "a typo",
			Nodes: []raftlock.Node{{Name: "n1", Role: "voter", Alive: true}, {Name: "n2", Role: "voter"}},
		})
		if got.text != want || got.code != exitDegraded {
			t.Errorf("with %s: %q, exit status %d", also, got.text, got.code)
		}
	}
}

// While its servers are away, only a warning says that a tenant's sidecar would not start again.
func TestATenantSeesWarnings(t *testing.T) {
	var out strings.Builder
	err := reportTenant(&out, raftlock.Status{Warnings: []string{"a restart would fail"}}, summary{})
	if err != nil || !strings.Contains(out.String(), "\nwarning:  a restart would fail\n") {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
