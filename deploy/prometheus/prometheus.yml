# Prometheus for cfs. Put in your own addresses: each is the --http of one process.
# The rules need these job names. They and the dashboards tell clusters apart by the label "cluster".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - cfs.rules.yml

scrape_configs:
  # All servers: each counts its own work, and any can become the coordinator.
  - job_name: cfs-servers
    static_configs:
      - targets: ["127.0.0.1:9401"]
        labels:
          cluster: main

  # Mounts, gateways and pools.
  - job_name: cfs-frontends
    static_configs:
      - targets: ["127.0.0.1:9500"]
        labels:
          cluster: main
