package tenants

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/link/linkpb"
)

// A Problem is something about tenants that the operator has to fix. Its text is a line of the outlook in
// raftlock status. Its kind is a value of the gauge raftlock_problem, which fires RaftLockTenantsProblem.
type Problem = linkpb.TenantProblem

// ProblemKind groups the problems that have the same cure. Each kind is also listed in
// telemetry/table.go, and has a row in docs/alerts.md.
type ProblemKind string

// The kinds of problems.
const (
	ProblemFile        ProblemKind = "tenants_file"        // the newest tenants file was not loaded
	ProblemCertificate ProblemKind = "tenants_certificate" // the newest certificate was not loaded
	ProblemKeys        ProblemKind = "tenants_keys"        // the keys of ServiceAccount tokens are out of date
	ProblemDiffer      ProblemKind = "tenants_differ"      // a member would not accept the leader's sidecars
	ProblemQuotas      ProblemKind = "tenants_quotas"      // the quotas add up to more than a server has
	ProblemPrefix      ProblemKind = "tenants_prefix"      // sidecars still use a former first prefix
	ProblemLeftovers   ProblemKind = "tenants_leftovers"   // a tenant holds locks that are no longer its own
	ProblemAudit       ProblemKind = "tenants_audit"       // the audit log lacks events
	ProblemCluster     ProblemKind = "tenants_cluster"     // sidecars of another cluster are refused
	ProblemPins        ProblemKind = "tenants_pins"        // connected sidecars would refuse the certificate
	ProblemSuspect     ProblemKind = "tenants_suspect"     // the file was loaded, but probably has a mistake
)

// problemRunesMax limits a problem's text, which travels in each heartbeat.
const problemRunesMax = 400

// Fault returns a problem that also makes raftlock status say "degraded".
func (k ProblemKind) Fault(format string, args ...any) *Problem {
	p := k.Warning(format, args...)
	p.Fault = true
	return p
}

// Warning returns a problem with which the cluster still counts as healthy. Rolling restarts wait for a
// healthy cluster, so it is for what an operator may have meant, and for whatever a tenant can cause.
func (k ProblemKind) Warning(format string, args ...any) *Problem {
	line, _, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
	line = strings.ToValidUTF8(line, "?") // protobuf would not encode the heartbeat
	return &Problem{Kind: string(k), Text: fmt.Sprintf("%.*s", problemRunesMax, line)}
}
