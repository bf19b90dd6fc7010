# Alert rules for Prometheus. They expect one job for each cluster, with a name that begins with "synod".
groups:
  - name: synod
    rules:
      - alert: SynodNotServing
        expr: count by (job) (up{job=~"synod.*"}) unless on (job) synod_serving == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No replica of {{ $labels.job }} serves.'
          description: Run synod status. Start the stopped replicas with their data directories, or restore the network.
      - alert: SynodNoFailureTolerated
        expr: |
          max by (job) (synod_voters_in_contact - floor((synod_voters > 2) / 2)) == 1
          or max by (job) (synod_has_backup) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'One more failure stops {{ $labels.job }}.'
          description: Start the missing replica, or replace it with synod member replace.
      - alert: SynodReplicaDown
        expr: up{job=~"synod.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer.'
          description: Read its log, then start it again with its data directory.
      - alert: SynodReplicaNotServing
        expr: synod_serving == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} runs, but does not serve.'
          description: Its /health has the reason.
      - alert: SynodPeerUnreachable
        expr: synod_peer_in_contact == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach replica {{ $labels.peer }}.'
          description: If both run, check the network and the certificates for peers.
      - alert: SynodFrequentElections
        expr: max by (job) (changes(synod_leader_round[15m])) > 4
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of {{ $labels.job }} changes often.'
          description: Look for busy processors and lost packets, or raise --election-timeout.
      - alert: SynodReplicaBehind
        expr: synod_behind_slots > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not catch up.'
          description: Check its disk, processor and network.
      - alert: SynodMemberChangeStuck
        expr: max by (job) (synod_voters_settled) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A change of the voters of {{ $labels.job }} does not end.'
          description: Run synod member list, and start the replicas that the change needs.
      - alert: SynodCallsFailing
        expr: |
          sum by (job) (rate(grpc_server_handled_total{job=~"synod.*", grpc_service=~"synod.kv.v1.KVService|etcdserverpb.KV", grpc_method!="Pipeline",
            grpc_code=~"Unknown|DeadlineExceeded|ResourceExhausted|Internal|Unavailable"}[5m]))
          / sum by (job) (rate(grpc_server_handled_total{job=~"synod.*", grpc_service=~"synod.kv.v1.KVService|etcdserverpb.KV", grpc_method!="Pipeline"}[5m]))
          > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'More than 5% of the calls to {{ $labels.job }} fail.'
          description: ResourceExhausted means overload or a full disk. For other codes, run synod status.
      - alert: SynodSlowAgreement
        expr: histogram_quantile(0.99, rate(synod_agree_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Writes at {{ $labels.instance }} wait long for a majority.'
          description: Compare the sync times of all replicas. If they are short, check the network.
      - alert: SynodSlowDisk
        expr: |
          histogram_quantile(0.99, rate(synod_sync_seconds_bucket[5m])) > 0.25
          or synod_sync_running_seconds > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow or hangs.'
          description: Move other load off the disk, or replace the replica.
      - alert: SynodDiskAlmostFull
        expr: synod_disk_free_bytes / synod_disk_size_bytes < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is more than 90% full.'
          description: Free space, but delete nothing in the data directory.
      - alert: SynodDiskFull
        expr: synod_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full, so it does not vote.'
          description: Free space, but delete nothing in the data directory. No restart is needed.
      - alert: SynodHeapAlmostFull
        expr: nodejs_heap_size_used_bytes / nodejs_heap_size_limit_bytes{job=~"synod.*"} > 0.85
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} runs out of memory.'
          description: Delete keys, or raise --max-old-space-size in NODE_OPTIONS.
      - alert: SynodStatesDiffer
        expr: increase(synod_digest_checks_total{result="mismatch"}[1h]) > 0
        for: 0m
        labels: { severity: critical }
        annotations:
          summary: 'No majority shares the state of {{ $labels.instance }}.'
          description: Stop writing, and copy all data directories before any repair.
      - alert: SynodCertificateExpiring
        expr: synod_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires within 14 days.'
          description: Replace its files. No restart is needed.
