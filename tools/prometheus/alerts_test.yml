# For `promtool test rules`. All series are well for 20 minutes, and then each is in trouble.

rule_files:
  - ../../configs/monitoring/alerts.yml
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="barnabas",instance="a"}'
        values: 1+0x19 0+0x30
      - series: 'barnabas_ready{job="barnabas",instance="a"}'
        values: 1+0x19 0+0x30
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas",instance="a"}'
        values: 1+0x19 0+0x30
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="barnabas",instance="a"}'
        values: 0+0x19 2+0x30
      - series: 'kafka_server_replicamanager_underminisrpartitioncount{job="barnabas",instance="a"}'
        values: 0+0x19 2+0x30
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas",instance="a"}'
        values: 0+0x19 2+0x30
      - series: 'kafka_server_replicamanager_offlinereplicacount{job="barnabas",instance="a"}'
        values: 0+0x19 2+0x30
      - series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="barnabas",instance="a"}'
        values: 0+0x39 1+0x10
      - series: 'barnabas_disk_free_bytes{job="barnabas",instance="a"}'
        values: 50+0x19 5+0x30
      - series: 'barnabas_disk_size_bytes{job="barnabas",instance="a"}'
        values: 100+0x50
      - series: 'barnabas_flush_seconds_bucket{job="barnabas",instance="a",le="0.5"}'
        values: 0+10x19 190+0x30
      - series: 'barnabas_flush_seconds_bucket{job="barnabas",instance="a",le="5.0"}'
        values: 0+10x50
      - series: 'barnabas_flush_seconds_bucket{job="barnabas",instance="a",le="+Inf"}'
        values: 0+10x50
      - series: 'barnabas_node_trouble_seconds{job="barnabas",instance="a",node="2",kind="disk"}'
        values: _x20 5+60x29
      - series: 'process_open_fds{job="barnabas",instance="a"}'
        values: 100+0x19 900+0x30
      - series: 'process_max_fds{job="barnabas",instance="a"}'
        values: 1000+0x50
      - series: 'process_cpu_seconds_total{job="barnabas",instance="a"}'
        values: 0+10x19 200+60x30
      - series: 'barnabas_certificate_end_seconds{job="barnabas",instance="a",port="OUTSIDE"}'
        values: 1211100+0x50
      - series: 'barnabas_access_refusals_total{job="barnabas",instance="a",kind="login"}'
        values: 0+1x19 20+60x30
      - series: 'barnabas_oldest_transaction_seconds{job="barnabas",instance="a"}'
        values: 1+0x19 300+0x30
      - series: 'kafka_consumergroup_lag{consumergroup="g",topic="t",partition="0"}'
        values: 50+0x50
      - series: 'kafka_consumergroup_current_offset{consumergroup="g",topic="t",partition="0"}'
        values: 0+10x19 190+0x30
    promql_expr_test:
      - expr: ALERTS
        eval_time: 19m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="BarnabasNodeDown"}', value: 1}
          - {labels: '{alertname="BarnabasNodeNotReady"}', value: 1}
          - {labels: '{alertname="BarnabasNoActiveController"}', value: 1}
          - {labels: '{alertname="BarnabasOfflinePartitions"}', value: 1}
          - {labels: '{alertname="BarnabasUnderMinIsr"}', value: 1}
          - {labels: '{alertname="BarnabasUnderReplicated"}', value: 1}
          - {labels: '{alertname="BarnabasOfflineReplicas"}', value: 1}
          - {labels: '{alertname="BarnabasUncleanElection"}', value: 1}
          - {labels: '{alertname="BarnabasDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="BarnabasSlowDisk"}', value: 1}
          - {labels: '{alertname="BarnabasNodeInTrouble"}', value: 1}
          - {labels: '{alertname="BarnabasFewDescriptors"}', value: 1}
          - {labels: '{alertname="BarnabasBusyNode"}', value: 1}
          - {labels: '{alertname="BarnabasRefusedLogins"}', value: 1}
          - {labels: '{alertname="BarnabasCertificateEnds"}', value: 1}
          - {labels: '{alertname="BarnabasLongTransaction"}', value: 1}
          - {labels: '{alertname="BarnabasGroupStalled"}', value: 1}
