# A minimal configuration: prometheus --config.file=prometheus.yaml
scrape_configs:
  - job_name: raftlock
    scrape_interval: 10s
    static_configs:
      # Every agent of one cluster, each started with --metrics-addr :7952.
      - targets: [web-1:7952, web-2:7952, web-3:7952]

rule_files: [alerts.yaml]
