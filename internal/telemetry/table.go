package telemetry

import (
	"slices"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Kind is the type of a metric, as Prometheus names it.
type Kind string

// The kinds.
const (
	Counter   Kind = "counter"
	Gauge     Kind = "gauge"
	Histogram Kind = "histogram"
)

// Label is one label of a metric, with all its possible values. Values is empty for RPC names,
// codes, voters, machines, zones, tenants, patterns and cluster ids, which are bounded but not listed here.
type Label struct {
	Name   string
	Values []string
}

// Metric is one row of the table of metrics. docs/metrics.md, /metrics and what is sent
// over OTLP all follow this table.
type Metric struct {
	Name string
	Kind Kind
	// Unit is s for seconds, or empty for a plain number.
	Unit   string
	Labels []Label
	Help   string
}

// The roles of an agent: values of the label role.
const (
	Voter     = "voter"
	Standby   = "standby"
	Forwarder = "forwarder"
	Tenant    = "tenant"
	Fresh     = "fresh"
)

// What can be wrong with an agent: values of the label problem.
const (
	ProblemDraining = "draining"
	ProblemDisk     = "disk"
	ProblemGossip   = "gossip"
	ProblemOther    = "other"
)

// tenantProblems are the other values of the label problem: the codes of the findings about tenants.
var tenantProblems = []string{
	"tenants_file",
	"tenants_certificate",
	"tenants_keys",
	"tenants_differ",
	"tenants_quotas",
	"tenants_prefix",
	"tenants_leftovers",
	"tenants_audit",
	"tenants_cluster",
	"tenants_pins",
	"tenants_suspect",
}

var (
	problems = []string{ProblemDraining, ProblemDisk, ProblemGossip, ProblemOther}
	outcomes = []string{measure.Granted, measure.Held, measure.Cancelled, measure.Refused, measure.Ended, measure.Failed}
	answers  = []string{measure.Granted, measure.Queued, measure.Held, measure.Cancelled, measure.Refused, measure.Ended, measure.Failed}
	hows     = []string{measure.Released, measure.Lost, measure.Revoked, measure.SessionEnded}
	waits    = []string{measure.Granted, measure.Cancelled, measure.Ended, measure.Failed}
	causes   = []string{"denied", "sidecars", "memory", "requests-per-second"}
	roles    = []string{Voter, Standby, Forwarder, Tenant, Fresh}
)

// The metric names that design section 10 specifies. Each agent counts only what its own
// applications do, wherever the leader is. The sum over all agents is that of the
// cluster.
const (
	acquireTotal  = "lock_acquire_total"
	releaseTotal  = "lock_release_total"
	renewTotal    = "lock_renew_total"
	activeCount   = "lock_active_count"
	raftTerm      = "raft_term"
	raftState     = "raft_state"
	raftCommit    = "raft_commit_index"
	raftElections = "raft_election_count"
)

// The other metric names.
const (
	acquireSeconds = "raftlock_acquire_duration_seconds"
	waitSeconds    = "raftlock_wait_duration_seconds"
	holdSeconds    = "raftlock_hold_duration_seconds"
	renewSeconds   = "raftlock_renew_duration_seconds"
	commitSeconds  = "raftlock_commit_duration_seconds"
	expiredTotal   = "raftlock_expired_holds_total"
	waitersNow     = "raftlock_waiters"
	backlogNow     = "raftlock_backlog"
	sessionsNow    = "raftlock_sessions"
	roleNow        = "raftlock_role"
	servingNow     = "raftlock_serving"
	problemNow     = "raftlock_problem"
	voterMissing   = "raftlock_voter_missing"
	voterUncounted = "raftlock_voter_not_counted"
	voterSlow      = "raftlock_voter_slow"
	diskDelay      = "raftlock_disk_delay_seconds"
	cpuDelay       = "raftlock_cpu_delay_seconds"
	stateBytes     = "raftlock_state_bytes"
	stateMaxBytes  = "raftlock_state_max_bytes"
	clusterInfo    = "raftlock_cluster_info"
	rpcTotal       = "raftlock_rpc_total"
	rpcSeconds     = "raftlock_rpc_duration_seconds"
	refusalsTotal  = "raftlock_refusals_total"

	machineCritical = "raftlock_machine_critical"
	zoneCritical    = "raftlock_zone_critical"

	patternGrants = "raftlock_pattern_grants_total"
	patternOldest = "raftlock_pattern_oldest_hold_seconds"

	certificateExpires = "raftlock_certificate_expiry_timestamp_seconds"

	tenantSidecars    = "raftlock_tenant_sidecars"
	tenantSidecarsMax = "raftlock_tenant_sidecars_max"
	tenantMemory      = "raftlock_tenant_memory_bytes"
	tenantMemoryMax   = "raftlock_tenant_memory_max_bytes"
	tenantRequests    = "raftlock_tenant_requests_total"
	tenantRequestsMax = "raftlock_tenant_requests_per_second_max"
	tenantRefusals    = "raftlock_tenant_refusals_total"

	ownSidecars    = "raftlock_own_tenant_sidecars"
	ownSidecarsMax = "raftlock_own_tenant_sidecars_max"
	ownMemory      = "raftlock_own_tenant_memory_bytes"
	ownMemoryMax   = "raftlock_own_tenant_memory_max_bytes"
	ownRequestsMax = "raftlock_own_tenant_requests_per_second_max"
	ownRefusals    = "raftlock_own_tenant_refusals_total"
)

// table has every metric that this project defines. /metrics also shows those of the Go
// runtime (go_*), of the process (process_*), and of the Raft and Serf libraries
// (lib_*).
var table = []Metric{
	{acquireTotal, Counter, "", []Label{{"outcome", outcomes}},
		"Finished acquires of this agent's applications, by outcome; granted counts the locks they got. " +
			"An acquire is counted once, when the application gets the answer, however often it was repeated on the way. " +
			"A repeat of a granted plain acquire counts as a renewal, not here. " +
			"One that is given up while this agent reaches no leader counts as error, not as cancelled."},
	{releaseTotal, Counter, "", []Label{{"how", hows}},
		"Holds of this agent's applications that ended, by cause. A hold that reaches its maximum time is lost. " +
			"For sessions, granted acquires minus releases are the active holds, except for those from before the agent's start. " +
			"A plain hold whose TTL ran out is not counted."},
	{renewTotal, Counter, "", nil,
		"Renewals that moved a hold's deadline: one for each session with holds and each answered heartbeat, one for each change of TTL, " +
			"and one for each plain renewal, including a repeated acquire."},
	{activeCount, Gauge, "", nil,
		"Current holds of this agent's applications. A plain hold counts at the agent where it was last acquired or renewed; " +
			"if it is renewed at another agent, the earlier one counts it too, until the deadline that it knows."},
	{raftTerm, Gauge, "", nil,
		"Raft's current term at this member. Absent on forwarders."},
	{raftState, Gauge, "", nil,
		"Raft's state of this member: 0 follower, 1 candidate, 2 leader. Absent on forwarders."},
	{raftCommit, Gauge, "", nil,
		"The highest index of the log that this member knows to be committed. Absent on forwarders."},
	{raftElections, Gauge, "", nil,
		"Elections that this voter started since its own start. It only rises, but its type is gauge, " +
			"because OpenMetrics would rename a counter with this name. Absent on forwarders."},
	{acquireSeconds, Histogram, "s", []Label{{"outcome", answers}},
		"Time from an acquire's arrival at this agent to its first answer: granted, queued, or refused. The time in the queue is in raftlock_wait_duration_seconds."},
	{waitSeconds, Histogram, "s", []Label{{"outcome", waits}},
		"Time that an acquire spent in a lock's queue until it was granted or given up."},
	{holdSeconds, Histogram, "s", []Label{{"how", hows}},
		"Time that a lock was held, from the grant to the end. Holds from before this agent's start are left out."},
	{renewSeconds, Histogram, "s", nil,
		"Time until the leader answered a heartbeat. One heartbeat renews all sessions of this agent."},
	{commitSeconds, Histogram, "s", nil,
		"At the leader: time from queueing a command to applying it. A request that joins a lock's queue may wait up to 5 ms of it on purpose."},
	{expiredTotal, Counter, "", nil,
		"Holds of any host whose session expired while this agent led, even if their own agent was down. " +
			"Plain holds are not counted, nor those of processes that are known to have exited. A hold may also count as lost in lock_release_total."},
	{waitersNow, Gauge, "", nil,
		"Acquires of this agent's applications that wait in a lock's queue now."},
	{backlogNow, Gauge, "", nil,
		"Acquires that this agent has not sent yet, because the leader is busy. If it stays above 0, the cluster is overloaded."},
	{patternGrants, Counter, "", []Label{{Name: "pattern"}},
		"For each label of --metrics-locks: the granted acquires of matching locks, counted as in lock_acquire_total."},
	{patternOldest, Gauge, "s", []Label{{Name: "pattern"}},
		"For each label of --metrics-locks: the age of the oldest matching hold among those of lock_active_count, or 0 if there is none."},
	{sessionsNow, Gauge, "", nil,
		"Sessions that are attached to this agent now. Plain requests have none."},
	{roleNow, Gauge, "", []Label{{"role", roles}},
		"1 for this agent's role, 0 for the others. An agent that belongs to no cluster yet is fresh."},
	{servingNow, Gauge, "", nil,
		"1 if this host's applications can get a lock, whether or not one asks: the leader answers this agent's heartbeats, and no drain refuses locks. " +
			"At the leader it is also 0 if its own disk hangs, or those of too many voters, or if the cluster is full."},
	{problemNow, Gauge, "", []Label{{"problem", slices.Concat(problems, tenantProblems)}},
		"1 for each problem that this agent has: it was told to drain; a write to its disk has hung for 2 s (voters and standbys only); " +
			"UDP fails, or gossip does not hear the leader; or another one that raftlock status names, such as a detour. " +
			"The values that begin with tenants_ are for the operator of tenants, and exist only while they are 1: a server has its own, and the leader has all."},
	{voterMissing, Gauge, "", []Label{{Name: "voter"}},
		"At the leader, for each voter by name: 1 if it does not answer, sends no heartbeats, or its disk hangs; otherwise 0."},
	{voterUncounted, Gauge, "", []Label{{Name: "voter"}},
		"At the leader, for each voter by name: 1 if it is missing, lags by over 3 s, has not verified its log, has a disk that is full or slow, or is cut off from the other followers; otherwise 0."},
	{voterSlow, Gauge, "", []Label{{Name: "voter"}},
		"At the leader, for each voter by name: 1 if its disk or CPU delay is above 100 ms and five times that of a majority of the voters, or above 500 ms; otherwise 0."},
	{machineCritical, Gauge, "", []Label{{Name: "machine"}},
		"At the leader, for each --machine that has voters: 1 if its loss would stop the cluster, because too few voters count elsewhere; otherwise 0. It is 0 in a cluster of one voter."},
	{zoneCritical, Gauge, "", []Label{{Name: "zone"}},
		"Like raftlock_machine_critical, for each --zone that has voters."},
	{diskDelay, Gauge, "s", nil,
		"How long a small durable write to the data directory takes: the median of the last 10 s. Absent on forwarders."},
	{cpuDelay, Gauge, "s", nil,
		"How long this agent waits while it gets 5 ms of CPU time: the median of the last 10 s. Absent on forwarders."},
	{stateBytes, Gauge, "By", nil,
		"How much all locks and sessions take in a snapshot. Absent on forwarders."},
	{stateMaxBytes, Gauge, "By", nil,
		"The largest state for which this member's disk has room. New locks are refused while no majority of the voters has room. Absent on forwarders."},
	{clusterInfo, Gauge, "", []Label{{Name: "cluster_id"}},
		"Always 1. The label says to which cluster this agent belongs. Absent while it belongs to none."},
	{rpcTotal, Counter, "", []Label{{Name: "rpc"}, {Name: "code"}},
		"Finished calls at this agent's sockets: gRPC methods with the name of their code, HTTP routes with their status. " +
			"A session's stream counts as one call, and so does each request on it (Session/Acquire, Session/Release, Session/SetTTL), with its reason."},
	{rpcSeconds, Histogram, "s", []Label{{Name: "rpc"}, {Name: "code"}},
		"Duration of those calls. A session's stream lasts as long as the session uses it."},
	{refusalsTotal, Counter, "", []Label{{Name: "rpc"}, {Name: "reason"}},
		"Requests that this agent has refused, at its sockets and over HTTP, with the reason that the caller got. " +
			"rpc is a gRPC method, an HTTP route, a request on a session's stream (such as Session/Open or Session/Convert), or connection for a client that was not served. " +
			"A try for a taken lock counts as HELD. A request that its caller gave up does not count."},
	{certificateExpires, Gauge, "s", nil,
		"When the certificate of this agent (--tls-cert) or a CA that it needs expires, as a Unix time. Absent if it has none."},
	{tenantSidecars, Gauge, "", []Label{{Name: "tenant"}},
		"At the leader: the connected agents of each tenant."},
	{tenantSidecarsMax, Gauge, "", []Label{{Name: "tenant"}},
		"At the leader: the tenant's quota sidecars."},
	{tenantMemory, Gauge, "By", []Label{{Name: "tenant"}},
		"At the leader: how much the tenant's sessions and locks count against its quota memory."},
	{tenantMemoryMax, Gauge, "By", []Label{{Name: "tenant"}},
		"At the leader: the tenant's quota memory."},
	{tenantRequests, Counter, "", []Label{{Name: "tenant"}},
		"At the leader: the tenant's commands and reads, without heartbeats. It starts again at an election, and when the tenant's entry changes."},
	{tenantRequestsMax, Gauge, "", []Label{{Name: "tenant"}},
		"At the leader: the tenant's quota requests-per-second."},
	{tenantRefusals, Counter, "", []Label{{Name: "tenant"}, {"cause", causes}},
		"At the leader: the tenant's requests and connections that were denied, or refused for a quota. It starts again like raftlock_tenant_requests_total."},
	{ownSidecars, Gauge, "", []Label{{Name: "tenant"}},
		"At a tenant's agent: the leader's raftlock_tenant_sidecars for this tenant."},
	{ownSidecarsMax, Gauge, "", []Label{{Name: "tenant"}},
		"At a tenant's agent: the leader's raftlock_tenant_sidecars_max for this tenant."},
	{ownMemory, Gauge, "By", []Label{{Name: "tenant"}},
		"At a tenant's agent: the leader's raftlock_tenant_memory_bytes for this tenant."},
	{ownMemoryMax, Gauge, "By", []Label{{Name: "tenant"}},
		"At a tenant's agent: the leader's raftlock_tenant_memory_max_bytes for this tenant."},
	{ownRequestsMax, Gauge, "", []Label{{Name: "tenant"}},
		"At a tenant's agent: the leader's raftlock_tenant_requests_per_second_max for this tenant."},
	{ownRefusals, Counter, "", []Label{{Name: "tenant"}, {"cause", causes}},
		"At a tenant's agent: the leader's raftlock_tenant_refusals_total for this tenant."},
}

// Table returns every metric that this project defines, for documentation. The caller
// may change the copy.
func Table() []Metric { return slices.Clone(table) }

func tableRow(name string) Metric {
	i := slices.IndexFunc(table, func(m Metric) bool { return m.Name == name })
	return table[i]
}

// Bounds of histogram buckets, in seconds. On a good day a lock service answers in less
// than a millisecond, but a client may wait for a lock for an hour.
var (
	quickBounds = []float64{
		.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10,
	}
	slowBounds = []float64{
		.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 1800, 3600,
	}
)
