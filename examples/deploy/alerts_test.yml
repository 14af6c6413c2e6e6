# Each test has one sample a minute. It checks a moment without the alert, and a later one with it.
rule_files:
  - alerts.yml

tests:
  - name: a node that stays down is reported, and another job is not
    interval: 1m
    input_series:
      - series: 'up{job="yakt", instance="a"}'
        values: 1x9 0x50
      - series: 'up{job="other", instance="b"}'
        values: 0x60
    alert_rule_test:
      - {alertname: YaktDown, eval_time: 10m}
      - alertname: YaktDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "Prometheus cannot scrape a."

  - name: a change of the leader is no alert, but the loss of all nodes is
    interval: 1m
    input_series:
      - series: 'up{job="yakt", instance="a"}'
        values: 1x9 0x50
      - series: 'up{job="yakt", instance="b"}'
        values: 1x9 0x50
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x4 0x4 stale
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x5 1x3 stale
    alert_rule_test:
      - {alertname: YaktNoLeader, eval_time: 6m}
      - alertname: YaktNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt}
            exp_annotations:
              summary: "yakt has no leader, and accepts no writes."

  - name: a node that stays unready is reported
    interval: 1m
    input_series:
      - series: 'yakt_ready{job="yakt", instance="a"}'
        values: 1x9 0x50
    alert_rule_test:
      - {alertname: YaktNotReady, eval_time: 10m}
      - alertname: YaktNotReady
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "a serves no requests. Its /readyz says why."

  - name: a missing voter is reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_voters{job="yakt", instance="a"}'
        values: 5x9 4x50
    alert_rule_test:
      - {alertname: YaktTooFewVoters, eval_time: 19m}
      - alertname: YaktTooFewVoters
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt has only 4 voters."

  - name: only the leader's view of a peer counts
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x60
      - series: 'yakt_raft_peer_reachable{job="yakt", instance="a", peer="3"}'
        values: 1x9 0x50
      - series: 'yakt_raft_peer_reachable{job="yakt", instance="b", peer="3"}'
        values: 0x60
    alert_rule_test:
      - {alertname: YaktPeerUnreachable, eval_time: 14m}
      - alertname: YaktPeerUnreachable
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a, peer: "3"}
            exp_annotations:
              summary: "The leader of yakt cannot reach node 3."

  - name: a node that applies nothing is reported
    interval: 1m
    input_series:
      - series: 'yakt_cluster_time_seconds{job="yakt", instance="a"}'
        values: 0+60x10 600x49
      - series: 'yakt_cluster_time_seconds{job="yakt", instance="b"}'
        values: 0+60x60
    alert_rule_test:
      - {alertname: YaktBehind, eval_time: 17m}
      - alertname: YaktBehind
        eval_time: 19m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "a is more than two minutes behind the other nodes."

  - name: five changes of the leader are no alert, but constant changes are
    interval: 1m
    input_series:
      - series: 'yakt_raft_leader_changes_total{job="yakt", instance="a"}'
        values: 1x9 2+1x4 6x15 8+2x20
    alert_rule_test:
      - {alertname: YaktLeaderChanges, eval_time: 15m}
      - alertname: YaktLeaderChanges
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt changes its leader often. Check the network, the disks and --heartbeat-interval."

  - name: a clock that is ahead is reported
    interval: 1m
    input_series:
      - series: 'yakt_cluster_time_ahead_seconds{job="yakt", instance="a"}'
        values: -30x9 -90x50
    alert_rule_test:
      - {alertname: YaktWrongClock, eval_time: 14m}
      - alertname: YaktWrongClock
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "The clock of a differs from cluster time by more than a minute."

  - name: slow syncs are reported
    interval: 1m
    input_series:
      - series: 'yakt_log_sync_duration_seconds_bucket{job="yakt", instance="a", le="0.1"}'
        values: 0+100x10 1090+90x49
      - series: 'yakt_log_sync_duration_seconds_bucket{job="yakt", instance="a", le="1.0"}'
        values: 0+100x60
      - series: 'yakt_log_sync_duration_seconds_bucket{job="yakt", instance="a", le="+Inf"}'
        values: 0+100x60
    alert_rule_test:
      - {alertname: YaktSlowDisk, eval_time: 19m}
      - alertname: YaktSlowDisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "More than 1% of the syncs of a take over 100 ms."

  - name: a disk is reported below a tenth of its size, or without room for a snapshot
    interval: 1m
    input_series:
      - series: 'yakt_disk_free_bytes{job="yakt", instance="a"}'
        values: 110x9 90x50
      - series: 'yakt_disk_total_bytes{job="yakt", instance="a"}'
        values: 1000x60
      - series: 'yakt_disk_free_bytes{job="yakt", instance="b"}'
        values: 300x60
      - series: 'yakt_disk_total_bytes{job="yakt", instance="b"}'
        values: 1000x60
      - series: 'yakt_snapshot_bytes{job="yakt", instance="b"}'
        values: 200x9 400x50
    alert_rule_test:
      - {alertname: YaktDiskNearlyFull, eval_time: 14m}
      - alertname: YaktDiskNearlyFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "The disk of a is nearly full. A node with a full disk stops."
          - exp_labels: {severity: warning, job: yakt, instance: b}
            exp_annotations:
              summary: "The disk of b is nearly full. A node with a full disk stops."

  - name: failed requests are reported, and failed probes are not
    interval: 1m
    input_series:
      - series: 'yakt_http_responses_total{job="yakt", instance="a", route="/create_topic", status="200"}'
        values: 0+100x60
      - series: 'yakt_http_responses_total{job="yakt", instance="a", route="/readyz", status="503"}'
        values: 0+100x60
      - series: 'yakt_http_responses_total{job="yakt", instance="a", route="/create_topic", status="503"}'
        values: 0x15 50+50x44
    alert_rule_test:
      - {alertname: YaktServerErrors, eval_time: 15m}
      - alertname: YaktServerErrors
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "a fails more than 5% of its HTTP requests."

  - name: a lack of file descriptors is reported
    interval: 1m
    input_series:
      - series: 'process_open_fds{job="yakt", instance="a"}'
        values: 700x9 900x50
      - series: 'process_max_fds{job="yakt", instance="a"}'
        values: 1000x60
    alert_rule_test:
      - {alertname: YaktFewFileDescriptors, eval_time: 14m}
      - alertname: YaktFewFileDescriptors
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "a uses more than 80% of its file descriptors."

  - name: a certificate is reported 14 days before its end
    interval: 1m
    input_series:
      - series: 'yakt_tls_expiry_timestamp_seconds{job="yakt", instance="a", file="ca"}'
        values: 1210200x60
    alert_rule_test:
      - {alertname: YaktCertificateExpires, eval_time: 9m}
      - alertname: YaktCertificateExpires
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a, file: ca}
            exp_annotations:
              summary: "A certificate of a (ca) expires within 14 days."

  - name: a node that differs is named
    interval: 1m
    input_series:
      - series: 'yakt_machine_fault{job="yakt", instance="a", kind="differs"}'
        values: 0x9 1x50
    alert_rule_test:
      - {alertname: YaktMachineFault, eval_time: 9m}
      - alertname: YaktMachineFault
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt, instance: a, kind: differs}
            exp_annotations:
              summary: "The state machine of a has the fault differs. Run the command health."

  - name: unusable certificates are reported
    interval: 1m
    input_series:
      - series: 'yakt_tls_reload_failed{job="yakt", instance="a"}'
        values: 0x9 1x50
    alert_rule_test:
      - {alertname: YaktCertificateNotLoaded, eval_time: 14m}
      - alertname: YaktCertificateNotLoaded
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, instance: a}
            exp_annotations:
              summary: "a cannot use its new certificates, and would not start with them."

  - name: the smallest quota counts, because any node may lead
    interval: 1m
    input_series:
      - series: 'yakt_state_bytes{job="yakt", instance="a"}'
        values: 70x9 90x50
      - series: 'yakt_quota_bytes{job="yakt", instance="a"}'
        values: 1000x60
      - series: 'yakt_state_bytes{job="yakt", instance="b"}'
        values: 70x9 90x50
      - series: 'yakt_quota_bytes{job="yakt", instance="b"}'
        values: 100x60
    alert_rule_test:
      - {alertname: YaktNearQuota, eval_time: 14m}
      - alertname: YaktNearQuota
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "The metadata of yakt takes more than 80% of the quota."

  - name: the leader's fenced brokers are reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x60
      - series: 'yakt_brokers{job="yakt", instance="a", status="FENCED"}'
        values: 0x9 2x50
      - series: 'yakt_brokers{job="yakt", instance="b", status="FENCED"}'
        values: 7x60
    alert_rule_test:
      - {alertname: YaktBrokerFenced, eval_time: 14m}
      - alertname: YaktBrokerFenced
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt has 2 fenced brokers."

  - name: the leader's offline partitions are reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x60
      - series: 'yakt_offline_partitions{job="yakt", instance="a"}'
        values: 0x9 2x50
      - series: 'yakt_offline_partitions{job="yakt", instance="b"}'
        values: 7x60
    alert_rule_test:
      - {alertname: YaktOfflinePartitions, eval_time: 10m}
      - alertname: YaktOfflinePartitions
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt}
            exp_annotations:
              summary: "yakt has 2 partitions without a leader."

  - name: the leader's partitions below the minimum ISR are reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x60
      - series: 'yakt_below_min_isr_partitions{job="yakt", instance="a"}'
        values: 0x9 2x50
      - series: 'yakt_below_min_isr_partitions{job="yakt", instance="b"}'
        values: 7x60
    alert_rule_test:
      - {alertname: YaktPartitionsBelowMinIsr, eval_time: 10m}
      - alertname: YaktPartitionsBelowMinIsr
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt}
            exp_annotations:
              summary: "yakt has 2 partitions that refuse writes with acks=all."

  - name: the leader's under-replicated partitions are reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_raft_is_leader{job="yakt", instance="b"}'
        values: 0x60
      - series: 'yakt_under_replicated_partitions{job="yakt", instance="a"}'
        values: 0x9 2x50
      - series: 'yakt_under_replicated_partitions{job="yakt", instance="b"}'
        values: 7x60
    alert_rule_test:
      - {alertname: YaktUnderReplicatedPartitions, eval_time: 24m}
      - alertname: YaktUnderReplicatedPartitions
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt has 2 partitions with replicas that are not in sync."

  - name: a restart of all nodes is no unclean election
    interval: 1m
    input_series:
      - series: 'yakt_unclean_elections_total{job="yakt", instance="a"}'
        values: 3x11 0 3x30
    alert_rule_test:
      - {alertname: YaktUncleanElection, eval_time: 22m}

  - name: a broker's nearly full disk is reported
    interval: 1m
    input_series:
      - series: 'yakt_warnings{job="yakt", instance="a", kind="full_disk"}'
        values: 1x70
    alert_rule_test:
      - {alertname: YaktBrokerDiskNearlyFull, eval_time: 1m}
      - alertname: YaktBrokerDiskNearlyFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "A disk of a broker in yakt is nearly full. `yakt health` names it."

  - name: a failed directory is reported
    interval: 1m
    input_series:
      - series: 'yakt_warnings{job="yakt", instance="a", kind="failed_directory"}'
        values: 1x70
    alert_rule_test:
      - {alertname: YaktBrokerDirectoryFailed, eval_time: 1m}
      - alertname: YaktBrokerDirectoryFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "A log directory of a broker in yakt has failed. `yakt health` names it."

  - name: partitions that stay in one rack are reported
    interval: 1m
    input_series:
      - series: 'yakt_one_rack_partitions{job="yakt", instance="a"}'
        values: 1x70
    alert_rule_test:
      - {alertname: YaktPartitionsInOneRack, eval_time: 30m}
      - alertname: YaktPartitionsInOneRack
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "The loss of one rack would needlessly take partitions of yakt offline."

  - name: disks that stay unchecked are reported
    interval: 1m
    input_series:
      - series: 'yakt_warnings{job="yakt", instance="a", kind="unchecked"}'
        values: 1x70
    alert_rule_test:
      - {alertname: YaktDisksUnchecked, eval_time: 30m}
      - alertname: YaktDisksUnchecked
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt cannot check the disks of some brokers. `yakt health` names the reason."

  - name: a job that stays blocked is reported
    interval: 1m
    input_series:
      - series: 'yakt_jobs_blocked{job="yakt", instance="a"}'
        values: 1x15
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x15
    alert_rule_test:
      - {alertname: YaktJobBlocked, eval_time: 5m}
      - alertname: YaktJobBlocked
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt}
            exp_annotations:
              summary: "yakt has a job that cannot go on. `yakt jobs list` names the reason."

  - name: an unclean election is reported, and the restart of a node is not
    interval: 1m
    input_series:
      - series: 'yakt_unclean_elections_total{job="yakt", instance="a"}'
        values: 3x19 4x40
      - series: 'yakt_unclean_elections_total{job="yakt", instance="b"}'
        values: 3x11 0 3x6 4x40
    alert_rule_test:
      - {alertname: YaktUncleanElection, eval_time: 15m}
      - alertname: YaktUncleanElection
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt}
            exp_annotations:
              summary: "yakt elected a replica that was not in sync. Records may be lost."

  - name: brokers that do not return after a restore are reported
    interval: 1m
    input_series:
      - series: 'yakt_raft_is_leader{job="yakt", instance="a"}'
        values: 1x60
      - series: 'yakt_kafka_problems{job="yakt", instance="a", kind="awaited_broker"}'
        values: 0x9 2x10 0x40
    alert_rule_test:
      - {alertname: YaktKafkaProblem, eval_time: 9m}
      - alertname: YaktKafkaProblem
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt, kind: awaited_broker}
            exp_annotations:
              summary: "yakt has the problem awaited_broker. `yakt health` names the remedy."
      - {alertname: YaktKafkaProblem, eval_time: 22m}

  - name: a witness, a lagging broker and lasting refusals are reported
    interval: 1m
    input_series:
      - series: 'yakt_witnesses{job="yakt", instance="a"}'
        values: 0x9 1x20
      - series: 'yakt_broker_lag_seconds{job="yakt", instance="a", broker="2"}'
        values: 1x9 60+60x20
      - series: 'yakt_kafka_refusals_total{job="yakt", instance="a", kind="handshake"}'
        values: 0 1x8 20+20x20
    alert_rule_test:
      - {alertname: YaktWitness, eval_time: 9m}
      - {alertname: YaktBrokerLags, eval_time: 9m}
      - {alertname: YaktKafkaRefusals, eval_time: 9m}
      - alertname: YaktWitness
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt}
            exp_annotations:
              summary: "yakt may have lost writes, or given wrong answers. Run the command health."
      - alertname: YaktBrokerLags
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: yakt, broker: "2"}
            exp_annotations:
              summary: "Broker 2 of yakt does not apply the metadata. Read its log."
      - alertname: YaktKafkaRefusals
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: yakt, kind: handshake}
            exp_annotations:
              summary: "yakt keeps refusing a handshake. `yakt health` names it."
