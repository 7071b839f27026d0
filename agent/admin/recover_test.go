package admin

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
)

// A wiped host answers as a new server. Its old vote is missing all the same, and the
// administrator must not look for a host that is down.
func TestMissingVotersThatLostTheirDisks(t *testing.T) {
	r := &recovery.Report{
		Agents: []recovery.Agent{
			{Name: "n1", Address: "10.0.0.1:7950", Voter: true, Here: true},
			{Name: "n2", Address: "10.0.0.2:7950"},
			{Name: "n3", Address: "10.0.0.3:7950"},
		},
		Missing: []string{"10.0.0.2:7950", "n3", "n4"}, Voters: 5, LocksHeld: 2,
	}
	got := lookedAt(r, "")
	if want := []string{"n2 (new data directory)", "n3 (new data directory)", "n4"}; !slices.Equal(got.Missing, want) || got.LocksHeld != 2 {
		t.Errorf("%q, locks held: %d", got.Missing, got.LocksHeld)
	}
}
