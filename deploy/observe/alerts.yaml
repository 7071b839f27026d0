# Alert rules for Prometheus. Each cluster has a "job" of its own. The annotations say what to
# do. To test the rules: promtool test rules alerts_test.yaml
groups:
  - name: raftlock
    rules:
      - alert: RaftLockNoLeader
        # Only voters have raft_state, so the second part is for a cluster whose voters, or all of whose agents, are down.
        expr: |
          sum by (job) (raft_state == bool 2) == 0
          or (count by (job) (last_over_time(raftlock_role[1h])) unless count by (job) (raft_state))
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: No agent leads, so nobody gets a lock
          description: An election takes seconds, and this lasts longer. Locks that are held stay valid until they expire.
          action: Run "raftlock status" on two hosts. If it says "no quorum" or gets no answer, start voters with their disks until a majority runs. If a Kubernetes node is dead, follow docs/dead-node.md. If the voters run, check their disks, and the network between them (TCP 7950). Do not recover a cluster whose voters may still run or can come back.
          runbook: docs/alerts.md#raftlocknoleader

      - alert: RaftLockHostGetsNoLocks
        # A drain is planned, so it has the two rules below.
        expr: raftlock_serving == 0 unless on (job, instance) raftlock_problem{problem="draining"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Applications at {{ $labels.instance }} get no locks
          description: The agent reaches no leader, or it leads and a disk hangs, or too few voters have disk space. Locks that are held stay valid until they expire.
          action: Run "raftlock status" on that host. It names the cause and the hosts that do not answer.
          runbook: docs/alerts.md#raftlockhostgetsnolocks

      - alert: RaftLockAllHostsDrain
        expr: min by (job) (raftlock_problem{problem="draining"}) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: All agents of the cluster {{ $labels.job }} are being drained
          description: No agent is left to take over. Each refuses new locks when it is its turn.
          action: Start new agents, or run "raftlock admin drain --cancel" on the hosts that are to stay.
          runbook: docs/alerts.md#raftlockallhostsdrain

      - alert: RaftLockAgentHasProblem
        expr: raftlock_problem{problem!~"tenants_.*"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The agent at {{ $labels.instance }} has a problem: {{ $labels.problem }}"
          description: A drain does not end, its disk hangs, a gossip port or its path to the leader is blocked, or something else needs a person.
          action: Run "raftlock status" on that host, and search the page for what it says.
          runbook: docs/alerts.md#raftlockagenthasproblem

      - alert: RaftLockTwoClusters
        expr: count by (job) (count by (job, cluster_id) (raftlock_cluster_info)) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The agents of {{ $labels.job }} belong to {{ $value }} clusters
          description: Each cluster grants locks by itself, so two applications may hold the same lock.
          action: The metric raftlock_cluster_info says which hosts belong to which. Stop the agents of the cluster that nobody needs. If the clusters are meant to be separate, give each a job of its own.
          runbook: docs/alerts.md#raftlocktwoclusters

      - alert: RaftLockNoMetrics
        expr: |
          (count by (job) (last_over_time(raftlock_role[1h])) unless count by (job) (raftlock_role))
          or on () absent(raftlock_role)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No agent of the cluster {{ $labels.job }} delivers metrics
          description: All agents are down, or Prometheus does not reach them.
          action: Run "raftlock status" on a host. If it works, look at the targets in Prometheus.
          runbook: docs/alerts.md#raftlocknometrics

      - alert: RaftLockVoterMissing
        # Only the leader has this metric. Without "instance", the time counts on through elections.
        expr: max by (job, voter) (raftlock_voter_missing) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The voter {{ $labels.voter }} is missing
          description: It is down or cut off, or its disk hangs, so fewer voters may fail now. If it does not answer for ten minutes, another agent takes its place, if there is one.
          action: Run "raftlock status" on another host. It names the cause if the voter still runs, and says how many more may fail. If it says 0, that is urgent. If the agent is down, start it; if it stops again, its log says why. If its host is dead, follow docs/hosts.md#remove-a-dead-host, or docs/dead-node.md in Kubernetes.
          runbook: docs/alerts.md#raftlockvotermissing

      - alert: RaftLockVoterNotCounted
        # A missing voter does not count either, but has the rule above.
        expr: max by (job, voter) (raftlock_voter_not_counted) == 1 unless max by (job, voter) (raftlock_voter_missing) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The voter {{ $labels.voter }} runs, but does not count
          description: It lags behind the leader, its disk is full or slow, or it does not reach the other followers. So fewer voters may fail now.
          action: Run "raftlock status" on any host. It names the cause, and says how many more may fail. If it says 0, stop no other voter.
          runbook: docs/alerts.md#raftlockvoternotcounted

      - alert: RaftLockMachineIsCritical
        # A machine can be critical while a voter restarts, so the alert waits out a rollout or a drain.
        # Only the leader has this metric, and max_over_time keeps an election from ending the alert.
        expr: max by (job, machine) (max_over_time(raftlock_machine_critical[2m])) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The cluster stops if the machine {{ $labels.machine }} fails
          description: Locks work, but the voters that count on other machines are no majority.
          action: Run "raftlock status" on any host. Unless it is healthy, repair that first. Then spread the voters over three or more machines. In Kubernetes with three or more nodes, set nodes.noMajority as docs/kubernetes.md#choose-a-layout says.
          runbook: docs/alerts.md#raftlockmachineiscritical

      - alert: RaftLockVoterSlow
        # Only a leader judges the voters. Without one, each member's own measurement counts.
        expr: |
          max by (job, voter) (raftlock_voter_slow) == 1
          or max by (job, voter) (label_replace(raftlock_disk_delay_seconds > 0.15 unless on (job) raftlock_voter_slow, "voter", "$1", "instance", "(.*)"))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The disk or the CPU of the voter {{ $labels.voter }} is slow
          description: A slow leader hands over by itself if a majority of the voters is faster. Locks are slow as soon as a majority needs this host.
          action: Run "raftlock status" on any host. It says whether it is the disk or the CPU. If the disk is on the network, look for lost packets or a full link too. Repair that host. If that takes long and there is a standby, restart its agent with "role" set to forwarder.
          runbook: docs/alerts.md#raftlockvoterslow

      - alert: RaftLockDiskNearlyFull
        expr: raftlock_state_bytes >= 0.75 * raftlock_state_max_bytes
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} has little room for more locks
          description: When no majority of the voters has room, new locks and sessions are refused. Renewals and releases go on.
          action: Run "raftlock status" on any host. Free or enlarge the disks that it names, or release locks that nobody needs.
          runbook: docs/alerts.md#raftlockdisknearlyfull

      - alert: RaftLockLocksLost
        # An agent that is down counts nothing, so the leader counts too. That alert has no instance.
        expr: |
          sum by (job, instance) (increase(lock_release_total{how="lost"}[10m])) > 0
          or sum by (job) (increase(raftlock_expired_holds_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Applications at {{ or $labels.instance "some host" }} have lost locks
          description: Their locks reached a maximum time, or were not renewed in time. A job ran for too long, an agent or its host was down, a process was stopped, a host had no CPU time or was short of memory, or there was no leader for longer than the TTL allows.
          action: Look for "hold lost" in the agent's log, or for "session expired" in the leader's, which names the host. Compare the time with elections on the dashboard. Choose longer TTLs if elections are the cause.
          runbook: docs/alerts.md#raftlocklockslost

      - alert: RaftLockAcquiresFail
        expr: sum by (job, instance) (rate(lock_acquire_total{outcome="error"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Requests for locks fail at {{ $labels.instance }}
          description: These are failures of the service. Locks that somebody else holds do not count.
          action: Run "raftlock status" on that host, and search the page for what it says.
          runbook: docs/alerts.md#raftlockacquiresfail

      - alert: RaftLockManyElections
        # A rolling restart may cost one election for each voter, and there are at most seven.
        expr: max by (job) (changes(raft_term[1h])) > 7
        labels:
          severity: warning
        annotations:
          summary: The voters have elected a leader {{ $value }} times within an hour
          description: During each election, nobody gets a lock. The voters do not hear from the leader in time.
          action: Check the network between the voters, their disks, and whether their hosts have CPU time.
          runbook: docs/alerts.md#raftlockmanyelections

      - alert: RaftLockSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(raftlock_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One of a hundred changes of locks takes longer than {{ $value | humanizeDuration }}
          description: Each change has to be on the disks of a majority of the voters. With good disks that takes some milliseconds.
          action: Check the disks and the load of the voters, first those of the leader. Then look for lost packets or a full link between them.
          runbook: docs/alerts.md#raftlockslowcommits

      - alert: RaftLockOverloaded
        expr: sum by (job) (raftlock_backlog) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Applications ask for more locks than the cluster can grant
          description: '{{ $value }} acquires wait in their agents. Held locks are safe, but new ones are slow, and some callers time out.'
          action: Find the hosts with the highest raftlock_backlog, and check whether the leader is short of CPU time or has a slow disk.
          runbook: docs/alerts.md#raftlockoverloaded

      - alert: RaftLockCertificateExpires
        expr: raftlock_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels:
          severity: critical
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: After that, the other agents refuse its connections.
          action: Check the program that renews the certificates.
          runbook: docs/alerts.md#raftlockcertificateexpires

      - alert: RaftLockTenantsProblem
        # Kubernetes takes up to two minutes to bring a changed file to all servers.
        expr: max by (job, problem) (raftlock_problem{problem=~"tenants_.*"}) == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "The setup for tenants has a problem: {{ $labels.problem }}"
          description: A change may not be in force, or the next election or restart may lock tenants out. The teams cannot fix this.
          action: Run "raftlock status" on a server. Its outlook names the host or the tenant, and the cause.
          runbook: docs/alerts.md#raftlocktenantsproblem

      - alert: RaftLockTenantNearQuota
        # Only new sessions, acquires and reads count for requests-per-second, so its refusals are the measure.
        expr: |
          label_replace(max by (job, tenant) (raftlock_tenant_sidecars / raftlock_tenant_sidecars_max) >= 0.8, "quota", "sidecars", "", "")
          or label_replace(max by (job, tenant) (raftlock_tenant_memory_bytes / raftlock_tenant_memory_max_bytes) >= 0.8, "quota", "memory", "", "")
          or label_replace(max by (job, tenant) (rate(raftlock_tenant_refusals_total{cause="requests-per-second"}[3m])) > 0, "quota", "requests-per-second", "", "")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The tenant {{ $labels.tenant }} is at or near its quota {{ $labels.quota }}
          description: Above the quota, its new sidecars or requests are refused. Other tenants are not affected.
          action: Run "raftlock status" on a server. Raise the quota in the tenants file, or ask the team to use less.
          runbook: docs/alerts.md#raftlocktenantnearquota

      # The alerts below are optional. To use one, remove the "# " before each of its lines.
      #
      # - alert: RaftLockZoneIsCritical
      #   # Leave this out if one zone or region has most of the voters on purpose.
      #   expr: max by (job, zone) (max_over_time(raftlock_zone_critical[2m])) == 1
      #   for: 15m
      #   labels:
      #     severity: warning
      #   annotations:
      #     summary: The cluster stops if the zone {{ $labels.zone }} fails
      #     description: Locks work, but the voters that count in other zones are no majority.
      #     action: Run "raftlock status" on any host. If a voter is missing, bring it back. Otherwise run agents that may vote in three zones.
      #     runbook: docs/regions.md#where-to-put-the-voters
      #
      # - alert: RaftLockHeldTooLong
      #   # For this alert and the next, give your job's locks a label in the agents' setting metrics-locks,
      #   # here "nightly", and choose the times.
      #   expr: raftlock_pattern_oldest_hold_seconds{pattern="nightly"} > 3600
      #   labels:
      #     severity: warning
      #   annotations:
      #     summary: A lock of {{ $labels.pattern }} has been held at {{ $labels.instance }} for {{ $value | humanizeDuration }}
      #     description: Its holder renews the lock, but may hang. Nobody else gets the lock meanwhile.
      #     action: Run "raftlock ls --long", which shows the holder's process. Stop that, or run "raftlock admin force-release".
      #     runbook: docs/monitoring.md#jobs-that-hang-or-do-not-run
      #
      # - alert: RaftLockHasNotRun
      #   # The first line waits until there are metrics for 26 hours. The last one finds the grants that a new
      #   # agent made before its first scrape, which are no increase.
      #   expr: |
      #     count by (job, pattern) (raftlock_pattern_grants_total{pattern="nightly"} offset 26h)
      #     unless on (job, pattern) increase(raftlock_pattern_grants_total[26h]) > 0
      #     unless on (job, pattern) (max_over_time(raftlock_pattern_grants_total[26h]) > 0 unless raftlock_pattern_grants_total offset 26h)
      #   labels:
      #     severity: warning
      #   annotations:
      #     summary: Nobody has taken a lock of {{ $labels.pattern }} for 26 hours
      #     description: The job was not started, or did not get its lock.
      #     action: Run "raftlock ls --long" to see whether an earlier run still has the lock. Otherwise check the job's scheduler.
      #     runbook: docs/monitoring.md#jobs-that-hang-or-do-not-run
