# Alert rules for Prometheus. Each `runbook` is a place in the documentation of Barnabas. The rules expect one cluster;
# with several, add the label that tells them apart to each `sum` and `max`.

groups:
  - name: barnabas
    rules:
      - alert: BarnabasNodeDown
        expr: up{job="barnabas"} == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} does not answer."
          runbook: docs/guides/troubleshooting.md#a-node-does-not-start
      - alert: BarnabasNodeNotReady
        expr: barnabas_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} runs, but does not serve."
          runbook: docs/guides/troubleshooting.md#no-broker-answers
      - alert: BarnabasNoActiveController
        expr: (sum(kafka_controller_kafkacontroller_activecontrollercount) or vector(0)) < 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No controller is active, so no partition is served."
          runbook: docs/guides/troubleshooting.md#no-broker-answers
      - alert: BarnabasOfflinePartitions
        expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader."
          runbook: docs/guides/troubleshooting.md#a-partition-has-no-leader
      - alert: BarnabasUnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse writes, because too few replicas are in sync."
          runbook: docs/guides/troubleshooting.md#writes-fail-or-wait
      - alert: BarnabasUnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica that is not in sync."
          runbook: docs/guides/troubleshooting.md#replicas-are-not-in-sync
      - alert: BarnabasOfflineReplicas
        expr: kafka_server_replicamanager_offlinereplicacount > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot use the files of {{ $value }} replicas."
          runbook: docs/guides/troubleshooting.md#writes-fail-or-wait
      - alert: BarnabasUncleanElection
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "A replica that may lack committed records has become a leader."
          runbook: docs/guides/troubleshooting.md#a-partition-has-no-leader
      - alert: BarnabasDiskAlmostFull
        expr: barnabas_disk_free_bytes / barnabas_disk_size_bytes < 0.1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.instance }} is more than 90 % full."
          runbook: docs/guides/troubleshooting.md#a-disk-is-full-or-slow
      - alert: BarnabasSlowDisk
        expr: histogram_quantile(0.99, rate(barnabas_flush_seconds_bucket[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Flushes at node {{ $labels.instance }} take more than a second."
          runbook: docs/guides/troubleshooting.md#a-disk-is-full-or-slow
      - alert: BarnabasNodeInTrouble
        expr: max by (node, kind) (barnabas_node_trouble_seconds) > 30
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} runs, but has not been able to work for {{ $value | humanizeDuration }}: {{ $labels.kind }}."
          runbook: docs/guides/troubleshooting.md#a-node-is-in-trouble
      - alert: BarnabasFewDescriptors
        expr: process_open_fds{job="barnabas"} / process_max_fds > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} uses more than 80 % of its file descriptors."
          runbook: docs/guides/troubleshooting.md#a-node-is-overloaded
      - alert: BarnabasBusyNode
        expr: rate(process_cpu_seconds_total{job="barnabas"}[5m]) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} needs a whole core."
          runbook: docs/guides/troubleshooting.md#a-node-is-overloaded
      - alert: BarnabasRefusedLogins
        expr: sum(rate(barnabas_access_refusals_total{kind="login"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Logins fail again and again."
          runbook: docs/guides/troubleshooting.md#no-broker-answers
      - alert: BarnabasCertificateEnds
        expr: barnabas_certificate_end_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.port }} at node {{ $labels.instance }} has less than 14 days left."
          runbook: docs/guides/troubleshooting.md#no-broker-answers
      - alert: BarnabasLongTransaction
        expr: barnabas_oldest_transaction_seconds > 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction at node {{ $labels.instance }} has held readers back for more than two minutes."
          runbook: docs/guides/troubleshooting.md#my-consumer-gets-nothing
      - alert: BarnabasGroupStalled
        expr: >-
          max by (consumergroup, topic, partition) (kafka_consumergroup_lag) > 1
          and max by (consumergroup, topic, partition) (changes(kafka_consumergroup_current_offset[5m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} has records to read in {{ $labels.topic }}, and commits nothing."
          runbook: docs/guides/troubleshooting.md#my-consumer-gets-nothing
