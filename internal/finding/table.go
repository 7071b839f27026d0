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
		Code: "duplicate", Severity: Problem, Hides: []string{"raft_server"}, Manual: "docs/operate.md#two-agents-run-on-copies-of-one-data-directory",
		Text: "another agent runs on a copy of this data directory, at {address}",
		Cure: "first find out which host is the clone; stop only its agent, and start that with an empty --data-dir and the original in --join",
	})
	DuplicateThere = Duplicate.or("another agent runs on a copy of this data directory, at {address}: this agent is the working member, so keep its data",
		"stop the other one, and start that with an empty --data-dir and this one in --join")
	DuplicateHere = Duplicate.or("another agent runs on a copy of this data directory, at {address}: the other agent is the working member, so keep its data",
		"stop this one, and start it with an empty --data-dir and the other one in --join")
	DuplicateOutdated = Duplicate.or("this agent has an outdated copy of the only voter, which ran at {address} and does not answer now",
		"start that voter again, and do not restart this agent. Only if the voter and its disk are gone for good, "+
			"recover on a standby and empty this data directory, or else stop all applications and restart this agent, "+
			"which then takes over without the latest locks: see docs/operate.md#an-outdated-copy-of-the-only-voter")
	Rival = row(Row{
		Code: "rival", Severity: Problem, Hides: []string{"two_clusters"}, Manual: "docs/recover.md#if-the-old-cluster-returns",
		Text: "more than one cluster grants locks: this host is in the old cluster {own}, and the recovered cluster {other} has a leader too",
		Cure: "see {manual}",
	})
	RivalOld = Rival.or("more than one cluster grants locks: this host is in the recovered cluster {own}, and the old cluster {other} has a leader too",
		"if that does not stop within seconds, see {manual}")
	RivalOther = Rival.or("more than one cluster grants locks: this host is in the recovered cluster {own}, and cluster {other}, from another recovery, has a leader too",
		"choose one of them, and stop all agents of the other: see {manual}")
	RivalDisowned = Rival.or("more than one cluster grants locks: this host is in the cluster {own}, which an administrator has kept, "+
		"and the disowned cluster {other} has a leader again", "stop all agents of the disowned cluster: see {manual}")
	RecoveryWait = row(Row{
		Code: "recovery_wait", Severity: Problem, Symptom: true, Hides: []string{"voters_down", "alone_on_loopback"}, Manual: "docs/recover.md#1-run-the-recovery",
		Text: "restored; waiting for old leases, {left} left",
	})
	RecoveryUnderWay = RecoveryWait.or("a recovery is under way; waiting for old leases, {left} left", "")
	Recovery         = row(Row{
		Code: "recovery", Severity: Problem, Hides: []string{"two_clusters"}, Manual: "docs/recover.md#if-the-old-cluster-returns",
		Text: "a recovery has replaced this cluster: this host is in the old cluster {own}, from which cluster {other} was recovered",
		Cure: "to keep the recovered cluster, run raftlock admin follow on each host of the old one; " +
			"to keep the old cluster, stop the recovered one, and run raftlock admin disown on one host of the old one; see {manual}",
	})
	RecoveryOther = Recovery.or("a recovery has replaced this cluster: this host is in the cluster {own}, which has stopped because cluster {other} "+
		"has disowned it, or comes from another recovery", "to keep that cluster, move this one's hosts to it; "+
		"to keep this cluster, stop that one, and run raftlock admin disown on one host of this one; see {manual}")
	RecoverySwitch = Recovery.or("this host is moving to the recovered or restored cluster, and its agent restarts", "")
	RecoveryCutOff = Recovery.or("other hosts wait for a new cluster that this one was about to begin",
		"run the command again that was cut off here, raftlock admin recover or raftlock snapshot restore")
	RaftServer = row(Row{
		Code: "raft_server", Severity: Problem, Manual: "docs/operate.md",
		Text: "its Raft server cannot start: {error}",
	})
	AddressLost = row(Row{
		Code: "address_lost", Severity: Problem, Manual: "docs/operate.md#addresses",
		Hides: []string{"on_detour", "no_answer", "silent_member", "unlinked_member", "not_in_gossip", "udp", "own_loopback", "loopback", "outer_address", "voters_down"},
		Text:  "this host no longer has the address {address}, so other agents cannot connect to it",
		Cure:  "set --bind to the new address, or to an interface or subnet, and restart the agent",
	})
	AdvertisedLost = AddressLost.orCure("change --advertise, and restart the agent")
	AddressFloats  = AddressLost.orCure("restart the agent if it should use {other}, which may be a floating address")
	AddressAwaited = AddressLost.orCure("the agent waits for a usable address that matches --bind {bind}")
	AddressUnknown = AddressLost.or("this host no longer has the address {address}, so other agents cannot connect to it: {error}", "")
	CannotConnect  = row(Row{
		Code: "cannot_connect", Severity: Problem, Manual: "docs/repair.md#a-connection-fails",
		Hides: []string{"no_answer", "silent_member", "unlinked_member", "not_in_gossip", "udp", "own_loopback", "loopback", "outer_address", "voters_down"},
		Text:  "this host cannot open connections: {error}", Cure: "see {manual}",
	})
	Certificate = row(Row{
		Code: "certificate", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/operate.md#keys-and-certificates",
		Text: "new connections with other agents fail: {error}",
	})
	TenantLink = row(Row{
		Code: "tenant_link", Severity: Problem, Symptom: true, Manual: "docs/tenants.md",
		Text: "this sidecar cannot log in: {error}",
	})
	ServersUnreachable = TenantLink.or("cannot reach the servers: {error}", "")
	ServersAtWrongPort = TenantLink.or("cannot reach the servers: {error}", "a tenant's --join takes the servers' port for tenants (7953 if you give none), not their gossip or peer port")
	ServersSilent      = TenantLink.or("the servers of --join do not answer, or the name servers do not", "")
	ServersUnresolved  = TenantLink.or("cannot resolve a name in --join: {error}", "")
	SidecarRefused     = TenantLink.or("the cluster refuses this sidecar: {reason}", "")
	NamedLeaderSilent  = TenantLink.or("cannot reach the leader at {address}: check that host, and the firewalls between here and there, and look for lost packets or a full link", "")
	NoCluster          = row(Row{
		Code: "no_cluster", Severity: Problem, Symptom: true, Hides: []string{"two_clusters"}, Manual: "docs/operate.md#a-first-start",
		Text: "waiting for a cluster to join",
	})
	NoClusterForForwarder = NoCluster.or("waiting for a cluster: this agent may not vote, since its --role is forwarder", "")
	NoClusterUnnamed      = NoCluster.or("waiting for a cluster: --initial does not name this agent", "")
	NoClusterTooFew       = NoCluster.or("waiting for more agents, found {found} of {voters} voters: {agents}", "")
	NoClusterSettling     = NoCluster.or("waiting for the list of agents to settle", "")
	NoClusterTrying       = NoCluster.or("waiting for the list of agents to settle: a host in --join, or a name server, has not answered yet", "")
	NoClusterAlone        = NoCluster.or("waiting up to {seconds} s before it starts a cluster alone, because one may already run at a join target that does not answer: {target}", "")
	NoClusterForeign      = NoCluster.or("not starting a cluster, because a join target does not belong to it: {failure}", "")
	NoClusterOtherFounds  = NoCluster.or("waiting for another agent to start the cluster: {founder}", "")
	NoClusterPromised     = NoCluster.or("waiting for the agent that starts the cluster: {founder} (cluster id {cluster})", "")
	NoClusterAsking       = NoCluster.or("asking the first voters to form a cluster: {agents}", "")
	NoClusterNotAgreed    = NoCluster.or("starting the cluster, but not all agents have agreed", "")
	NoClusterPausing      = NoCluster.or("waiting before asking again the agents that did not agree; so far there are {agents}", "")
	NoClusterFound        = NoCluster.or("found a cluster, and asks its members about it: {agents}", "")
	NoClusterSeveral      = NoCluster.or("sees more than one cluster, and joins none of them: {clusters}", "")
	NoClusterRecovered    = NoCluster.or("sees a cluster and another one that was made from it, and joins none of them, because these agents may still reach a leader of the old one: {agents}", "")
	NoClusterReturning    = NoCluster.or("returning to its cluster", "")
	NoClusterStandby      = NoCluster.or("waiting up to {seconds} s for the standby {agents}, which may have been recovered while this only voter was away",
		"if that host is gone for good, run raftlock admin remove with its name after this wait")
	NoClusterForTenant = NoCluster.or("looking for the leader", "")
	// These are only given to Because. Without the first, the operator might start more new agents or change --initial, and
	// get a second cluster.
	FindsNobody     = NoCluster.or("sees no other agent, so it cannot tell whether the cluster exists already", "")
	FindsNobodyLong = FindsNobody.orCure("if it does, check that --join names a host of it that runs")
	InitialLacks    = NoCluster.or("--initial does not name this agent, so it starts none", "")
	InitialMisnames = NoCluster.or("--initial names {listed}, and that agent's --name is {name}: write the same name in both, on every agent", "")
	InitialDiffers  = NoCluster.or("--initial is {initial} on {name}, but differs on {other}: it must be the same on every agent (agents with other settings: {count})", "")
	ExpectDiffers   = NoCluster.or("--expect is {theirs} on {other}, but {expect} on {name}: it must be the same on every agent (agents with other settings: {count})", "")
	FoundsNone      = NoCluster.or("this agent does not start a cluster by itself",
		"run raftlock admin init only at a first start, or if no agent of the cluster survives: see docs/recover.md#no-agent-survives")
	OtherJoinsOnly   = NoCluster.or("if this lasts, a first voter may have --join-only, with which it waits for raftlock admin init", "")
	FirstVoterAbsent = NoCluster.or("no agent named {agents} is in view: it does not run, has another --name, or is out of reach", "")
	FirstVoterWaits  = NoCluster.or("{name} has not agreed: {reason}", "")
	FounderCompetes  = NoCluster.or("{founder} is trying to found a cluster too", "if this lasts, run raftlock admin init on {founder} instead")
	FounderSilent    = NoCluster.or("{founder} has begun to found a cluster",
		"if it is down, start it. Only if its data is lost for good, run raftlock admin forget-founder {cluster} on each agent that waits for {founder}")
	Isolated = row(Row{
		Code: "isolated", Severity: Problem, Symptom: true, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "sees no other agent",
	})
	IsolatedLong = Isolated.orCure("if this persists, check that the other hosts run, and the network")
	TwoClusters  = row(Row{
		Code: "two_clusters", Severity: Problem, Manual: "docs/repair.md#there-are-two-clusters",
		Text: "sees more than one cluster in its gossip pool: {clusters}",
	})
	TenantPrefix = row(Row{
		Code: "tenant_prefix", Severity: Problem, Manual: "docs/tenants.md",
		Text: `tenant {tenant} may not use this sidecar's prefix {prefix}`,
		Cure: "ask the cluster's operator for it, or stop all the tenant's sidecars and their programs, and start them again",
	})
	TenantOwnPrefix = TenantPrefix.orCure("ask the cluster's operator for it, or correct --prefix")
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
		Text: "cannot ask the voters",
	})
	LeaderUnreachable = row(Row{
		Code: "leader_unreachable", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "cannot connect to the leader {agent} at {address}",
	})
	LeaderFails = LeaderUnreachable.or("cannot connect to the leader {agent} at {address} ({error})", "")
	NoLog       = row(Row{
		Code: "no_log", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#if-the-cluster-never-had-a-leader",
		Text: "no voter that answers has a log", Cure: "see {manual}",
	})
	ElectionStuck = row(Row{
		Code: "election_stuck", Severity: Problem, Symptom: true, Hides: []string{"voters_down"}, Manual: "docs/repair.md#if-a-majority-answers-but-elects-no-leader",
		Text: "{answering} of {voters} voters answer, but elect no leader", Cure: "see {manual}",
	})
	ElectionLate    = ElectionStuck.or("{answering} of {voters} voters answer, and are electing a leader", "")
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
	AwaitsLeader = row(Row{
		Code: "starting", Severity: Starting, Hides: []string{"detour"}, Manual: "docs/agent.md#health-checks",
		Text: "waiting for a leader",
	})
	AwaitsCheck       = AwaitsLeader.or("waiting until the leader has checked the voters", "")
	AwaitsOwnLog      = AwaitsLeader.or("waiting until this voter has caught up with the leader", "")
	AwaitsVoter       = AwaitsLeader.or("waiting until voter {voter} has caught up with the leader", "")
	AwaitsReplacement = AwaitsLeader.or("waiting until voter {voter} has caught up with the leader or is replaced", "")
	AwaitsVote        = AwaitsLeader.or("waiting until this standby can take a missing vote: check its disk and its connection to the leader", "")
	AwaitsVoters      = AwaitsLeader.or("waiting for more voters: {target}", "")
	AwaitsPaths       = AwaitsLeader.or("waiting until this voter and the other followers can connect to each other", "")
	AwaitsDirectLink  = AwaitsLeader.or("waiting until this agent reaches the leader at {address} without a detour", "")
	Detour            = row(Row{
		Code: "detour", Severity: Starting, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "no direct path to the leader {leader} at {address}",
	})
)

// This advice is for a host that answers at only one of its ports. A host that has just stopped
// or started looks the same for some seconds, and so does one that is too overloaded to report that.
const (
	checkPeerPort   = "if this persists, check the firewall (TCP, the peer port)" + checkPath
	checkAddress    = "if this persists, check that the agent advertises the right address and listens there, the firewall (TCP, the peer port)" + checkPath
	checkGossipPort = "if this persists, check the firewall (UDP and TCP, the gossip port)" + checkPath
	checkPath       = " and the load on both hosts, and look for lost packets or a full link"
)

// What goes on while there is no leader. These hide the advice for voters that are lost.
var (
	UnderWay = row(Row{
		Code: "under_way", Severity: Outlook, Hides: []string{"voters_down", "majority_may_be_lost", "alone_on_loopback"}, Manual: "docs/repair.md#there-is-no-leader",
		Text: "this agent has just started, and waits for the voters",
	})
	Electing = UnderWay.or("{answering} of {voters} voters answer, and are electing a leader", "")
)

// What an agent finds out about the network.
var (
	ForeignTarget = row(Row{
		Code: "foreign_target", Severity: Outlook, Manual: "docs/operate.md#keys-and-certificates",
		Text: "no connection to {failure}",
	})
	OnDetour = row(Row{
		Code: "on_detour", Severity: Outlook, Manual: "docs/repair.md#a-host-is-cut-off",
		Text: "this agent reaches the leader {leader} by a detour through {relay}, because it gets no answer at {address}", Cure: checkPeerPort,
	})
	DetourEnds = OnDetour.or("this agent reaches the leader {leader} by a detour through {relay}, until the direct path has worked for some seconds", "")
	NoAnswer   = row(Row{
		Code: "no_answer", Severity: Outlook, Manual: "docs/operate.md#firewalls",
		Text: "this agent gets no answer from {agents} ({errors})",
	})
	NoAnswerInTime = NoAnswer.orCure(checkPeerPort)
	NoAnswerYet    = NoAnswer.or("still starting, or in another cluster: {agents}", "")
	SilentMember   = row(Row{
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
	UDPUnanswered = UDPNotSent.or("gossip reaches {agents} over TCP, but no UDP answers arrive at this agent's advertised address {address}",
		"check that the other hosts can reach this one there (--advertise, --bind), and allow UDP port {port} between all hosts; "+
			"if both are right, look for an overloaded host, lost packets or a full link")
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
		Text: "cannot resolve a name in --join ({error})",
	})
	JoinFailed = row(Row{
		Code: "join_failed", Severity: Outlook, Manual: "docs/operate.md#a-first-start",
		Text: "the last join of {target} failed ({error})",
	})
	JoinRefused  = JoinFailed.or("the last join of {target} failed (it answers, but the handshake fails: compare keys and certificates)", "")
	JoinTimedOut = JoinFailed.orCure("if this persists, check that host, and the firewall (TCP, the gossip port)")
	JoinPort     = JoinFailed.orCure("--join takes the other agent's gossip port ({port} if you give none), not the peer port that status lists")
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
	DiskLost = row(Row{
		Code: "disk_lost", Severity: Outlook, Hides: []string{"voters_down", "majority_may_be_lost"}, Manual: "docs/recover.md#when-the-majority-is-lost",
		Text: "{agent} runs with a new data directory, and cannot vote",
		Cure: "if its disk is only not mounted, stop that agent, mount it, and start the agent; otherwise see {manual}",
	})
	SnapshotUnreadable = row(Row{
		Code: "snapshot_unreadable", Severity: Outlook, Manual: "docs/repair.md#the-leader-cannot-read-its-snapshot",
		Text: "the leader {agent} cannot read its snapshot from its own disk, so a follower cannot catch up: {error}",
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

// What the leader finds, and what it plans. The words for {state} and {when} are in agent/cluster/roles/plan_outlook.go.
var (
	VoterReplaced = row(Row{
		Code: "voter_replaced", Severity: Outlook, Manual: "docs/hosts.md#replace-or-remove-a-host",
		Text: "{agent} {state}; {successor} takes its place{when}",
	})
	VoterStays = row(Row{
		Code: "voter_not_replaced", Severity: Outlook, Manual: "docs/hosts.md#replace-or-remove-a-host",
		Text: "{agent} {state}, and no other agent could take its place",
	})
	NoSuccessor = VoterStays.or("{agent} {state}, and no other agent can take its place", "start another one")
	ReplaceOff  = VoterStays.or("{agent} {state}, and is not replaced: --replace-after is off", "")
	LosesVote   = row(Row{
		Code: "loses_vote", Severity: Outlook, Manual: "docs/hosts.md#set-the-number-of-voters",
		Text: "{agent} loses its vote: {target}",
	})
	BecomesVoter = row(Row{
		Code: "becomes_voter", Severity: Outlook, Hides: []string{"too_few_voters"}, Manual: "docs/hosts.md#add-a-host",
		Text: "{agent} becomes a voter{when}",
	})
	OthersBecomeVoters = BecomesVoter.or("the leader is new, and adds voters as their agents connect", "")
	TooFewAgents       = row(Row{
		Code: "too_few_agents", Severity: Outlook, Manual: "docs/hosts.md#set-the-number-of-voters",
		Text: "there are agents for {agents} of {voters} voters",
		Cure: "start more without --role forwarder, or lower the number with raftlock admin voters",
	})
	TwoHosts     = TooFewAgents.or("two hosts tolerate no failure", "a small third one would help, but not one with --role forwarder")
	ChangeFailed = row(Row{
		Code: "change_failed", Severity: Outlook, Manual: "docs/hosts.md",
		Text: "the last change failed: {error}",
	})
	CriticalZone = row(Row{
		Code: "critical_zone", Severity: Outlook, Manual: "docs/hosts.md#zones",
		Text: "the cluster stops if zone {zone} fails", Cure: "an agent in a new zone would help",
	})
	CrowdedMachine = row(Row{
		Code: "crowded_machine", Severity: Warning, Manual: "docs/placement.md#spread-the-voters-over-machines",
		Text: "the cluster stops if machine {machine} fails, because it has {count} of the {voters} voters",
		Cure: "spread the voters over three or more machines: see {manual}, or docs/kubernetes.md#choose-a-layout (nodes.noMajority)",
	})
	CrowdedDegraded = CrowdedMachine.orCure("move no voter until the cluster has {target} healthy voters")
	CriticalMachine = row(Row{
		Code: "critical_machine", Severity: Warning, Manual: "docs/status.md#a-machine-that-must-not-fail",
		Text: "the cluster stops if machine {machines} fails, until all voters count again",
	})
	OneVoter = row(Row{
		Code: "one_voter", Severity: Outlook, Manual: "docs/hosts.md#set-the-number-of-voters",
		Text: "the cluster stops if {agent} fails: it is to have 1 voter, and a standby cannot take over without a majority",
		Cure: "run raftlock admin voters 3",
	})
	OneVoterOfTwo = OneVoter.orCure("add a third host that may vote, and run raftlock admin voters 3")
	SlowFailover  = row(Row{
		Code: "slow_failover", Severity: Outlook, Manual: "docs/ttl.md",
		Text: "{agents}: with --heartbeat-interval {interval}, a failover can take {failover}, which puts locks with the default TTL of {ttl} at risk",
		Cure: "lower it to {limit} or less, or use TTLs of at least {safe_ttl}",
	})
	SlowElection = SlowFailover.or(
		"{agents}: with --election-timeout {timeout}, a failover with a second election can take longer than that, which puts locks with the default TTL of {ttl} at risk",
		"lower it to {limit} or less")
	LowExpect = row(Row{
		Code: "low_expect", Severity: Warning, Manual: "docs/hosts.md#set-the-number-of-voters",
		Text: "this agent is set up for a cluster of {expect}, but the cluster is to have {voters} voters, so hosts that lose their disks could start a second cluster",
		Cure: "on every host, name {wanted} voters in initial, and raise expect if you have set it (with Helm: voters={wanted}); see {manual}",
	})
	LowExpectJoinOnly = LowExpect.or("this agent is set up for a cluster of {expect}, but the cluster is to have {voters} voters, "+
		"so recover --empty or a new founding would make a cluster with too few", LowExpect.Cure)
	VersionDue = row(Row{
		Code: "version_pending", Severity: Outlook, Manual: "docs/upgrade.md#finish-an-upgrade",
		Text: "all members know cluster version {version}; the cluster gets it within {hours} hours, or with raftlock admin finish-upgrade",
	})
	VersionUnwritten = VersionDue.or("the cluster gets cluster version {version} as soon as these members have written that to their disks: {agents}", "")
	PreferredWaits   = row(Row{
		Code: "preferred_leader", Severity: Outlook, Manual: "docs/placement.md#keep-the-leader-in-one-region",
		Text: "a voter with --prefer-leader takes over when it has been healthy and reachable for a minute",
	})
	PreferredWaitsLonger = PreferredWaits.or("a voter with --prefer-leader takes over when it has been healthy and reachable for {minutes} minutes, "+
		"because it did not lead for long the last time", "")
	PreferredFailed = PreferredWaits.or("a voter with --prefer-leader does not lead, because a hand-over has failed", "run raftlock admin transfer-leader {name}")
	PreferredUnfit  = PreferredWaits.or("a voter with --prefer-leader does not lead, because a hand-over has failed, and {agent} does not count: {reason}", "")
	KeptLocks       = row(Row{
		Code: "kept_locks", Severity: Outlook, Manual: "docs/repair.md#a-disk-is-nearly-full",
		Text: "kept locks take {size} of the room for {room}; {user} has the largest share, with {count} locks",
	})
)

// What raftlock admin drain says about the agent that it drains. These are in no status.
var (
	DrainWaits = row(Row{
		Code: "drain_waits", Severity: Outlook, Manual: "docs/hosts.md#stop-a-host",
		Text: "without this agent, {left} of {voters} voters are left, which is not a majority: no lock could be granted or renewed",
	})
	DrainNotCounted  = DrainWaits.or("{agent} does not count: {reason}", "")
	DrainSecond      = DrainWaits.or("{agent} is being drained too, and started first", "wait until it is back")
	DrainShrinks     = DrainWaits.or("to shrink the cluster for good, lower its number of voters with raftlock admin voters", "")
	DrainJustStarted = DrainWaits.or("this agent has just started, and holders may still reconnect", "")
	DrainNoLeader    = DrainWaits.or("no leader is reachable, so it is not known whether this agent can be stopped safely", "")
	DrainNoAnswer    = DrainWaits.or("the leader does not answer", "")
	DrainKeepsVote   = row(Row{
		Code: "drain_effect", Severity: Outlook, Manual: "docs/hosts.md#stop-a-host",
		Text: "no other agent can take over its vote; while it is stopped, {left} of {voters} voters are left, and {spare} more may fail",
	})
	DrainOnlyAgent = DrainKeepsVote.or("this is the only agent: while it is stopped, there are no locks", "")
	DrainWaiters   = DrainKeepsVote.or("these waiters can still get their lock, so stop them before you stop the host:", "")
	DrainCancelled = DrainKeepsVote.or("the drain was cancelled", "")
)

// Tenants.
var (
	TenantsFile = row(Row{
		Code: "tenants_file", Severity: Fault, Manual: tenantsRepair,
		Text: "the previous tenants file still applies, because of {error}",
	})
	TenantsDisputed    = TenantsFile.or("as the leader it would refuse new sidecars, and it could not start again, because of {error}", "")
	TenantsCertificate = row(Row{
		Code: "tenants_certificate", Severity: Fault, Manual: tenantsRepair,
		Text: "the previous certificate still applies, and the agent could not start again, because of {error}",
	})
	TenantsKeys = row(Row{
		Code: "tenants_keys", Severity: Fault, Manual: tenantsRepair,
		Text: "cannot update the keys of ServiceAccount tokens: {error}",
	})
	TenantsDiffer = row(Row{
		Code: "tenants_differ", Severity: Fault, Manual: tenantsRepair,
		Text: "the tenants file of {agent} differs from the leader's", Cure: "copy the same file to all hosts",
	})
	TenantsLoadedDiffer = TenantsDiffer.or("the tenants file that {agent} has loaded differs from the leader's", "")
	TenantsPinsDiffer   = TenantsDiffer.or("the --tenants-cert of {agent} differs from the leader's: sidecars need its pin too, {pin}", "")
	TenantsNoPort       = row(Row{ // no fault: it lasts through the rolling restart that opens the ports
		Code: "tenants_no_port", Severity: Outlook, Manual: tenantsRepair,
		Text: "no --tenants-file on {agents}: tenants get no locks while such an agent leads",
	})
	TenantsQuotas = row(Row{
		Code: "tenants_quotas", Severity: Outlook, Manual: tenantsRepair,
		Text: "the tenants' memory quotas add up to {quotas}, but the agent has only {memory}",
	})
	TenantsQuotasRoom = TenantsQuotas.or("the tenants' memory quotas add up to {quotas}, but the voters' disks have room for only {room}, so some tenants could stop all",
		"lower the quotas, or enlarge the disks")
	TenantsPrefix = row(Row{
		Code: "tenants_prefix", Severity: Outlook, Manual: "docs/tenants-manage.md#change-the-first-prefix",
		Text: "the sidecars of the tenant {tenant} use the prefix {prefix}, but its first is now {first}, so a name could come to mean two locks",
		Cure: "list {prefix} first again",
	})
	TenantsSidecarPrefix = TenantsPrefix.or("the sidecar {sidecar} uses the prefix {prefix}, but new ones get {first}, so a name can have two holders",
		"undo the edit, or restart it with its programs")
	TenantsLeftovers = row(Row{
		Code: "tenants_leftovers", Severity: Outlook, Manual: "docs/tenants-manage.md#edits-that-affect-locks",
		Text: "the tenant {tenant} holds locks outside its prefixes ({count}, such as {lock})",
		Cure: "undo the edit, or release them; raftlock admin force-release --tenant {tenant} --dry-run lists all its holds",
	})
	TenantsRemoved = TenantsLeftovers.or("the tenant {tenant} is not in the tenants file, but holds locks ({count}, such as {lock})", TenantsLeftovers.Cure)
	TenantsAudit   = row(Row{
		Code: "tenants_audit", Severity: Outlook, Manual: tenantsRepair,
		Text: "the audit log cannot be written, and has lost {count} events so far: {error}",
	})
	TenantsAuditLost = TenantsAudit.or("the audit log has lost {count} events since the agent started: its lines {event} say whose, and when", "")
	TenantsCluster   = row(Row{
		Code: "tenants_cluster", Severity: Outlook, Manual: "docs/tenants-manage.md#restore-a-backup",
		Text: "a sidecar of {tenant} is refused, because it belongs to the cluster {cluster}",
		Cure: "if this cluster is to replace that one, restore that one's backup; if that does not help, name it in --tenants-former-clusters",
	})
	TenantsPins = row(Row{
		Code: "tenants_pins", Severity: Outlook, Manual: "docs/tenants-manage.md#rotate-the-certificate",
		Text: "sidecars of {tenants} lack the pin of the servers' certificate, and lose their locks at the next election or reconnect",
		Cure: "put the previous certificate back until raftlock members --tenant shows the new pin",
	})
	TenantsSuspect = row(Row{
		Code: "tenants_suspect", Severity: Outlook, Manual: tenantsRepair,
		Text: "possible mistake in the tenants file: {remark}",
	})
)

const tenantsRepair = "docs/repair.md#the-setup-for-tenants-has-a-problem"

// Keys and certificates.
var (
	CertificateExpires = row(Row{
		Code: "certificate_expires", Severity: Outlook, Manual: "docs/security.md#certificates-of-your-own",
		Text: "this agent's certificate expires at {time}", Cure: "renew it",
	})
	CertificateExpired = CertificateExpires.or("this agent's certificate expired at {time}", "renew it")
	KeyMissing         = row(Row{
		Code: "key_missing", Severity: Outlook, Manual: "docs/security.md#rotate-the-cluster-key",
		Text: "{key} is missing on {agents}", Cure: "copy the key file there",
	})
	KeyFileMissing = KeyMissing.orCure("copy the key file there, and start the agent with --key-file")
	PlaintextEnds  = row(Row{
		Code: "plaintext_can_end", Severity: Outlook, Manual: "docs/security.md#from-plaintext-to-a-key",
		Text: "{who} {key}: plaintext can be ended with --require-key",
	})
	PlaintextEndsLater = PlaintextEnds.orCure("first copy the key file to {agents}, which does not answer")
	OldKey             = row(Row{ // gossip forgets an agent that has stopped cleanly, so no list has every stopped host
		Code: "old_key", Severity: Outlook, Manual: "docs/security.md#3-remove-the-old-key",
		Text: "{who} {key}, which stopped hosts need too: the line of {old_keys} can be taken out",
	})
	OldKeyLater = OldKey.orCure(PlaintextEndsLater.Cure)
)

// What raftlock status derives from the list of agents. It is hidden by a finding that knows more.
var (
	RenewCertificate = row(Row{
		Code: "renew_certificate", Severity: Advice, Manual: "docs/security.md#certificates-of-your-own",
		Text: "voters are missing, and this agent's certificate has expired",
		Cure: "renew the expired certificate, and check those of the other hosts: see {manual}",
	})
	CorrectKeys = row(Row{
		Code: "correct_keys", Severity: Advice, Hides: []string{"voters_down"}, Manual: "docs/operate.md#keys-and-certificates",
		Text: "voters are missing, and an agent fails authentication",
		Cure: "if outlook names an agent of this cluster, correct the keys or certificates: see {manual}; " +
			"for any other missing voter, see docs/repair.md#a-voter-is-missing",
	})
	StartVoters = row(Row{
		Code: "voters_down", Severity: Advice, Manual: "docs/repair.md#a-voter-is-missing",
		Text: "voters are missing",
		Cure: "start the missing voters; for a dead host see docs/hosts.md#remove-a-dead-host, or docs/dead-node.md in Kubernetes",
	})
	VotersRun     = StartVoters.orCure("if they already run, see {manual}")
	StartMajority = StartVoters.or("this agent reaches too few voters",
		"if voters are down, start them with their disks: see docs/alerts.md#raftlocknoleader, or docs/dead-node.md in Kubernetes")
	MajorityRuns = StartMajority.orCure("if they run, see what raftlock status says on their hosts")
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
	DisksMayBeLost = DisksMayBeAway.orCure(
		"only if all those disks are gone for good, restore a backup, or run raftlock admin recover --empty --above TOKEN: " +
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

// The words of health.Summary. The codes are its conditions, and come last because a finding may have the same.
var (
	NotInCluster    = condition("no_cluster", "this agent belongs to no cluster yet")
	AlsoDegraded    = condition("problem", "also degraded: {summary}")
	NoQuorum        = condition("no_quorum", "no quorum is reachable from this host")
	NoQuorumNamed   = NoQuorum.or("no quorum is reachable from this host (missing: {agents})", "")
	HoldsStayValid  = NoQuorum.or("holds stay valid to their deadlines", "")
	OneDiskLost     = NoQuorum.or("{agent} runs with a new data directory", "")
	DisksLost       = NoQuorum.or("{agents} run with new data directories", "")
	NoLeader        = condition("no_leader", "no leader is reachable from this host")
	NoLeaderNamed   = NoLeader.or("no leader is reachable from this host (missing: {agents})", "")
	Draining        = condition("draining", "this agent is being drained; raftlock admin drain --cancel ends that")
	Full            = condition("full", "too few voters have disk space, so new locks are refused")
	FullNamed       = Full.or("too few voters have disk space (short of space: {agents}), so new locks are refused", "")
	FullOrMissing   = Full.or("too few voters have disk space (short of space: {agents}; missing: {missing}), so new locks are refused", "")
	FullEverywhere  = Full.or("the voters' disks are full, so new locks are refused", "")
	FullOrRefusing  = Full.or("too few voters can store new locks: their disks are full, or refuse writes", "")
	DisksRefuse     = Full.or("too few voters can store new locks: {faults}", "")
	FreeSpace       = Full.or("free disk space", "")
	ReleaseLocks    = Full.or("release locks, or free disk space", "")
	StopNoOther     = condition("starting", "stop no other host")
	CatchingUp      = condition("catching_up", "this voter catches up, and lacks {entries} of the log's entries")
	VotersMissing   = condition("voter_missing", "{count} of {voters} voters missing: {agents}")
	TooFewVoters    = condition("too_few_voters", "only {count} of {voters} voters")
	SlowVoters      = condition("slow_voter", "slow disk or CPU on {agents}")
	LowOnSpace      = condition("low_on_space", "little disk space on {agents}")
	VotersUncounted = condition("not_counted", "{count} of {voters} voters not counted: {agents}")
	TenantsFault    = condition("tenants_fault", "tenants: {fault}")
)

func condition(code, text string) *Row {
	return row(Row{Code: code, Severity: Condition, Text: text, Manual: "docs/status.md"})
}
