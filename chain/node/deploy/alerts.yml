# Alert rules for Prometheus. What to do about each is in docs/guides/operations.md, under its name.
# Scrape each node's /metrics as job "tensorchain". Where tokens are required, give Prometheus one with the read role.
groups:
  - name: tensorchain
    rules:
      - alert: TensorchainNodeDown
        expr: up{job="tensorchain"} == 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} is down" }
      - alert: TensorchainNoLeader
        # Those that still hear a leader without a quorum know one; where no node answers, nothing else is known.
        expr: >-
          max by (job) (tensorchain_raft_leader_known) == 0 or
          (min by (job) (tensorchain_raft_quorum_acked_seconds) > 5 and count by (job) (tensorchain_raft_leader_known) > 1)
          or sum by (job) (up{job="tensorchain"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations: { summary: "no leader has a quorum; writes fail" }
      - alert: TensorchainNodeWithoutLeader
        expr: tensorchain_raft_leader_known == 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has no leader" }
      - alert: TensorchainLeaderChanges
        expr: increase(tensorchain_raft_leader_changes_total[10m]) > 3
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} saw the leader change {{ $value }} times in 10 minutes" }
      - alert: TensorchainMemberSilent
        expr: tensorchain_raft_last_contact_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "member {{ $labels.peer }} has not responded to the leader for {{ $value }} s" }
      - alert: TensorchainMemberFailed
        expr: tensorchain_gossip_members{state="failed"} > 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} sees {{ $value }} members as failed" }
      - alert: TensorchainPartitioned
        expr: tensorchain_gossip_partition{status="quorum_reachable"} == 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} reaches no quorum; its CRDT store still takes writes" }
      - alert: TensorchainGossipRefused
        expr: >-
          increase(tensorchain_crdt_entries_refused_total[5m]) + increase(tensorchain_crdt_messages_refused_total[5m])
          + increase(tensorchain_gossip_packets_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} keeps refusing what a member sends; check the clocks" }
      - alert: TensorchainClocksDiffer
        expr: abs(tensorchain_gossip_clock_offset_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "the clock of {{ $labels.peer }} is {{ $value }} s ahead of {{ $labels.instance }}" }
      - alert: TensorchainHealingStalls
        expr: tensorchain_crdt_healing == 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "the CRDT store of {{ $labels.instance }} has been healing for 10 minutes" }
      - alert: TensorchainCrdtStoreFills
        expr: tensorchain_crdt_used_ratio > 0.9
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "the CRDT store of {{ $labels.instance }} will soon be too full for writes" }
      - alert: TensorchainLogReverted
        expr: tensorchain_raft_log_reverted == 1
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has lost log entries that it acknowledged; transfer leadership so that it catches up" }
      - alert: TensorchainForked
        expr: tensorchain_members_forked > 0
        labels: { severity: critical }
        annotations: { summary: "the chain of {{ $labels.instance }} differs from another member's; keep every data directory" }
      - alert: TensorchainStorageFault
        expr: tensorchain_storage_fault == 1
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} cannot use its files; save its data before you stop it" }
      - alert: TensorchainIndexDamaged
        expr: tensorchain_index_damaged == 1
        labels: { severity: critical }
        annotations: { summary: "the index of {{ $labels.instance }} is damaged; restart the node to rebuild it" }
      - alert: TensorchainEntriesLost
        expr: tensorchain_raft_entries_lost == 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has lost log entries and may not vote; start the other voters" }
      - alert: TensorchainQuorumFull
        expr: tensorchain_raft_quorum_full == 1
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} refuses writes because no quorum has disk space" }
      - alert: TensorchainBlocksDamaged
        expr: tensorchain_blocks_damaged > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has damaged blocks that it cannot repair" }
      - alert: TensorchainBlocksRepaired
        # The second half sees a repair during the start, before the first scrape.
        expr: increase(tensorchain_blocks_repaired_total[1h]) > 0 or (tensorchain_blocks_repaired_total > 0 unless tensorchain_blocks_repaired_total offset 1h > 0)
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has repaired damaged blocks; check its disk" }
      - alert: TensorchainRoundTripTooLong
        expr: max without (peer) (tensorchain_raft_round_trip_seconds) > 1.1 * tensorchain_raft_round_trip_limit_seconds
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} measures a round trip of {{ $value }} s, more than its timing allows" }
      - alert: TensorchainMemberLags
        expr: tensorchain_raft_follower_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "member {{ $labels.peer }} is {{ $value }} entries behind" }
      - alert: TensorchainAppliesSlowly
        expr: tensorchain_raft_commit_index - tensorchain_raft_applied_index > 1000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has {{ $value }} entries to apply" }
      - alert: TensorchainSlowCommits
        expr: >-
          histogram_quantile(0.99, sum by (le, instance) (rate(tensorchain_block_commit_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "p99 commit latency is {{ $value }} s on {{ $labels.instance }}" }
      - alert: TensorchainSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (le, instance) (rate(tensorchain_wal_sync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "Raft log syncs take {{ $value }} s on {{ $labels.instance }}" }
      - alert: TensorchainDiskFull
        expr: tensorchain_disk_used_ratio >= 1
        labels: { severity: critical }
        annotations: { summary: "the disk of {{ $labels.instance }} is full; as leader it refuses writes" }
      - alert: TensorchainDiskFills
        expr: tensorchain_disk_used_ratio > 0.9
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "the disk of {{ $labels.instance }} will soon be too full for writes" }
      # Seconds until 95 %, the default of disk_limit_percent, at the rate of the past day.
      - alert: TensorchainDiskWillFill
        expr: (0.95 - tensorchain_disk_used_ratio) / (deriv(tensorchain_disk_used_ratio[1d]) > 0) < 14 * 86400
        for: 6h
        labels: { severity: warning }
        annotations: { summary: "the disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }} at the current rate" }
      - alert: TensorchainPruningStalls
        expr: tensorchain_pruning > 0
        for: 6h
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} still has files from below the horizon of shard {{ $labels.shard }}" }
      - alert: TensorchainPruningFails
        expr: tensorchain_pruning_stalled > 0
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} cannot prune; its health check pruning_stalled says why" }
      - alert: TensorchainHistoryMissing
        expr: tensorchain_history_missing_blocks > 0
        for: 24h
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has not yet fetched the older blocks of shard {{ $labels.shard }}" }
      - alert: TensorchainLogGrows
        expr: tensorchain_wal_size_bytes > 8589934592
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "the Raft log of {{ $labels.instance }} has {{ $value }} bytes" }
      - alert: TensorchainNoSnapshot
        expr: tensorchain_raft_last_log_index - tensorchain_snapshot_index > 100000
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has written no snapshot for {{ $value }} entries" }
      - alert: TensorchainFinalityStalls
        # 1000 is the default of checkpoint_every; change both together.
        expr: >-
          tensorchain_chain_height - tensorchain_chain_finalized_height >= 1000
          and changes(tensorchain_chain_finalized_height[5m]) == 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "no quorum has signed the last {{ $value }} blocks of {{ $labels.instance }}" }
      - alert: TensorchainWritesWait
        expr: tensorchain_write_queue_ratio > 0.5
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} is overloaded with writes" }
      - alert: TensorchainConnectionsRefused
        expr: increase(tensorchain_http_connections_refused_total[5m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} refuses connections: too many are open" }
      - alert: TensorchainCertificateExpires
        expr: (tensorchain_tls_certificate_expiry_timestamp_seconds - time()) / 86400 < 14
        labels: { severity: warning }
        annotations: { summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanize }} days" }
      - alert: TensorchainServerErrors
        expr: >-
          sum by (instance) (rate(tensorchain_http_requests_total{status=~"5.."}[5m]))
          / sum by (instance) (rate(tensorchain_http_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanizePercentage }} of the responses of {{ $labels.instance }} are errors" }
      - alert: TensorchainManyConflicts
        expr: >-
          sum by (job) (rate(tensorchain_conflicts_total[10m]))
          / (sum by (job) (rate(tensorchain_conflicts_total[10m]))
          + sum by (job) (rate(tensorchain_block_commit_duration_seconds_count[10m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanizePercentage }} of the writes are refused for a conflict" }
      - alert: TensorchainDeviceFaults
        expr: >-
          increase(tensorchain_kernel_fallback_total{reason!~"no_version|too_wide|too_few|slower|not_ready|absent|out_of_memory"}[5m]) > 0
        labels: { severity: warning }
        annotations: { summary: "the GPU of {{ $labels.instance }} failed ({{ $labels.reason }}); it fell back to the CPU" }
      - alert: TensorchainLogLinesDropped
        expr: increase(tensorchain_log_lines_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} drops log lines because they are not read" }
      - alert: TensorchainFewDescriptors
        expr: process_open_fds{job="tensorchain"} / process_max_fds{job="tensorchain"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors" }
