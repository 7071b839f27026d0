package finding

// This file is the table. docs/findings.md is generated from it.

// The problems, the most urgent first. The first one that an agent has is in the status's field doing.
var (
	DataDeleted = row(Row{
		Code: "data_directory", Severity: Problem, Manual: "docs/operate.md#the-data-directory-was-deleted-or-moved-away",
		Text: "the data directory {directory} was deleted or moved away: its copy of the locks and tokens is lost when this agent stops",
	})
	DataReplaced = DataDeleted.or("the data directory {directory} was replaced, as by a disk that was mounted late",
		"stop this agent, which does not use that data")
	Duplicate = row(Row{
		Code: "duplicate", Severity: Problem, Hides: []string{"raft_server"}, Manual: "docs/operate.md",
		Text: "{sentence}",
	})
	Rival = row(Row{
		Code: "rival", Severity: Problem, Hides: []string{"two_clusters"}, Manual: "docs/recover.md#if-the-old-cluster-returns",
		Text: "{sentence}",
	})
	RecoveryWait = row(Row{
		Code: "recovery_wait", Severity: Problem, Symptom: true, Manual: "docs/recover.md#1-run-the-recovery",
		Text: "{sentence}",
	})
	Recovery = row(Row{
		Code: "recovery", Severity: Problem, Hides: []string{"two_clusters"}, Manual: "docs/recover.md#if-the-old-cluster-returns",
		Text: "{sentence}",
	})
	RaftServer = row(Row{
		Code: "raft_server", Severity: Problem, Manual: "docs/operate.md",
		Text: "{sentence}",
	})
	AddressLost = row(Row{
		Code: "address_lost", Severity: Problem, Manual: "docs/network.md",
		Text: "this host no longer has the address {address}, so other agents cannot connect to it: {cause}",
	})
	Certificate = row(Row{
		Code: "certificate", Severity: Problem, Symptom: true, Manual: "docs/security.md",
		Text: "{error}",
	})
	TenantLink = row(Row{
		Code: "tenant_link", Severity: Problem, Symptom: true, Manual: "docs/tenants.md",
		Text: "{error}",
	})
	NoCluster = row(Row{
		Code: "no_cluster", Severity: Problem, Symptom: true, Hides: []string{"two_clusters"}, Manual: "docs/operate.md",
		Text: "{sentence}",
	})
	Isolated = row(Row{
		Code: "isolated", Severity: Problem, Symptom: true, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "sees no other agent, and the cluster may work without this host: {cause}",
	})
	TwoClusters = row(Row{
		Code: "two_clusters", Severity: Problem, Manual: "docs/repair.md#there-are-two-clusters",
		Text: "sees more than one cluster in its gossip pool: {clusters}",
	})
	TenantPrefix = row(Row{
		Code: "tenant_prefix", Severity: Problem, Manual: "docs/tenants.md",
		Text: `tenant {tenant} may not use this sidecar's prefix {prefix}`,
		Cure: "ask the cluster's operator for it, or stop all the tenant's sidecars and their programs, and start them again",
	})
	TenantOwnPrefix = TenantPrefix.or(TenantPrefix.Text, "ask the cluster's operator for it, or correct --prefix")
	TenantMemory    = row(Row{
		Code: "tenant_memory", Severity: Problem, Symptom: true, Manual: "docs/tenants.md",
		Text: `tenant {tenant} has used up its quota "memory"`,
		Cure: "release locks, or ask the cluster's operator for a higher quota",
	})
	TenantToken = row(Row{
		Code: "tenant_token", Severity: Problem, Manual: "docs/tenants.md",
		Text: "{sentence}",
	})
	Obstacle = row(Row{
		Code: "obstacle", Severity: Problem, Symptom: true, Manual: "docs/repair.md#there-is-no-leader",
		Text: "{sentence}",
	})
	RestartFails = row(Row{
		Code: "restart_fails", Severity: Problem, Manual: "docs/operate.md#a-restart-would-fail",
		Text: "with these files a restart would fail, so correct them first: {errors}",
	})
)

// Why an agent is not ready, although locks work. The first one is in the status's field starting.
var (
	NotReadyYet = row(Row{
		Code: "starting", Severity: Starting, Hides: []string{"detour"}, Manual: "docs/agent.md#health-checks",
		Text: "{what the leader waits for}",
	})
	Detour = row(Row{
		Code: "detour", Severity: Starting, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "{sentence}",
	})
)

// What an agent finds when it surveys the members.

// What the leader finds, and what it plans.

// Tenants.

// Keys and certificates.

// The sentences of a leader of 0.15.0, which sends no findings.
var (
	OldOutlook = row(Row{Code: "old_outlook", Severity: Outlook, Manual: "docs/upgrade.md", Text: "{a sentence from a leader of 0.15.0}"})
	OldWarning = row(Row{Code: "old_warning", Severity: Warning, Manual: "docs/upgrade.md", Text: "{a sentence from a leader of 0.15.0}"})
)
