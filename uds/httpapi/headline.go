package httpapi

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/api/health"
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

// assess arranges the verdict of package health for the web page.
func assess(st *api.StatusResponse) (h Health, headline, detail string) {
	const more = " raftlock status has the details."
	switch v := health.Of(st); {
	case len(v) == 0 && len(st.CriticalMachines) > 0:
		return Good, "Locks work, but depend on one machine.", tolerance(st) + " Spread the voters over three or more machines."
	case len(v) == 0:
		return Good, "All is well.", tolerance(st)
	case v.Degraded() && !v.Ready(): // no other voter may stop
		return Degraded, sentence(health.Summary(st)), "Locks work." + more
	case v.Degraded():
		return Degraded, sentence(health.Summary(st)), "Locks work. " + tolerance(st) + more
	case v.Has(health.NoCluster):
		return Degraded, "This agent is not ready.", sentence(health.Summary(st))
	case v.Grants():
		return Degraded, "This agent needs repair.", sentence(health.Summary(st)) + more
	}
	return Down, "This host gets no new locks.", sentence(health.Summary(st)) + more
}

// tolerance says which further failures the cluster would survive.
func tolerance(st *api.StatusResponse) string {
	but := ""
	if len(st.CriticalMachines) > 0 {
		but = ", but if machine " + strings.Join(st.CriticalMachines, " or ") + " fails, nobody gets a lock"
	}
	switch mayFail := health.MayFail(st); {
	case st.QuorumSize == 1:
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
	return strings.ToUpper(text[:1]) + text[1:] + "."
}
