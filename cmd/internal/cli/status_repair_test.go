package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestRepairBeginsWithAKnownCause(t *testing.T) {
	const doing, refused, voters = "start with the cause", "if outlook names", "if voters are down"
	noQuorum, refusal := health.Verdict{health.NoQuorum}, []string{errortext.ForeignTarget + "n2: unknown authority"}
	missing := []raftlock.Node{{Name: "n2", Role: "voter"}}
	for name, c := range map[string]struct {
		status raftlock.Status
		want   []string
	}{
		"no cause":       {raftlock.Status{ClusterID: "c", Conditions: noQuorum}, []string{voters}},
		"a problem":      {raftlock.Status{ClusterID: "c", Conditions: noQuorum, Doing: "the CA expired"}, []string{doing, voters}},
		"authentication": {raftlock.Status{ClusterID: "c", Conditions: noQuorum, Outlook: refusal}, []string{refused, voters}},
		"no cluster":     {raftlock.Status{Conditions: noQuorum, Doing: "waiting for more agents"}, nil},
		"a quorum": {
			raftlock.Status{ClusterID: "c", HasQuorum: true, Doing: "a restart would fail", Nodes: missing},
			[]string{"start the missing voters", "if they already run"},
		},
	} {
		if got := repair(c.status, summarize(c.status)); !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
