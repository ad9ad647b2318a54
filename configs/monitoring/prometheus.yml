# For a cluster that was started with `barnabas up --metrics 9644`. Run this in the folder of this file:
#
#   prometheus --config.file prometheus.yml --web.listen-address 127.0.0.1:9090
#
# The alerts and the dashboard expect these two job names. With `metrics_security`, both jobs need the keys for TLS and
# the login that docs/guides/monitoring.md shows.

global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: barnabas
    static_configs:
      - targets: ["127.0.0.1:9644", "127.0.0.1:9645", "127.0.0.1:9646"]

  # Each node gives the same answer here. Ask two, so that one may fail, and take the `max` in queries.
  - job_name: barnabas-cluster
    metrics_path: /metrics/cluster
    scrape_interval: 10s
    static_configs:
      - targets: ["127.0.0.1:9644", "127.0.0.1:9645"]
