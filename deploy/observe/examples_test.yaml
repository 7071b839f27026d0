# Made-up metrics for the examples in the comments of alerts.yaml. TestExamplesFire writes those to
# examples.yaml, and runs promtool.
rule_files: [examples.yaml]
evaluation_interval: 5m

tests:
  # There are 12 values an hour, for 30 hours.
  - interval: 5m
    input_series:
      - {series: 'raftlock_pattern_oldest_hold_seconds{job="hangs", instance="a", pattern="nightly"}', values: 0+300x20 0x339}
      - {series: 'raftlock_pattern_oldest_hold_seconds{job="in time", instance="a", pattern="nightly"}', values: 0x10 300+300x10 0x338}
      - {series: 'raftlock_pattern_oldest_hold_seconds{job="an election", instance="a", pattern="leader"}', values: 0+300x360}

      - {series: 'raftlock_pattern_grants_total{job="never", instance="a", pattern="nightly"}', values: 0x360}
      - {series: 'raftlock_pattern_grants_total{job="never", instance="a", pattern="other"}', values: 0+1x360}
      - {series: 'raftlock_pattern_grants_total{job="stopped", instance="a", pattern="nightly"}', values: 0x11 1x348}
      - {series: 'raftlock_pattern_grants_total{job="restart, no run", instance="a", pattern="nightly"}', values: 3x100 0x259}
      - {series: 'raftlock_pattern_grants_total{job="agents gone", instance="a", pattern="nightly"}', values: 3x100}
      - {series: 'raftlock_pattern_grants_total{job="daily", instance="a", pattern="nightly"}', values: 0x11 1x287 2x60}
      - {series: 'raftlock_pattern_grants_total{job="daily", instance="b", pattern="nightly"}', values: 0x360}
      - {series: 'raftlock_pattern_grants_total{job="restart, run", instance="a", pattern="nightly"}', values: 3x100 0x100 1x158}
      - {series: 'raftlock_pattern_grants_total{job="new pod", instance="a", pattern="nightly"}', values: 0x360}
      - {series: 'raftlock_pattern_grants_total{job="new pod", instance="b", pattern="nightly"}', values: _x200 1x2}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{pattern!=""})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RaftLockHeldTooLong", job="hangs"}', value: 1}
      - expr: count by (alertname, job) (ALERTS{pattern!=""})
        eval_time: 25h
        exp_samples: []
      - expr: count by (alertname, job) (ALERTS{pattern!=""})
        eval_time: 29h
        exp_samples:
          - {labels: '{alertname="RaftLockHasNotRun", job="never"}', value: 1}
          - {labels: '{alertname="RaftLockHasNotRun", job="stopped"}', value: 1}
          - {labels: '{alertname="RaftLockHasNotRun", job="restart, no run"}', value: 1}
          - {labels: '{alertname="RaftLockHasNotRun", job="agents gone"}', value: 1}

  - interval: 1m
    input_series:
      - {series: 'raftlock_zone_critical{job="two zones", instance="a", zone="east"}', values: 1x20}
      - {series: 'raftlock_zone_critical{job="two zones", instance="a", zone="west"}', values: 0x20}
      - {series: 'raftlock_zone_critical{job="rollout", instance="a", zone="east"}', values: 0x12 1x7}
    promql_expr_test:
      - expr: count by (alertname, job, zone) (ALERTS{alertstate="firing", zone!=""})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RaftLockZoneIsCritical", job="two zones", zone="east"}', value: 1}
