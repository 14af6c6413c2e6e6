# Each job is one cluster. `promtool test rules alerts_test.yml` tests these rules.
groups:
  - name: yakt-nodes
    rules:
      - alert: YaktDown
        expr: up{job=~"yakt.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."

      # The second part keeps the alert alive when no node answers at all.
      - alert: YaktNoLeader
        expr: max by (job) (yakt_raft_is_leader or 0 * up{job=~"yakt.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader, and accepts no writes."

      - alert: YaktNotReady
        expr: yakt_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves no requests. Its /readyz says why."

      # Change 5 to your number of voters.
      - alert: YaktTooFewVoters
        expr: max by (job) (yakt_raft_voters) < 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has only {{ $value }} voters."

      # Only the leader calls every peer regularly.
      - alert: YaktPeerUnreachable
        expr: yakt_raft_peer_reachable == 0 and on (job, instance) yakt_raft_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} cannot reach node {{ $labels.peer }}."

      - alert: YaktBehind
        expr: max by (job) (yakt_cluster_time_seconds) - on (job) group_right yakt_cluster_time_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than two minutes behind the other nodes."

      # A rolling restart of five nodes changes the leader up to five times.
      - alert: YaktLeaderChanges
        expr: max by (job) (increase(yakt_raft_leader_changes_total[10m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} changes its leader often. Check the network, the disks and --heartbeat-interval."

      - alert: YaktWrongClock
        expr: abs(yakt_cluster_time_ahead_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from cluster time by more than a minute."

      - alert: YaktSlowDisk
        expr: histogram_quantile(0.99, rate(yakt_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the syncs of {{ $labels.instance }} take over 100 ms."

      # A node writes its next snapshot before it removes the last one.
      - alert: YaktDiskNearlyFull
        expr: yakt_disk_free_bytes < 0.1 * yakt_disk_total_bytes or yakt_disk_free_bytes < yakt_snapshot_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full. A node with a full disk stops."

      - alert: YaktServerErrors
        expr: >-
          sum by (job, instance) (rate(yakt_http_responses_total{status=~"5..", route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(yakt_http_responses_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails more than 5% of its HTTP requests."

      - alert: YaktFewFileDescriptors
        expr: process_open_fds{job=~"yakt.*"} > 0.8 * process_max_fds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors."

      - alert: YaktMachineFault
        expr: yakt_machine_fault == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The state machine of {{ $labels.instance }} has the fault {{ $labels.kind }}. Run the command health."

      - alert: YaktWitness
        expr: max by (job) (yakt_witnesses) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} may have lost writes, or given wrong answers. Run the command health."

      - alert: YaktCertificateExpires
        expr: yakt_tls_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} ({{ $labels.file }}) expires within 14 days."

      - alert: YaktCertificateNotLoaded
        expr: yakt_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificates, and would not start with them."

  - name: yakt-metadata
    rules:
      - alert: YaktNearQuota
        expr: max by (job) (yakt_state_bytes / yakt_quota_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The metadata of {{ $labels.job }} takes more than 80% of the quota."

      # A follower may be out of date, so this rule and the next two use the leader's numbers.
      - alert: YaktBrokerFenced
        expr: max by (job) (yakt_brokers{status="FENCED"} and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} fenced brokers."

      - alert: YaktOfflinePartitions
        expr: max by (job) (yakt_offline_partitions and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} partitions without a leader."

      - alert: YaktPartitionsBelowMinIsr
        expr: max by (job) (yakt_below_min_isr_partitions and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} partitions that refuse writes with acks=all."

      - alert: YaktUnderReplicatedPartitions
        expr: max by (job) (yakt_under_replicated_partitions and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} partitions with replicas that are not in sync."

      # A starting node counts from 0 up to the cluster's total, which increase() would report. After a
      # restart of all nodes, only an earlier sample has that total.
      - alert: YaktUncleanElection
        expr: >-
          max by (job) (yakt_unclean_elections_total)
          > max by (job) (max_over_time(yakt_unclean_elections_total[1h] offset 10m))
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} elected a replica that was not in sync. Records may be lost."

      - alert: YaktJobBlocked
        expr: max by (job) (yakt_jobs_blocked and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has a job that cannot go on. `yakt jobs list` names the reason."

      - alert: YaktBrokerDiskNearlyFull
        expr: max by (job) (yakt_warnings{kind="full_disk"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A disk of a broker in {{ $labels.job }} is nearly full. `yakt health` names it."

      - alert: YaktBrokerDirectoryFailed
        expr: max by (job) (yakt_warnings{kind="failed_directory"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A log directory of a broker in {{ $labels.job }} has failed. `yakt health` names it."

      # A job may be spreading the partitions.
      - alert: YaktPartitionsInOneRack
        expr: max by (job) (yakt_one_rack_partitions) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The loss of one rack would needlessly take partitions of {{ $labels.job }} offline."

      - alert: YaktDisksUnchecked
        expr: max by (job) (yakt_warnings{kind="unchecked"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot check the disks of some brokers. `yakt health` names the reason."

      - alert: YaktBrokerLags
        expr: max by (job, broker) (yakt_broker_lag_seconds) >= 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.broker }} of {{ $labels.job }} does not apply the metadata. Read its log."

      - alert: YaktKafkaRefusals
        expr: sum by (job, kind) (increase(yakt_kafka_refusals_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps refusing a {{ $labels.kind }}. `yakt health` names it."

      # For example, a broker has not returned after a restore, or a stored config harms brokers.
      - alert: YaktKafkaProblem
        expr: max by (job, kind) (yakt_kafka_problems and on (job, instance) yakt_raft_is_leader == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.kind }}. `yakt health` names the remedy."
