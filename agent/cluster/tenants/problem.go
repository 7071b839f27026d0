package tenants

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// A Problem is a finding about tenants, in the form in which it travels. Its kind is a value of the gauge
// raftlock_problem, which fires RaftLockTenantsProblem. So each kind is also listed in internal/telemetry/table.go.
//
// Only a fault makes the cluster degraded. Rolling restarts wait for a healthy cluster, so what an operator may
// have meant, and whatever a tenant can cause, must be no fault.
type Problem = linkpb.TenantProblem

// problemRunesMax limits a problem's text and each of its values, which travel in each heartbeat.
const problemRunesMax = 400

// NewProblem takes over a new finding, and cuts it to the beginning of its first line.
func NewProblem(f *finding.Finding) *Problem {
	cut := func(text string) string {
		line, _, _ := strings.Cut(text, "\n")
		return fmt.Sprintf("%.*s", problemRunesMax, line)
	}
	f.Text = cut(f.Text)
	for name, value := range f.Values {
		f.Values[name] = cut(value)
	}
	return &Problem{Kind: f.Code, Finding: f}
}

// Quote returns a name that a tenant may have chosen, shortened and in quotes.
func Quote(name string) string { return fmt.Sprintf("%.80q", name) }
