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
		Code: "recovery_wait", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/recover.md#1-run-the-recovery",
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
		Code: "address_lost", Severity: Problem, Hides: []string{"voters_down"}, Manual: "docs/network.md",
		Text: "this host no longer has the address {address}, so other agents cannot connect to it: {cause}",
	})
	Certificate = row(Row{
		Code: "certificate", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/security.md",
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

// What raftlock status derives from the list of agents. It is hidden by a finding that knows more.
var (
	RenewCertificate = row(Row{
		Code: "renew_certificate", Severity: Advice, Manual: "docs/security.md#certificates-of-your-own",
		Text: "voters are missing, and this agent's certificate has expired",
		Cure: "renew the expired certificate, and check those of the other hosts: see {manual}",
	})
	StartVoters = row(Row{
		Code: "voters_down", Severity: Advice, Manual: "docs/repair.md#a-voter-is-missing",
		Text: "voters are missing",
		Cure: "start the missing voters; for a dead host see docs/hosts.md#remove-a-dead-host, or docs/dead-node.md in Kubernetes",
	})
	VotersRun     = StartVoters.or(StartVoters.Text, "if they already run, see {manual}")
	StartMajority = StartVoters.or("this agent reaches too few voters",
		"if voters are down, start them with their disks: see docs/alerts.md#raftlocknoleader, or docs/dead-node.md in Kubernetes")
	MajorityRuns = StartVoters.or(StartMajority.Text, "if they run, see what raftlock status says on their hosts")
	ReplaceHost  = row(Row{
		Code: "too_few_voters", Severity: Advice, Manual: "docs/hosts.md",
		Text: "there are fewer voters than wanted",
		Cure: "if a host has died, replace it: see {manual}, or docs/dead-node.md in Kubernetes",
	})
	MajorityMayBeLost = row(Row{
		Code: "majority_may_be_lost", Severity: Advice, Manual: "docs/recover.md#when-the-majority-is-lost",
		Text: "this agent reaches other agents, but too few voters",
		Cure: "the missing voters may still run behind a network fault, or without their disks mounted; " +
			"only if they and their disks are gone for good, see {manual}",
	})
	DisksMayBeAway = MajorityMayBeLost.or("this agent reaches other agents, but no member",
		"no agent that answers has the locks: the voters may still run behind a network fault, or without their disks mounted")
	DisksMayBeLost = MajorityMayBeLost.or(DisksMayBeAway.Text,
		"only if all those disks are gone for good, restore a backup, or run raftlock admin recover --empty --above TOKEN: "+
			"see docs/recover.md#every-disk-is-lost")
	Outsiders = row(Row{
		Code: "outsiders", Severity: Advice, Manual: "docs/recover.md#2-bring-in-the-hosts-that-missed-it",
		Text: "not in this cluster: {agents}", Cure: "raftlock status there says why",
	})
	AloneOnLoopback = row(Row{
		Code: "alone_on_loopback", Severity: Advice, Manual: "docs/network.md",
		Text: "no other host can reach this agent, because it listens on a loopback address",
		Cure: "for a cluster of several hosts, set bind and join, and start it again",
	})
)

// The sentences of a leader of 0.15.0, which sends no findings.
var (
	OldOutlook = row(Row{Code: "old_outlook", Severity: Outlook, Manual: "docs/upgrade.md", Text: "{a sentence from a leader of 0.15.0}"})
	OldWarning = row(Row{Code: "old_warning", Severity: Warning, Manual: "docs/upgrade.md", Text: "{a sentence from a leader of 0.15.0}"})
)
