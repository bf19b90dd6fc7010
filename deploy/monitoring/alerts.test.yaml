# For `promtool test rules`. Each case lists all alerts that fire after 20 minutes.
rule_files: [alerts.yaml]
tests:
  - name: a healthy cluster
    interval: 1m
    input_series:
      - series: 'up{job="synod"}'
        values: '1x20'
      - series: 'synod_serving{job="synod"}'
        values: '1x20'
      - series: 'synod_voters{job="synod"}'
        values: '3x20'
      - series: 'synod_voters_in_contact{job="synod"}'
        values: '3x20'
      - series: 'synod_leader_round{job="synod"}'
        values: '1x20'
      - series: 'synod_disk_full{job="synod"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: a single replica
    interval: 1m
    input_series:
      - series: 'synod_voters{job="synod"}'
        values: '1x20'
      - series: 'synod_voters_in_contact{job="synod"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: a slow member
    interval: 1m
    input_series:
      - series: 'synod_peer_slow{job="synod", peer="3", cause="cpu"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodSlowMember"}', value: 1 }
  - name: a slow member whose cause changes
    interval: 1m
    input_series:
      - series: 'synod_peer_slow{job="synod", peer="3", cause="cpu"}'
        values: '_x4 1 1 stale'
      - series: 'synod_peer_slow{job="synod", peer="3", cause="network"}'
        values: '1 1 1 1 stale _ 1 1 1'
    alert_rule_test:
      - alertname: SynodSlowMember
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, peer: '3' }
            exp_annotations:
              summary: 'Replica 3 of synod responds more slowly than the others. Likely cause: network.'
              description: For cpu, check its CPU limit. For network, check its link for packet loss and saturation. For load, run synod top.
  - name: two voters
    interval: 1m
    input_series:
      - series: 'synod_voters{job="synod"}'
        values: '2x20'
      - series: 'synod_voters_in_contact{job="synod"}'
        values: '2x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodTwoVoters"}', value: 1 }
  - name: no replica answers
    interval: 1m
    input_series:
      - series: 'up{job="synod"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodNotServing"}', value: 1 }
          - { labels: '{alertname="SynodReplicaDown"}', value: 1 }
  - name: a lost majority
    interval: 1m
    input_series:
      - series: 'up{job="synod"}'
        values: '1x20'
      - series: 'synod_serving{job="synod"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodNotServing"}', value: 1 }
          - { labels: '{alertname="SynodReplicaNotServing"}', value: 1 }
  - name: a lost peer
    interval: 1m
    input_series:
      - series: 'synod_voters{job="synod"}'
        values: '3x20'
      - series: 'synod_voters_in_contact{job="synod"}'
        values: '2x20'
      - series: 'synod_peer_in_contact{job="synod"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodNoFailureTolerated"}', value: 1 }
          - { labels: '{alertname="SynodPeerUnreachable"}', value: 1 }
  - name: an unsteady cluster
    interval: 1m
    input_series:
      - series: 'synod_leader_round{job="synod"}'
        values: '1+1x20'
      - series: 'synod_behind_slots{job="synod"}'
        values: '5000x20'
      - series: 'synod_voters_settled{job="synod"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodFrequentElections"}', value: 1 }
          - { labels: '{alertname="SynodReplicaBehind"}', value: 1 }
          - { labels: '{alertname="SynodMemberChangeStuck"}', value: 1 }
  - name: a disk that hangs
    interval: 1m
    input_series:
      - series: 'synod_sync_running_seconds{job="synod"}'
        values: '0+60x20'
      - series: 'synod_agree_seconds_bucket{job="synod",le="1"}'
        values: '0x20'
      - series: 'synod_agree_seconds_bucket{job="synod",le="+Inf"}'
        values: '0+9x20'
      - series: 'grpc_server_handled_total{job="synod",grpc_service="synod.once.v1.KV",grpc_code="Unavailable"}'
        values: '0+9x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodSlowDisk"}', value: 1 }
          - { labels: '{alertname="SynodSlowAgreement"}', value: 1 }
          - { labels: '{alertname="SynodCallsFailing"}', value: 1 }
  - name: exhausted resources
    interval: 1m
    input_series:
      - series: 'synod_disk_full{job="synod"}'
        values: '1x20'
      - series: 'synod_disk_free_bytes{job="synod"}'
        values: '1x20'
      - series: 'synod_disk_size_bytes{job="synod"}'
        values: '100x20'
      - series: 'synod_quota_used_bytes{job="synod"}'
        values: '90x20'
      - series: 'synod_quota_bytes{job="synod"}'
        values: '100x20'
      - series: 'nodejs_heap_size_total_bytes{job="synod"}'
        values: '90x20'
      - series: 'nodejs_heap_size_limit_bytes{job="synod"}'
        values: '100x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodDiskFull"}', value: 1 }
          - { labels: '{alertname="SynodDiskAlmostFull"}', value: 1 }
          - { labels: '{alertname="SynodQuotaAlmostReached"}', value: 1 }
          - { labels: '{alertname="SynodHeapAlmostFull"}', value: 1 }
  - name: a prefix near its quota
    interval: 1m
    input_series:
      - series: 'synod_prefix_quota_used{job="synod",prefix="a/",resource="keys"}'
        values: '95x5'
      - series: 'synod_prefix_quota_limit{job="synod",prefix="a/",resource="keys"}'
        values: '100x5'
      - series: 'synod_prefix_quota_used{job="synod",prefix="a/",resource="bytes"}'
        values: '9500x5'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="SynodPrefixQuotaAlmostReached"}', value: 1 }
  - name: a migration that is not confirmed
    interval: 1m
    input_series:
      - series: 'synod_leases_held{job="synod"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodLeasesHeld"}', value: 1 }
  - name: a trial that has found a difference, and stopped
    interval: 1m
    input_series:
      - series: 'synod_trial_contact_timestamp_seconds{job="synod"}'
        values: '0x20'
      - series: 'synod_trial_mismatches_total{job="synod"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodTrialStalled"}', value: 1 }
          - { labels: '{alertname="SynodTrialMismatch"}', value: 1 }
  - name: comparisons that keep failing
    interval: 1m
    input_series:
      - series: 'synod_trial_failed_comparisons{job="synod"}'
        values: '1x30 0 1x70'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 100m
        exp_samples:
          - { labels: '{alertname="SynodTrialUnproven"}', value: 1 }
  - name: backups that stop
    interval: 1m
    input_series:
      - series: 'synod_backup_timestamp_seconds{job="synod"}'
        values: '0+60x10 600x10'
      - series: 'synod_backup_interval_seconds{job="synod"}'
        values: '60x21'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodBackupTooOld"}', value: 1 }
  - name: an archive that stops
    interval: 1m
    input_series:
      - series: 'synod_archive_timestamp_seconds{job="synod"}'
        values: '0+60x10 600x10'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodArchiveBehind"}', value: 1 }
  - name: trails that fail, overflow, lose records in a crash, or only begin late
    interval: 1m
    input_series:
      - series: 'synod_trail_failing{job="synod",instance="full"}'
        values: '0x9 1x60'
      - series: 'synod_trail_gaps_total{job="synod",instance="slow",reason="overflow"}'
        values: '0x9 1x60'
      - series: 'synod_trail_gaps_total{job="synod",instance="emptied",reason="altered"}'
        values: '0x9 1x60'
      - series: 'synod_trail_displaced_files_total{job="synod",instance="crowded"}'
        values: '0x9 1x60'
      - series: 'synod_trail_gaps_total{job="synod",instance="crashed",reason="crash"}'
        values: '0x9 1x60'
      - series: 'process_start_time_seconds{job="synod",instance="crashed"}'
        values: '0x9 600x60'
      - series: 'synod_trail_gaps_total{job="synod",instance="new",reason="start"}'
        values: '0x9 1x60'
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (instance) (ALERTS{alertname="SynodTrailIncomplete",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{instance="full"}', value: 1 }
          - { labels: '{instance="slow"}', value: 1 }
          - { labels: '{instance="emptied"}', value: 1 }
          - { labels: '{instance="crowded"}', value: 1 }
          - { labels: '{instance="crashed"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{instance="full"}', value: 1 }
  - name: a target that fails during a move
    interval: 1m
    input_series:
      - series: 'synod_shards_leaving{job="synod"}'
        values: '1x20'
      - series: 'synod_shards_unserved{job="synod"}'
        values: '1x20'
      - series: 'synod_shard_map_version{job="synod"}'
        values: '7x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodMoveStuck"}', value: 1 }
          - { labels: '{alertname="SynodShardUnserved"}', value: 1 }
  - name: different states
    interval: 1m
    input_series:
      - series: 'synod_digest_checks_total{job="synod",result="mismatch"}'
        values: '0x9 1x10'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodStatesDiffer"}', value: 1 }
  - name: a replica that has diverged and stopped
    interval: 1m
    input_series:
      - series: 'synod_peer_diverged{job="synod",instance="a",peer="3"}'
        values: '0x9 1x10'
      - series: 'synod_peer_diverged{job="synod",instance="b",peer="3"}'
        values: '0x9 1x10'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodStatesDiffer"}', value: 1 }
  - name: a voter that is in contact, but stays behind
    interval: 1m
    input_series:
      - { series: 'synod_voters{job="synod",instance="a"}', values: '3x20' }
      - { series: 'synod_voters_in_contact{job="synod",instance="a"}', values: '3x20' }
      - { series: 'synod_voters_current{job="synod",instance="a"}', values: '2x20' }
      - { series: 'synod_serving{job="synod",instance="a"}', values: '1x20' }
      - { series: 'synod_voters{job="synod",instance="behind"}', values: '3x20' }
      - { series: 'synod_voters_current{job="synod",instance="behind"}', values: '3x20' }
      - { series: 'synod_serving{job="synod",instance="behind"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodNoFailureTolerated"}', value: 1 }
          - { labels: '{alertname="SynodReplicaNotServing"}', value: 1 }
  - name: an old certificate
    interval: 1m
    input_series:
      - series: 'synod_certificate_expiry_timestamp_seconds{job="synod"}'
        values: '86400x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SynodCertificateExpiring"}', value: 1 }
