# Made-up metrics, and the alerts that have to fire for them: promtool test rules alerts_test.yaml
#
# Each "job" is a cluster in which one thing is wrong for some minutes. In the notation of
# Prometheus, "0+9x120" begins with 0 and rises by 9 each minute, and "_" is a missing value.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: 'raft_state{job="healthy", instance="n1"}', values: 2x120}
      - {series: 'raft_state{job="healthy", instance="n2"}', values: 0x120}
      - {series: 'raft_state{job="healthy", instance="n3"}', values: 0x120}
      - {series: 'raft_term{job="healthy", instance="n1"}', values: 3x60 4x60}
      - {series: 'raftlock_role{job="healthy", instance="n1", role="voter"}', values: 1x120}
      - {series: 'raftlock_role{job="healthy", instance="n2", role="voter"}', values: 1x120}
      - {series: 'raftlock_role{job="healthy", instance="n3", role="voter"}', values: 1x120}
      - {series: 'raftlock_role{job="healthy", instance="web-1", role="voter"}', values: 0x120}
      - {series: 'raftlock_serving{job="healthy", instance="n1"}', values: 1x120}
      - {series: 'raftlock_problem{job="healthy", instance="n1", problem="draining"}', values: 0x120}
      - {series: 'raftlock_voter_missing{job="healthy", instance="n1", voter="n2"}', values: 0x120}
      - {series: 'raftlock_cluster_info{job="healthy", instance="n1", cluster_id="a"}', values: 1x120}
      - {series: 'raftlock_cluster_info{job="healthy", instance="n2", cluster_id="a"}', values: 1x120}
      - {series: 'lock_release_total{job="healthy", instance="n1", how="lost"}', values: 5x120}
      - {series: 'lock_release_total{job="healthy", instance="n1", how="released"}', values: 0+9x120}
      - {series: 'lock_acquire_total{job="healthy", instance="n1", outcome="error"}', values: 2x120}
      - {series: 'lock_acquire_total{job="healthy", instance="n1", outcome="granted"}', values: 0+9x120}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="healthy", instance="n1", le="0.01"}', values: 0+9x120}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="healthy", instance="n1", le="1"}', values: 0+9x120}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="healthy", instance="n1", le="+Inf"}', values: 0+9x120}
      - {series: 'raftlock_certificate_expiry_timestamp_seconds{job="healthy", instance="n1"}', values: 1000000x120}

      - {series: 'raft_state{job="leader away", instance="n1"}', values: 2x110 0x10}
      - {series: 'raft_state{job="voters away", instance="n1"}', values: 2x110 _x10}
      - {series: 'raftlock_role{job="voters away", instance="web-1", role="voter"}', values: 0x120}

      - {series: 'raftlock_role{job="all away", instance="n1", role="voter"}', values: 1x100 _x20}
      - {series: 'raftlock_role{job="all just gone", instance="n1", role="voter"}', values: 1x117 stale}
      - {series: 'raft_state{job="all just gone", instance="n1"}', values: 2x117 stale}

      # The leader changes while the voter is away.
      - {series: 'raftlock_voter_missing{job="voter away", instance="n1", voter="n2"}', values: 0x115 1x2 stale}
      - {series: 'raftlock_voter_missing{job="voter away", instance="n3", voter="n2"}', values: _x118 1x2}
      - {series: 'raftlock_voter_not_counted{job="voter away", instance="n1", voter="n2"}', values: 0x115 1x2 stale}
      - {series: 'raftlock_voter_not_counted{job="voter away", instance="n3", voter="n2"}', values: _x118 1x2}
      - {series: 'raftlock_voter_not_counted{job="voter lags", instance="n1", voter="n2"}', values: 0x115 1x5}
      - {series: 'raftlock_voter_missing{job="voter lags", instance="n1", voter="n2"}', values: 0x120}
      - {series: 'raftlock_voter_missing{job="voter replaced", instance="n1", voter="n2"}', values: 0x100 1x10 stale}

      - {series: 'raftlock_serving{job="host cut off", instance="n1"}', values: 1x120}
      - {series: 'raftlock_serving{job="host cut off", instance="web-1"}', values: 1x110 0x10}

      - {series: 'raftlock_serving{job="one drains", instance="n1"}', values: 1x117 0x3}
      - {series: 'raftlock_problem{job="one drains", instance="n1", problem="draining"}', values: 0x117 1x3}
      - {series: 'raftlock_problem{job="one drains", instance="n2", problem="draining"}', values: 0x120}
      - {series: 'raftlock_problem{job="all drain", instance="n1", problem="draining"}', values: 0x117 1x3}
      - {series: 'raftlock_problem{job="all drain", instance="n2", problem="draining"}', values: 0x117 1x3}

      - {series: 'raftlock_cluster_info{job="two clusters", instance="n1", cluster_id="a"}', values: 1x120}
      - {series: 'raftlock_cluster_info{job="two clusters", instance="n2", cluster_id="b"}', values: _x110 1x10}

      - {series: 'raftlock_problem{job="disk hangs", instance="n1", problem="disk"}', values: 0x110 1x10}
      - {series: 'raftlock_voter_slow{job="slow voter", instance="n1", voter="n2"}', values: 0x110 1x10}
      - {series: 'raftlock_disk_delay_seconds{job="slow voter", instance="n2"}', values: 0.3x120}
      - {series: 'raftlock_disk_delay_seconds{job="slow and no leader", instance="n1"}', values: 0.3x120}
      - {series: 'raftlock_disk_delay_seconds{job="slow and no leader", instance="n2"}', values: 0.01x120}
      - {series: 'raftlock_state_bytes{job="disk fills", instance="n1"}', values: 10x110 80x10}
      - {series: 'raftlock_state_max_bytes{job="disk fills", instance="n1"}', values: 100x120}
      - {series: 'raftlock_state_bytes{job="disk fills", instance="n2"}', values: 10x110 80x10}
      - {series: 'raftlock_state_max_bytes{job="disk fills", instance="n2"}', values: 900x120}
      - {series: 'lock_release_total{job="a lock lost", instance="n1", how="lost"}', values: 5x115 6x5}
      - {series: 'raftlock_expired_holds_total{job="agent down", instance="n1"}', values: 0x115 1x5}
      - {series: 'raftlock_expired_holds_total{job="healthy", instance="n1"}', values: 3x120}
      - {series: 'raftlock_expired_holds_total{job="rolling restart", instance="n1"}', values: 3x114 _ 0x4}
      - {series: 'lock_acquire_total{job="errors", instance="n1", outcome="error"}', values: 0+1x120}
      - {series: 'raft_term{job="rolling restart", instance="n1"}', values: 0x100 1+1x6 7x13}
      - {series: 'raft_term{job="elections", instance="n1"}', values: 0x100 1+1x20}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="slow disks", instance="n1", le="0.01"}', values: 0x120}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="slow disks", instance="n1", le="1"}', values: 0+9x120}
      - {series: 'raftlock_commit_duration_seconds_bucket{job="slow disks", instance="n1", le="+Inf"}', values: 0+9x120}
      - {series: 'raftlock_backlog{job="a burst", instance="n1"}', values: 0x116 9000x3}
      - {series: 'raftlock_backlog{job="overload", instance="n1"}', values: 0x120}
      - {series: 'raftlock_backlog{job="overload", instance="n2"}', values: 0x110 700x10}
      - {series: 'raftlock_certificate_expiry_timestamp_seconds{job="old certificate", instance="n1"}', values: 90000x120}

      - {series: 'raftlock_problem{job="bad tenants file", instance="n1", problem="tenants_file"}', values: _x110 1x10}
      - {series: 'raftlock_problem{job="bad tenants file", instance="n2", problem="tenants_file"}', values: _x110 1x10}
      - {series: 'raftlock_problem{job="file is being copied", instance="n1", problem="tenants_differ"}', values: _x117 1x2}
      - {series: 'raftlock_tenant_sidecars{job="quotas", instance="n1", tenant="bank"}', values: 7x120}
      - {series: 'raftlock_tenant_sidecars_max{job="quotas", instance="n1", tenant="bank"}', values: 10x120}
      - {series: 'raftlock_tenant_sidecars{job="quotas", instance="n1", tenant="shop"}', values: 8x120}
      - {series: 'raftlock_tenant_sidecars_max{job="quotas", instance="n1", tenant="shop"}', values: 10x120}
      - {series: 'raftlock_tenant_memory_bytes{job="quotas", instance="n1", tenant="shop"}', values: 90x120}
      - {series: 'raftlock_tenant_memory_max_bytes{job="quotas", instance="n1", tenant="shop"}', values: 100x120}
      - {series: 'raftlock_tenant_refusals_total{job="quotas", instance="n1", tenant="shop", cause="requests-per-second"}', values: 0+9x120}
    promql_expr_test:
      - expr: count by (job, alertname) (ALERTS{alertstate="firing"})
        eval_time: 119m
        exp_samples:
          - {value: 1, labels: '{job="leader away", alertname="RaftLockNoLeader"}'}
          - {value: 1, labels: '{job="voters away", alertname="RaftLockNoLeader"}'}
          - {value: 1, labels: '{job="all away", alertname="RaftLockNoMetrics"}'}
          - {value: 1, labels: '{job="all away", alertname="RaftLockNoLeader"}'}
          - {value: 1, labels: '{job="all just gone", alertname="RaftLockNoLeader"}'}
          - {value: 1, labels: '{job="voter lags", alertname="RaftLockVoterNotCounted"}'}
          - {value: 1, labels: '{job="voter away", alertname="RaftLockVoterMissing"}'}
          - {value: 1, labels: '{job="host cut off", alertname="RaftLockHostGetsNoLocks"}'}
          - {value: 1, labels: '{job="all drain", alertname="RaftLockAllHostsDrain"}'}
          - {value: 1, labels: '{job="two clusters", alertname="RaftLockTwoClusters"}'}
          - {value: 1, labels: '{job="disk hangs", alertname="RaftLockAgentHasProblem"}'}
          - {value: 1, labels: '{job="slow voter", alertname="RaftLockVoterSlow"}'}
          - {value: 1, labels: '{job="slow and no leader", alertname="RaftLockVoterSlow"}'}
          - {value: 1, labels: '{job="disk fills", alertname="RaftLockDiskNearlyFull"}'}
          - {value: 1, labels: '{job="a lock lost", alertname="RaftLockLocksLost"}'}
          - {value: 1, labels: '{job="agent down", alertname="RaftLockLocksLost"}'}
          - {value: 1, labels: '{job="errors", alertname="RaftLockAcquiresFail"}'}
          - {value: 1, labels: '{job="elections", alertname="RaftLockManyElections"}'}
          - {value: 1, labels: '{job="slow disks", alertname="RaftLockSlowCommits"}'}
          - {value: 1, labels: '{job="overload", alertname="RaftLockOverloaded"}'}
          - {value: 1, labels: '{job="old certificate", alertname="RaftLockCertificateExpires"}'}
          - {value: 1, labels: '{job="bad tenants file", alertname="RaftLockTenantsProblem"}'}
          - {value: 3, labels: '{job="quotas", alertname="RaftLockTenantNearQuota"}'}

  # A machine with a majority fires without a break, although for a while no leader reports it. A rollout
  # and a drain of ten minutes never fire.
  - interval: 30s
    input_series:
      - {series: 'raftlock_machine_critical{job="stacked", instance="n1", machine="a"}', values: 1x41 stale}
      - {series: 'raftlock_machine_critical{job="stacked", instance="n2", machine="a"}', values: _x44 1x36 0x20}
      - {series: 'raftlock_machine_critical{job="stacked", instance="n2", machine="b"}', values: _x44 0x56}
      - {series: 'raftlock_machine_critical{job="rollout", instance="n1", machine="a"}', values: 0x9 1 0 1 1 0 1 0 1 0x80}
      - {series: 'raftlock_machine_critical{job="drain", instance="n1", machine="a"}', values: 0x9 1x20 0x70}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing", machine!=""}[1h])
        eval_time: 40m
        exp_samples:
          - {value: 26, labels: '{job="stacked", machine="a", alertname="RaftLockMachineIsCritical", alertstate="firing", severity="warning"}'}
      - expr: ALERTS{machine!=""}
        eval_time: 43m
        exp_samples: []

  # Prometheus reaches nothing at all.
  - promql_expr_test:
      - expr: count by (job, alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {value: 1, labels: '{alertname="RaftLockNoMetrics"}'}
