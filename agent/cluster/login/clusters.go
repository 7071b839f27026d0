package login

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/finding"
)

// strandedFor is how long a refusal stays a problem. A refused sidecar tries again every few seconds.
const strandedFor = 30 * time.Second

// stranded is the refusal of a sidecar that has a valid login token, but belongs to another cluster.
type stranded struct {
	tenant, cluster string
	at              time.Time
}

// succeeds reports whether the cluster ours may serve the sidecars of the cluster theirs. It may if it is
// that cluster, was recovered from it, or was restored and the operator has named it among the former ones.
//
// The empty cluster that new hosts form before a restore succeeds no other: it knows nothing of their locks.
func succeeds(ours, theirs string, former []string) bool {
	continues := func(id string) bool { return id == theirs || membership.Descends(id, theirs) }
	restored := membership.IsChild(ours)
	named := slices.ContainsFunc(former, continues)
	return continues(ours) || restored && named
}

// Problem reports sidecars of another cluster that this server refuses, or returns nil.
func (s *Server) Problem() *tenants.Problem {
	last := s.stranded.Load()
	if last == nil || time.Since(last.at) > strandedFor {
		return nil
	}
	return tenants.NewProblem(finding.TenantsCluster.New(finding.Values{"tenant": last.tenant, "cluster": tenants.Quote(last.cluster)}))
}
