package roles

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/link/linkpb"
)

// machinesOutlook names the machines whose loss would stop the cluster, and the cure. It only warns,
// because a machine moves no vote.
func machinesOutlook(machines []linkpb.Domain) (lines []string) {
	var forNow []string
	for _, m := range machines {
		switch {
		case m.Crowded():
			lines = append(lines, fmt.Sprintf("the cluster stops if machine %s fails, because it has %d of the %d voters", m.Name, m.Voters, m.Voters+m.Others))
		case m.Critical:
			forNow = append(forNow, m.Name)
		}
	}
	if len(lines) > 0 {
		lines = append(lines, "spread the voters over three or more machines: see docs/placement.md#spread-the-voters-over-machines, or docs/kubernetes.md#choose-a-layout")
	}
	if len(forNow) > 0 {
		lines = append(lines, "the cluster stops if machine "+strings.Join(forNow, " or ")+" fails, until all voters count again")
	}
	return lines
}
