package httpapi

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/detourtext"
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

// assess words the verdict of package health for the web page.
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
	spare := tolerance(st, voters)
	const deadNode = " For a dead Kubernetes node, see docs/dead-node.md."
	const held = "Locks that are held stay held until they expire."
	v := health.Of(st)
	if h = Degraded; !v.Grants() && !v.Has(health.NoCluster) {
		h = Down
	}
	switch v.Worst() {
	case "":
		if len(st.CriticalMachines) > 0 {
			return Good, "Locks work, but depend on one machine.", spare + " Spread the voters over three or more machines."
		}
		return Good, "All is well.", spare
	case health.Problem:
		if st.Reach == api.Reason_REASON_OK && v.Ready() {
			return h, "This agent needs repair.", sentence(st.Doing)
		}
	case health.NoQuorum:
		return h, "Nobody on this host gets a lock.", "The agent reaches too few voters. " +
			"Start those that are missing. If they run, check the network. " + held + deadNode
	case health.NoLeader:
		return h, "This agent reaches no leader.", "Meanwhile nobody on this host gets a lock. An election takes a few seconds. " +
			"If this stays, see whether another agent reaches one. " + held
	case health.Draining:
		return h, "This agent is being drained.", "Locks that are held stay held. Nobody but their holders gets a new lock."
	case health.Full:
		cure := "Release locks, or free disk space."
		if st.GetStateMaxBytes() == 0 { // not even an empty state would fit
			cure = "Free disk space."
		}
		return h, "Too few voters have disk space.", "Nobody gets a new lock. Locks that are held stay held. " + cure +
			" raftlock status names the hosts."
	case health.Starting:
		headline = "This agent is starting."
		if detourtext.Is(st.Starting) {
			headline = "This agent reaches the leader only by a detour."
		}
		return h, headline, "Locks work, but stop no other host yet. " + sentence(st.Starting)
	case health.CatchingUp:
		return h, "This agent is catching up.", "Locks work. " + spare
	case health.VoterMissing:
		is := " is missing."
		if len(missing) > 1 {
			is = " are missing."
		}
		return h, strings.Join(missing, " and ") + is, "Locks work. " + spare + deadNode
	case health.TooFewVoters:
		return h, fmt.Sprintf("Only %d of %d voters.", living, st.VotersWanted), "Locks work. " + spare
	case health.SlowVoter:
		return h, "A voter is slow.", "Locks work. raftlock status names the host and the cause."
	case health.LowOnSpace:
		return h, "A voter's disk is nearly full.", "Locks work. raftlock status names the host."
	case health.NotCounted:
		return h, "A voter does not count.", "Locks work. " + spare + " raftlock status names the host and the cause."
	case health.TenantsFault:
		return h, "The setup for tenants has a fault.", "Locks work. raftlock status names it."
	}
	return h, "This agent is not ready.", sentence(st.Doing)
}

// tolerance says which further failures the cluster would survive.
func tolerance(st *api.StatusResponse, voters int) string {
	but := ""
	if len(st.CriticalMachines) > 0 {
		but = ", but if machine " + strings.Join(st.CriticalMachines, " or ") + " fails, nobody gets a lock"
	}
	switch mayFail := health.MayFail(st); {
	case voters == 1:
		return "There is only one voter: if it fails, nobody gets a lock."
	case mayFail == 1:
		return "One more voter may fail" + but + "."
	case mayFail > 1:
		return fmt.Sprintf("%d more voters may fail%s.", mayFail, but)
	}
	return "If one more voter fails, nobody gets a lock."
}

// sentence capitalizes a message and adds a full stop.
func sentence(text string) string {
	if text == "" {
		return "It belongs to no cluster yet."
	}
	return strings.ToUpper(text[:1]) + text[1:] + "."
}
