package telemetry

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// State describes an agent at the moment of a scrape.
type State struct {
	// Active is how many locks the agent's applications hold. Waiters is how many of
	// their acquires are queued. Sessions is how many sessions are attached to this
	// agent.
	Active, Waiters, Sessions int
	// Backlog is how many acquires wait in the agent, because the leader is busy.
	Backlog int
	// Holds lists the holds that Active counts. It is called only if there are patterns.
	Holds func() []measure.Hold
	// Role is Voter, Standby, Forwarder, Tenant or Fresh.
	Role string
	// Raft is nil if this agent is not a member of Raft.
	Raft *Raft
	// ClusterID is empty while the agent belongs to no cluster.
	ClusterID string
	// Serving says whether this host's applications can get a lock.
	Serving bool
	// Problems is true for each Problem constant that applies to the agent, and each kind of tenants' problem.
	Problems map[string]bool
	// Missing and Slow are true for each voter, by name, that the leader finds unavailable or slow.
	// They are nil if this agent does not lead.
	Missing, Slow map[string]bool
	// NotCounted is like them, for the voters that do not count.
	NotCounted map[string]bool
	// CriticalMachines and CriticalZones say for each machine or zone with voters whether its loss would
	// stop the cluster. They are nil if this agent does not lead.
	CriticalMachines, CriticalZones map[string]bool
	// Host is nil if this agent is not a member of Raft.
	Host *Host
	// Tenants is empty if this agent does not lead.
	Tenants []TenantUse
	// OwnTenant is nil, except in a tenant's sidecar whose leader answers.
	OwnTenant *TenantUse
}

// Host describes the disk and the CPU of a member of Raft.
type Host struct {
	DiskDelay, CPUDelay time.Duration
	StateBytes          int64
	StateMaxBytes       *uint64 // nil: unknown
}

// Raft describes a member of Raft.
type Raft struct {
	Term, CommitIndex, Elections uint64
	// State is 0 for a follower, 1 for a candidate, 2 for the leader.
	State int
}

// stateGauges has the gauges whose values are read at each scrape.
type stateGauges struct {
	meter                              metric.Meter
	active, waiters, sessions, role    metric.Int64ObservableGauge
	term, raft, committed, elections   metric.Int64ObservableGauge
	serving, problem, missing, cluster metric.Int64ObservableGauge
	slow, stateBytes, stateMax         metric.Int64ObservableGauge
	notCounted, machine, zone, backlog metric.Int64ObservableGauge
	diskDelay, cpuDelay                metric.Float64ObservableGauge
	tenants                            tenantMetrics
	patterns                           *patternMetrics
	roles                              map[string][]metric.ObserveOption
}

func (b *builder) stateGauges(patterns []Pattern) stateGauges {
	o := stateGauges{meter: b.meter, tenants: b.tenantMetrics(), patterns: b.patternMetrics(patterns), roles: make(map[string][]metric.ObserveOption)}
	for name, to := range map[string]*metric.Int64ObservableGauge{
		activeCount: &o.active, waitersNow: &o.waiters, sessionsNow: &o.sessions, roleNow: &o.role,
		raftTerm: &o.term, raftState: &o.raft, raftCommit: &o.committed, raftElections: &o.elections,
		servingNow: &o.serving, problemNow: &o.problem, voterMissing: &o.missing, clusterInfo: &o.cluster,
		voterSlow: &o.slow, voterUncounted: &o.notCounted, stateBytes: &o.stateBytes, stateMaxBytes: &o.stateMax,
		machineCritical: &o.machine, zoneCritical: &o.zone, backlogNow: &o.backlog,
	} {
		g, err := b.meter.Int64ObservableGauge(name, metric.WithDescription(tableRow(name).Help))
		b.addError(err)
		*to = g
	}
	for name, to := range map[string]*metric.Float64ObservableGauge{diskDelay: &o.diskDelay, cpuDelay: &o.cpuDelay} {
		g, err := b.meter.Float64ObservableGauge(name, metric.WithDescription(tableRow(name).Help))
		b.addError(err)
		*to = g
	}
	for value, set := range attributeSets(tableRow(roleNow)) {
		o.roles[value] = []metric.ObserveOption{metric.WithAttributeSet(set)}
	}
	return o
}

// Observe registers the function look, which every scrape and export calls to get the agent's
// state, until stop is called. look may be called from any goroutine, and must be quick.
func (i *Instruments) Observe(look func() State) (stop func(), err error) {
	if i == nil {
		return func() {}, nil
	}
	o := i.state
	r, err := o.meter.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		o.observe(to, look())
		return nil
	}, o.tenants.with(o.active, o.waiters, o.sessions, o.role, o.term, o.raft, o.committed, o.elections, o.serving, o.problem, o.missing, o.cluster,
		o.slow, o.notCounted, o.machine, o.zone, o.backlog, o.stateBytes, o.stateMax, o.diskDelay, o.cpuDelay, o.patterns.oldest)...)
	if err != nil {
		return nil, err
	}
	return func() { _ = r.Unregister() }, nil // Unregister fails only if it is called twice
}

func oneIf(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// labelled returns the option that sets the named metric's only label to value.
func labelled(name, value string) metric.ObserveOption {
	return metric.WithAttributes(attribute.String(tableRow(name).Labels[0].Name, value))
}

// observeEach reports 1 or 0 for each value of the named gauge's only label.
func observeEach(to metric.Observer, gauge metric.Int64Observable, name string, values map[string]bool) {
	for value, is := range values {
		to.ObserveInt64(gauge, oneIf(is), labelled(name, value))
	}
}

func (o stateGauges) observe(to metric.Observer, s State) {
	to.ObserveInt64(o.active, int64(s.Active))
	to.ObserveInt64(o.waiters, int64(s.Waiters))
	to.ObserveInt64(o.sessions, int64(s.Sessions))
	to.ObserveInt64(o.backlog, int64(s.Backlog))
	o.patterns.observe(to, s.Holds)
	for role, option := range o.roles {
		to.ObserveInt64(o.role, oneIf(role == s.Role), option...)
	}
	to.ObserveInt64(o.serving, oneIf(s.Serving))
	for _, problem := range problems {
		if problem == ProblemDraining && s.Role == Tenant {
			continue // it cannot be drained, and its 0 would silence RaftLockAllHostsDrain
		}
		to.ObserveInt64(o.problem, oneIf(s.Problems[problem]), labelled(problemNow, problem))
	}
	for _, problem := range tenantProblems {
		if s.Problems[problem] {
			to.ObserveInt64(o.problem, 1, labelled(problemNow, problem))
		}
	}
	observeEach(to, o.missing, voterMissing, s.Missing)
	observeEach(to, o.notCounted, voterUncounted, s.NotCounted)
	observeEach(to, o.slow, voterSlow, s.Slow)
	observeEach(to, o.machine, machineCritical, s.CriticalMachines)
	observeEach(to, o.zone, zoneCritical, s.CriticalZones)
	if s.OwnTenant != nil {
		o.tenants.observeOwn(to, *s.OwnTenant)
	}
	for _, t := range s.Tenants {
		o.tenants.observe(to, t)
	}
	if h := s.Host; h != nil {
		to.ObserveFloat64(o.diskDelay, h.DiskDelay.Seconds())
		to.ObserveFloat64(o.cpuDelay, h.CPUDelay.Seconds())
		to.ObserveInt64(o.stateBytes, h.StateBytes)
		if h.StateMaxBytes != nil {
			to.ObserveInt64(o.stateMax, int64(*h.StateMaxBytes))
		}
	}
	if s.ClusterID != "" {
		to.ObserveInt64(o.cluster, 1, labelled(clusterInfo, s.ClusterID))
	}
	if s.Raft == nil {
		return
	}
	to.ObserveInt64(o.term, int64(s.Raft.Term))
	to.ObserveInt64(o.raft, int64(s.Raft.State))
	to.ObserveInt64(o.committed, int64(s.Raft.CommitIndex))
	to.ObserveInt64(o.elections, int64(s.Raft.Elections))
}
