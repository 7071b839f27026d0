package httpapi

import (
	"strings"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// agents returns living voters, followed by dead ones.
func agents(living, dead int) (all []*api.Node) {
	for i := range living + dead {
		all = append(all, &api.Node{Name: string(rune('a' + i)), Role: api.Node_ROLE_VOTER, Alive: i < living})
	}
	return append(all, &api.Node{Name: "f", Role: api.Node_ROLE_FORWARDER})
}

func TestHeadline(t *testing.T) {
	const down = "This host gets no new locks."
	for _, c := range []struct {
		name             string
		st               *api.StatusResponse
		health           Health
		headline, detail string
	}{
		{"all is well", &api.StatusResponse{QuorumSize: 3, Nodes: agents(5, 0)}, Good, "All is well.", "2 more voters may fail."},
		{"a machine has a majority", &api.StatusResponse{QuorumSize: 3, Nodes: agents(5, 0), CriticalMachines: []string{"m1"}},
			Good, "Locks work, but depend on one machine.", "2 more voters may fail, but if machine m1 fails, nobody gets a lock. Spread"},
		{"two machines are needed for now", &api.StatusResponse{QuorumSize: 3, Nodes: agents(4, 1), CriticalMachines: []string{"m1", "m2"}},
			Degraded, "1 of 5 voters missing: e.", "but if machine m1 or m2 fails, nobody gets a lock."},
		{"one voter", &api.StatusResponse{QuorumSize: 1, Nodes: agents(1, 0)}, Good, "All is well.", "There is only one voter"},
		{"one is missing", &api.StatusResponse{QuorumSize: 3, Nodes: agents(4, 1)}, Degraded, "1 of 5 voters missing: e.", "Locks work. One more voter may fail."},
		{"two are missing", &api.StatusResponse{QuorumSize: 3, Nodes: agents(3, 2)}, Degraded, "2 of 5 voters missing: d, e.", "If one more voter fails, nobody gets a lock."},
		{"one does not count", &api.StatusResponse{QuorumSize: 2, Nodes: append(agents(2, 0), &api.Node{Name: "c", Role: api.Node_ROLE_VOTER, Alive: true, NotCounted: "it lags"})},
			Degraded, "1 of 3 voters not counted: c.", "If one more voter fails, nobody gets a lock."},
		{"too few", &api.StatusResponse{QuorumSize: 2, VotersWanted: 5, Nodes: agents(3, 0)}, Degraded, "Only 3 of 5 voters.", "One more voter may fail."},
		{"catching up", &api.StatusResponse{QuorumSize: 2, Behind: 9, Nodes: agents(3, 0)}, Degraded, "This voter catches up, and lacks 9 of the log's entries.", "Locks work."},
		{"starting", &api.StatusResponse{QuorumSize: 2, Findings: finding.List{finding.AwaitsLeader.Worded("waiting for c")}, Nodes: agents(3, 0)}, Degraded, "Waiting for c; stop no other host.", "Locks work. raftlock"},
		{"on a detour", &api.StatusResponse{QuorumSize: 2, Findings: finding.List{finding.AwaitsLeader.Worded("no direct path to the leader a at a:1")}, Behind: 9, Nodes: agents(2, 1)},
			Degraded, "No direct path to the leader a at a:1; stop no other host.", "Locks work. raftlock"},
		{"full", &api.StatusResponse{QuorumSize: 2, StateBytes: 5, StateMaxBytes: new(uint64(5)), Nodes: agents(3, 0)}, Down, down, "release locks"},
		{"no room at all", &api.StatusResponse{QuorumSize: 2, StateBytes: 5, StateMaxBytes: new(uint64(0)), Nodes: agents(3, 0)}, Down, down, "their disks are full, or refuse writes"},
		{"a problem", &api.StatusResponse{Findings: finding.List{finding.DataDeleted.Worded("the data is gone")}}, Degraded, "This agent needs repair.", "The data is gone."},
		{"not ready, no leader", &api.StatusResponse{Findings: finding.List{finding.DataDeleted.Worded("waiting for more agents")}}, Down, down, "Waiting for more agents."},
		{"drained", &api.StatusResponse{QuorumSize: 2, Draining: true, Nodes: agents(3, 0)}, Down, down, "This agent is being drained"},
		// Both can also mean that only this host is cut off.
		{"an election", &api.StatusResponse{Reach: api.Reason_REASON_NO_LEADER, Nodes: agents(5, 0)}, Down, down, "No leader is reachable from this host."},
		{"no quorum", &api.StatusResponse{Reach: api.Reason_REASON_NO_QUORUM, Nodes: agents(2, 3)}, Down, down, "No quorum is reachable from this host (missing: c, d, e)"},
	} {
		c.st.ClusterId, c.st.HasQuorum = "c", c.health != Down || c.st.Draining || c.st.StateBytes > 0
		health, headline, detail := assess(c.st)
		if health != c.health || headline != c.headline || !strings.Contains(detail, c.detail) {
			t.Errorf("%s: %s, %q, %q", c.name, health, headline, detail)
		}
	}
	if health, _, detail := assess(&api.StatusResponse{}); health != Degraded || detail != "This agent belongs to no cluster yet." {
		t.Errorf("without a cluster: %s, %q", health, detail)
	}
}
