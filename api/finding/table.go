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
		Code: "address_lost", Severity: Problem, Manual: "docs/operate.md#addresses",
		Hides: []string{"no_answer", "silent_member", "unlinked_member", "not_in_gossip", "udp", "own_loopback", "loopback", "outer_address", "voters_down"},
		Text:  "this host no longer has the address {address}, so other agents cannot connect to it: {cause}",
	})
	Certificate = row(Row{
		Code: "certificate", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/operate.md#keys-and-certificates",
		Text: "new connections with other agents fail: {error}",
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
		Code: "tenant_token", Severity: Problem, Manual: "docs/operate.md#a-restart-would-fail",
		Text: "with these files a restart would fail, so correct them first: --token-file {file} has no token of tenant {tenant}",
		Cure: "put the right one back, or ask the cluster's operator to add its hash",
	})
	VotersUnreachable = row(Row{
		Code: "voters_unreachable", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "{what foreign_target and no_answer say}",
	})
	LeaderUnreachable = row(Row{
		Code: "leader_unreachable", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "cannot connect to the leader {agent} at {address}",
	})
	NoLog = row(Row{
		Code: "no_log", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#if-the-cluster-never-had-a-leader",
		Text: "no voter that answers has a log", Cure: "see {manual}",
	})
	ElectionStuck = row(Row{
		Code: "election_stuck", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#if-a-majority-answers-but-elects-no-leader",
		Text: "{answering} of {voters} voters answer, but elect no leader", Cure: "see {manual}",
	})
	LeaderDiskHangs = row(Row{
		Code: "too_few_disks", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/operate.md#the-disk-hangs",
		Text: "the disk of the leader {agent} hangs",
	})
	TooFewDisks  = LeaderDiskHangs.or("too few voters can write, because the disk hangs on {agents}", "")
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

// This advice is for a host that answers at only one of its ports. A host that has just stopped
// or started looks the same for some seconds, and so does one that is too overloaded to report that.
const (
	checkPeerPort   = "if this persists, check the firewall (TCP, the peer port)" + checkPath
	checkAddress    = "if this persists, check that the agent still listens at that address, the firewall (TCP, the peer port)" + checkPath
	checkGossipPort = "if this persists, check the firewall (UDP and TCP, the gossip port)" + checkPath
	checkPath       = " and the load on both hosts, and look for lost packets or a full link"
)

// What an agent finds out about the network.
var (
	ForeignTarget = row(Row{
		Code: "foreign_target", Severity: Outlook, Manual: "docs/operate.md#keys-and-certificates",
		Text: "no connection to {target and error}",
	})
	NoAnswer = row(Row{
		Code: "no_answer", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "this agent gets no answer from {agents}", Cure: checkPeerPort,
	})
	SilentMember = row(Row{
		Code: "silent_member", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "the leader gets no answer from {agent} at {address}", Cure: checkAddress,
	})
	UnlinkedMember = row(Row{
		Code: "unlinked_member", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "{agent} answers the leader, but has no connection to it", Cure: checkPeerPort,
	})
	UnheardMember = row(Row{
		Code: "not_in_gossip", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "{agent} answers the leader, but gossip does not hear it", Cure: checkGossipPort,
	})
	UnheardLeader = UnheardMember.or("the leader {agent} answers, but gossip does not hear it", checkGossipPort)
	UDPNotSent    = row(Row{
		Code: "udp", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "this host's firewall does not let gossip send UDP",
		Cure: "allow UDP port {port} between all hosts; until then, agents learn late of hosts that come or go",
	})
	UDPUnanswered = UDPNotSent.or("gossip reaches {agents} over TCP, but not over UDP",
		UDPNotSent.Cure+"; if the port is open, look for an overloaded host, lost packets or a full link")
	UDPWithoutKey = UDPNotSent.or("gossip cannot decrypt the packets of {agents}, with which this agent has no key in common",
		"give all hosts the same key file")
	UDPOnLoopback = UDPNotSent.or("this agent has the loopback address {address}, which other hosts cannot reach", "change --bind or --advertise")
	LoopbackBind  = row(Row{
		Code: "own_loopback", Severity: Outlook, Manual: "docs/operate.md#addresses",
		Text: "--bind {address} is a loopback address, which other hosts cannot reach, but --join names {target}",
		Cure: "set --bind to this host's address, interface or subnet",
	})
	LoopbackAdvertise = LoopbackBind.or("--advertise {address} is a loopback address, which other hosts cannot reach, but --join names {target}",
		"give the address at which they reach this host")
	LoopbackBehindAdvertise = LoopbackBind.or("--advertise {advertised} sends other agents to an address at which this one does not listen, "+
		"because --bind is the loopback address {address}", LoopbackBind.Cure)
	LoopbackMember = row(Row{
		Code: "loopback", Severity: Outlook, Manual: "docs/operate.md#addresses",
		Text: "{agent} has the loopback address {address}, which other hosts cannot reach", Cure: "change --bind or --advertise there",
	})
	Unresolved = row(Row{
		Code: "unresolved", Severity: Outlook, Manual: "docs/operate.md#a-first-start",
		Text: "cannot resolve a name in --join ({error})", Cure: "check the name, and this host's name servers",
	})
	JoinFailed = row(Row{
		Code: "join_failed", Severity: Outlook, Manual: "docs/operate.md#a-first-start",
		Text: "{why the last join failed}",
	})
	OuterAddress = row(Row{
		Code: "outer_address", Severity: Outlook, Manual: "docs/operate.md#addresses",
		Text: "--advertise {address} is not an address of this host",
		Cure: "check that it is up to date, and that a NAT forwards the gossip and peer ports from there",
	})
)

// What an agent finds out about the members' hosts.
var (
	DiskHangs = row(Row{
		Code: "disk_hangs", Severity: Outlook, Hides: []string{"voters_down"}, Manual: "docs/operate.md#the-disk-hangs",
		Text: "the disk of {agent} hangs",
	})
	DiskRefuses = row(Row{
		Code: "disk_refuses", Severity: Outlook, Hides: []string{"disk_nearly_full"}, Manual: "docs/operate.md#the-disk-refuses-writes",
		Text: "the disk of {agent} refuses writes: {error}",
	})
	DiskNearlyFull = row(Row{
		Code: "disk_nearly_full", Severity: Outlook, Manual: "docs/repair.md#a-disk-is-nearly-full",
		Text: "the disk of {agent} is nearly full: it has room for {room} of locks and sessions, and they take {size}",
	})
	DiskSlow = row(Row{
		Code: "disk_slow", Severity: Outlook, Manual: "docs/repair.md#a-voter-is-slow",
		Text: "the disk of {agent} is slow: a write takes {delay}",
	})
	ShortOfCPU = row(Row{
		Code: "short_of_cpu", Severity: Outlook, Manual: "docs/repair.md#a-voter-is-slow",
		Text: "{agent} is short of CPU time: its agent waits {delay} for a CPU",
	})
	NotCounted = row(Row{
		Code: "not_counted", Severity: Outlook, Manual: "docs/repair.md#a-voter-does-not-count",
		Text: "{agent} does not count: {reason}",
	})
	CAExpires = row(Row{
		Code: "ca_expires", Severity: Outlook, Manual: "docs/security.md",
		Text: "{certificate} expires at {date}", Cure: "renew it",
	})
	CAExpired = CAExpires.or("{certificate} {error}", "")
)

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
	CorrectKeys = row(Row{
		Code: "correct_keys", Severity: Advice, Manual: "docs/operate.md#keys-and-certificates",
		Text: "this agent reaches no quorum, and another fails authentication",
		Cure: "if outlook names an agent of this cluster, correct the keys or certificates: see {manual}",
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
