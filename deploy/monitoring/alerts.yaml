# Alert rules for Prometheus. They expect one job for each cluster, with a name that begins with "synod".
groups:
  - name: synod
    rules:
      - alert: SynodNotServing
        expr: count by (job) (up{job=~"synod.*"}) unless on (job) synod_serving == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No replica of {{ $labels.job }} is serving.'
          description: Run synod status. Start the stopped replicas with their data directories, or restore the network.
      - alert: SynodNoFailureTolerated
        expr: |
          max by (job) (synod_voters_in_contact - floor((synod_voters > 2) / 2)) == 1
          or max by (job) (synod_voters_current - floor((synod_voters > 2) / 2) and synod_serving == 1) == 1
          or max by (job) (synod_has_backup) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'One more failure will make {{ $labels.job }} unavailable.'
          description: synod status names the replica that is missing or behind. Start or repair it, or replace it with synod member replace.
      - alert: SynodTwoVoters
        expr: max by (job) (synod_voters) == 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has only two voters, so the failure of either one will make it unavailable.'
          description: Run synod member list. Promote a learner with synod member add or etcdctl member promote, or add a third member.
      - alert: SynodReplicaDown
        expr: up{job=~"synod.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not responding.'
          description: Check its log, then restart it with its data directory.
      - alert: SynodReplicaNotServing
        expr: synod_serving == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is running but not serving.'
          description: Its /health endpoint reports the reason.
      - alert: SynodPeerUnreachable
        expr: synod_peer_in_contact == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach replica {{ $labels.peer }}.'
          description: If both are running, check the network and the peer certificates.
      - alert: SynodFrequentElections
        expr: max by (job) (changes(synod_leader_round[15m])) > 4
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of {{ $labels.job }} is changing frequently.'
          description: Check for high CPU load and packet loss, or raise --election-timeout.
      - alert: SynodSlowMember
        expr: max by (job, peer) (max_over_time(synod_peer_slow[1m])) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          # The cause can change. As a label, each change would restart the five minutes.
          summary: >-
            Replica {{ $labels.peer }} of {{ $labels.job }} responds more slowly than the others. Likely cause:
            {{ range printf `topk(1, sum_over_time(synod_peer_slow{job=%q, peer=%q}[5m]))` $labels.job $labels.peer | query }}{{ .Labels.cause }}{{ end }}.
          description: For cpu, check its CPU limit. For network, check its link for packet loss and saturation. For load, run synod top.
      - alert: SynodReplicaBehind
        expr: synod_behind_slots > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is lagging behind its peers.'
          description: Check its disk, CPU and network.
      - alert: SynodMemberChangeStuck
        expr: max by (job) (synod_voters_settled) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A membership change in {{ $labels.job }} has not completed.'
          description: Run synod member list, and start the replicas that the change needs.
      - alert: SynodCallsFailing
        expr: |
          sum by (job) (rate(grpc_server_handled_total{job=~"synod.*", grpc_service=~"synod.kv.v1.KVService|etcdserverpb.KV|synod.once.v1.KV", grpc_method!="Pipeline",
            grpc_code=~"Unknown|DeadlineExceeded|ResourceExhausted|Internal|Unavailable"}[5m]))
          / sum by (job) (rate(grpc_server_handled_total{job=~"synod.*", grpc_service=~"synod.kv.v1.KVService|etcdserverpb.KV|synod.once.v1.KV", grpc_method!="Pipeline"}[5m]))
          > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'More than 5% of requests to {{ $labels.job }} are failing.'
          description: ResourceExhausted means overload or a full disk. For other codes, run synod status.
      - alert: SynodSlowAgreement
        expr: histogram_quantile(0.99, rate(synod_agree_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Writes at {{ $labels.instance }} are slow to reach a majority.'
          description: Compare the sync times of all replicas. If they are short, check the network.
      - alert: SynodSlowDisk
        expr: |
          histogram_quantile(0.99, rate(synod_sync_seconds_bucket[5m])) > 0.25
          or synod_sync_running_seconds > 5
          or synod_disk_hanging == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow or stalled.'
          description: Move other load off the disk, or replace the replica.
      - alert: SynodDiskAlmostFull
        expr: synod_disk_free_bytes / synod_disk_size_bytes < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is more than 90% full.'
          description: Free disk space, but do not delete anything in the data directory.
      - alert: SynodDiskFull
        expr: synod_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full, so the replica cannot vote.'
          description: Free disk space, but do not delete anything in the data directory. No restart is needed.
      - alert: SynodQuotaAlmostReached
        expr: synod_quota_used_bytes / (synod_quota_bytes > 0) > 0.85
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has used most of its quota, above which writes are rejected.'
          description: synod du shows what takes the space. Delete keys, or raise --quota-backend-bytes on all members. With --keep-history, a retention or synod etcd, the history counts too, and synod compact current discards it.
      - alert: SynodPrefixQuotaAlmostReached
        expr: max by (job, prefix, resource) (synod_prefix_quota_used / synod_prefix_quota_limit) > 0.9
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The prefix {{ $labels.prefix }} has used most of its quota of {{ $labels.resource }}, above which its writes are rejected.'
          description: synod top shows which clients write there, and which are held back. Delete keys, or raise the limit with synod quota set.
      - alert: SynodBackupTooOld
        expr: time() - synod_backup_timestamp_seconds > 2 * synod_backup_interval_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has saved no backup for two intervals.'
          description: The log event backup-failed has the cause. Check the space and the permissions of --backup-dir.
      - alert: SynodArchiveBehind
        expr: time() - synod_archive_timestamp_seconds > 15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} archives no revisions, so the last minutes cannot be restored.'
          description: The log events archive-failed and backup-failed have the cause. Check the space and the speed of --backup-dir.
      - alert: SynodTrailIncomplete
        # A crash declares its gap before the first scrape of the new process, so that counter begins above 0.
        expr: >-
          min_over_time(synod_trail_failing[1m]) == 1
          or max without (reason) (increase(synod_trail_gaps_total{reason=~"overflow|snapshot|altered"}[30m])) > 0
          or increase(synod_trail_displaced_files_total[30m]) > 0
          or (max without (reason) (synod_trail_gaps_total{reason="crash"}) > 0 and time() - process_start_time_seconds < 1800)
        labels: { severity: warning }
        annotations:
          summary: 'The audit trail of {{ $labels.instance }} cannot be written, or has lost changes.'
          description: The log events trail-failed, trail-gap and trail-pruned have the cause. Check the space and the speed of --trail-dir.
      - alert: SynodMoveStuck
        expr: >-
          increase(synod_shard_moves_total{outcome="cancelled"}[10m]) > 5
          or (synod_shards_leaving > 0 and changes(synod_shard_map_version[10m]) == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A move from the group of {{ $labels.instance }} makes no progress.'
          description: Run synod shard list, and synod status at its target. The move continues when both groups serve.
      - alert: SynodShardUnserved
        expr: synod_shards_unserved > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The group of {{ $labels.instance }} has released a shard that no other group has confirmed.'
          description: Bring back the target that synod shard list names, and group 1.
      - alert: SynodHeapAlmostFull
        # Whole pages count against the limit, so a process can abort with less than 70% in use.
        expr: nodejs_heap_size_total_bytes / nodejs_heap_size_limit_bytes{job=~"synod.*"} > 0.75
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is running out of heap memory.'
          description: Delete keys, or raise --max-old-space-size in NODE_OPTIONS.
      - alert: SynodStatesDiffer
        # A replica that differs from a majority exits before a scrape, so its peers report it. Without a majority, all keep running.
        expr: max by (job, peer) (synod_peer_diverged) == 1 or increase(synod_digest_checks_total{result="mismatch"}[1h]) > 0
        for: 0m
        labels: { severity: critical }
        annotations:
          summary: >-
            The state of {{ if $labels.peer }}replica {{ $labels.peer }} of {{ $labels.job }}{{ else }}{{ $labels.instance }}{{ end }}
            does not match that of a majority.
          description: >-
            If the replica has stopped, check the memory and the disk of its machine, and start it once with --rebuild.
            Otherwise stop writing, and copy all data directories before any repair.
      - alert: SynodLeasesHeld
        expr: max by (job) (synod_leases_held) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The leases that {{ $labels.job }} has imported from etcd cannot expire, so a client that fails keeps its locks.'
          description: Stop etcd so that it cannot restart, and then run synod migrate --confirm.
      - alert: SynodTrialStalled
        expr: time() - max by (job) (synod_trial_contact_timestamp_seconds) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The copy in {{ $labels.job }} no longer follows etcd.'
          description: Check that synod migrate --follow runs, and read its output.
      - alert: SynodTrialUnproven
        expr: max by (job) (synod_trial_failed_comparisons) > 0
        for: 60m
        labels: { severity: warning }
        annotations:
          summary: 'The copy in {{ $labels.job }} cannot be compared with etcd.'
          description: The output of synod migrate --follow names the replica and the error.
      - alert: SynodTrialMismatch
        expr: max by (job) (synod_trial_mismatches_total) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The copy in {{ $labels.job }} has differed from etcd.'
          description: Unless etcd was restored, do not move. The output of synod migrate --follow names the key.
      - alert: SynodCertificateExpiring
        expr: synod_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires within 14 days.'
          description: Replace its files. No restart is needed.
