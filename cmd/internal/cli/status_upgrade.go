package cli

// This file has the lines of the status about an upgrade.

import (
	"strings"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// upgradeLines names the agents of another release, and what waits for the upgrade to be finished.
func upgradeLines(s raftlock.Status) (lines []string) {
	if others := otherVersions(s); len(others) > 0 {
		lines = append(lines, upgradeState(s)+": "+strings.Join(others, ", "))
	} else if s.ClusterVersion < s.ClusterVersionPossible || lacksFixes(s) {
		lines = append(lines, "not finished: see docs/upgrade.md#finish-an-upgrade")
	}
	if lacksFixes(s) {
		lines = append(lines, "these fixes wait for cluster version 6:", "- a plain acquire that gets no answer leaves no hold")
	}
	if lacksFixes(s) && s.ClusterVersion < 5 {
		lines = append(lines,
			"- an owner has one acquire of a plain lock at a time",
			"- a semaphore stays within its holders' smallest number of permits",
			"- fencing tokens follow the clock")
	}
	return lines
}

// lacksFixes reports whether the cluster is known to have a version below 6.
func lacksFixes(s raftlock.Status) bool {
	return s.ClusterVersion != 0 && s.ClusterVersion < 6
}

// upgradeState says what it means that versions differ. Only voters and standbys take part in an
// upgrade.
func upgradeState(s raftlock.Status) string {
	versions := map[string]bool{}
	for _, n := range s.Nodes {
		if n.Alive && n.Version != "" && (n.Role == "voter" || n.Role == "standby") {
			versions[n.Version] = true
		}
	}
	if len(versions) != 1 || s.ClusterVersion < s.ClusterVersionPossible || lacksFixes(s) {
		return "not finished"
	}
	if !versions[s.Version] {
		return "this forwarder differs from the voters"
	}
	return "voters and standbys agree, but a forwarder differs"
}

// otherVersions names the live agents whose version differs from the local agent's. It skips agents
// whose version is not known yet, as just after their start.
func otherVersions(s raftlock.Status) []string {
	var out []string
	for _, n := range s.Nodes {
		switch {
		case !n.Alive || n.Version == "" || n.Version == s.Version:
		case len(out) == agentsNamed:
			return append(out, "and others")
		default:
			out = append(out, n.Name+" runs "+n.Version)
		}
	}
	return out
}
