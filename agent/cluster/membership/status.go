package membership

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// Status describes the progress of bootstrap, for display.
type Status struct {
	// ClusterID is the cluster that this agent belongs to; empty if there is none yet.
	ClusterID string
	// Founder and List identify the bootstrap attempt that this agent started or agreed to: the
	// bootstrapping agent's name, and the proposed cluster id, which Forget takes. Both stay set
	// after the agent has joined the cluster.
	Founder, List string
	// FounderHeard is when this process last heard from the bootstrapping agent, or zero if never.
	FounderHeard time.Time
	// Doing says what the agent is doing or waiting for. It is nil before the first step.
	Doing *finding.Finding
	// Clusters has all cluster ids in the view, including this agent's. More than one needs an
	// operator.
	Clusters []string
}

// Status returns what this agent does or waits for. It may be called from any
// goroutine.
func (b *Bootstrap) Status() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Status{ClusterID: b.rec.published(), FounderHeard: b.founderSeen, Doing: b.doing, Clusters: slices.Clone(b.clusters)}
	if b.rec.Promise != nil {
		s.Founder, s.List = b.rec.Promise.Founder, b.rec.Promise.ClusterID
	}
	if b.rec.Cluster != "" {
		s.Doing = finding.NoClusterReturning.New(nil)
	}
	return s
}

// setDoing records what this agent does, for Status and the log.
func (b *Bootstrap) setDoing(doing *finding.Finding, causes ...*finding.Finding) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.doing = finding.Because(doing, causes...)
}
