package roles

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/link/linkpb"
)

// machineWarnings names the machines whose loss would stop the cluster, and the cure. It only warns,
// because a machine moves no vote.
func machineWarnings(members *linkpb.MembersAnswer) (lines []string) {
	var forNow []string
	for _, m := range members.Machines() {
		switch {
		case m.Crowded():
			lines = append(lines, fmt.Sprintf("the cluster stops if machine %s fails, because it has %d of the %d voters", m.Name, m.Voters, m.Voters+m.Others))
		case m.Critical:
			forNow = append(forNow, m.Name)
		}
	}
	if len(lines) > 0 {
		lines = append(lines, crowdingCure(members))
	}
	if len(forNow) > 0 {
		lines = append(lines, "the cluster stops if machine "+strings.Join(forNow, " or ")+" fails, until all voters count again")
	}
	return lines
}

// crowdingCure says what to do about a machine with too many voters. Moving voters restarts them, which
// can cost the quorum while others are missing. A good layout also looks crowded once dead voters are removed.
func crowdingCure(members *linkpb.MembersAnswer) string {
	var counted uint32
	for _, m := range members.Servers {
		if m.Voter && m.Counts() {
			counted++
		}
	}
	if counted < members.Voters {
		return fmt.Sprintf("move no voter until the cluster has %d healthy voters", members.Voters)
	}
	return "spread the voters over three or more machines: see docs/placement.md#spread-the-voters-over-machines, " +
		"or docs/kubernetes.md#choose-a-layout (nodes.noMajority)"
}
