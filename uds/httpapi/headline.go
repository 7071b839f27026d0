package httpapi

import (
	"fmt"
	"strings"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Health is the cluster's condition, as the web page shows it.
type Health string

// The values of Health.
const (
	Good Health = "good"
	// Degraded: locks work, but an operator should look at the cluster.
	Degraded Health = "degraded"
	// Down: this agent cannot grant locks.
	Down Health = "down"
)

// assess summarizes the cluster's health as this agent sees it. "raftlock status" says the same in
// other words.
func assess(st *api.StatusResponse) (h Health, headline, detail string) {
	var missing []string
	voters := 0
	for _, n := range st.Nodes {
		if n.Role != api.Node_ROLE_VOTER {
			continue
		}
		voters++
		if !n.Alive {
			missing = append(missing, n.Name)
		}
	}
	living := voters - len(missing)
	spare := "If one more voter fails, nobody gets a lock."
	switch mayFail := living - int(st.QuorumSize); {
	case voters == 1:
		spare = "There is only one voter: if it fails, nobody gets a lock."
	case mayFail == 1:
		spare = "One more voter may fail."
	case mayFail > 1:
		spare = fmt.Sprintf("%d more voters may fail.", mayFail)
	}
	const held = "Locks that are held stay held until they expire."
	switch {
	case st.Doing != "" && st.ClusterId != "" && !st.HasQuorum:
		return Down, "This agent is not ready.", sentence(st.Doing)
	case st.ClusterId == "" || st.Doing != "":
		return Degraded, "This agent is not ready.", sentence(st.Doing)
	case st.Reach == api.Reason_REASON_NO_QUORUM:
		return Down, "Nobody on this host gets a lock.", "The agent reaches too few voters. " +
			"Start those that are missing. If they run, check the network. " + held
	case !st.HasQuorum:
		return Down, "This agent reaches no leader.", "Meanwhile nobody on this host gets a lock. An election takes a few seconds. " +
			"If this stays, see whether another agent reaches one. " + held
	case st.Draining:
		return Down, "This agent is being drained.", "Nobody on this host gets a new lock. Locks that are held stay held."
	case len(missing) > 0:
		is := " is missing."
		if len(missing) > 1 {
			is = " are missing."
		}
		return Degraded, strings.Join(missing, " and ") + is, "Locks work. " + spare
	case living < int(st.VotersWanted):
		return Degraded, fmt.Sprintf("Only %d of %d voters.", living, st.VotersWanted), "Locks work. " + spare
	case st.Behind > 0:
		return Degraded, "This agent is catching up.", "Locks work. " + spare
	}
	return Good, "All is well.", spare
}

// sentence capitalizes a message and adds a full stop.
func sentence(text string) string {
	if text == "" {
		return "It belongs to no cluster yet."
	}
	return strings.ToUpper(text[:1]) + text[1:] + "."
}
