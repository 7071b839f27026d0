package roles

import (
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// machineWarnings names the machines whose loss would stop the cluster. It only warns, because a machine
// moves no vote.
func machineWarnings(members *linkpb.MembersAnswer) (found finding.List) {
	var counted uint32
	for _, m := range members.Servers {
		if m.Voter && m.Counts() {
			counted++
		}
	}
	var forNow []string
	for _, m := range members.Machines() {
		switch {
		case m.Crowded() && counted < members.Voters:
			// Moving voters restarts them, which can cost the quorum now. A good layout also looks crowded
			// once dead voters are removed.
			found.Add(finding.CrowdedDegraded.New(finding.Values{"machine": m.Name, "count": m.Voters, "voters": m.Voters + m.Others, "target": members.Voters}))
		case m.Crowded():
			found.Add(finding.CrowdedMachine.New(finding.Values{"machine": m.Name, "count": m.Voters, "voters": m.Voters + m.Others}))
		case m.Critical:
			forNow = append(forNow, m.Name)
		}
	}
	if len(forNow) > 0 {
		found.Add(finding.CriticalMachine.New(finding.Values{"machines": strings.Join(forNow, " or ")}))
	}
	return found
}
