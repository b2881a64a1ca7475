# Alert rules for a sharded cluster. Load them beside alerts.yml, whose Raft rules watch shard 0.
groups:
  - name: tensorchain-shards
    rules:
      - alert: TensorchainShardNoLeader
        expr: max by (job, shard) (tensorchain_shard_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "shard {{ $labels.shard }} has no leader; its keys, lists and searches are unavailable"
          description: "Start a majority of the voters that `tensorchain shards` lists for it."
      - alert: TensorchainShardMissing
        expr: count by (job) (count by (job, shard) (tensorchain_shard_height)) < max by (job) (tensorchain_shards)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "a shard has no replica on any running node"
          description: "`tensorchain shards` names the nodes that hold it. Start them."
      - alert: TensorchainShardReplicaDown
        expr: sum by (job, shard) (tensorchain_shard_leader_known) < max by (job, shard) (tensorchain_shard_voters)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "a voter of shard {{ $labels.shard }} is down or cut off"
          description: "Start the node, or reassign its replicas with `tensorchain cluster remove`."
      - alert: TensorchainShardApplyLag
        expr: tensorchain_shard_apply_lag_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "shard {{ $labels.shard }} on {{ $labels.instance }} has {{ $value }} entries to apply"
          description: "Check the node's disk and CPU."
      - alert: TensorchainShardFinalityStalls
        # 1000 is the default of checkpoint_every; change both together.
        expr: >-
          tensorchain_shard_height{shard!="0"} - tensorchain_shard_finalized_height >= 1000
          and changes(tensorchain_shard_finalized_height[5m]) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "no quorum has signed the last {{ $value }} blocks of shard {{ $labels.shard }}"
          description: "A majority of its voters must run, with the same checkpoint_every."
      - alert: TensorchainTransactionStuck
        expr: tensorchain_transaction_oldest_prepared_seconds > 30
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "a transaction has held locks on {{ $labels.instance }} for {{ $value }} s"
          description: "`tensorchain tx list` names the shard that decides it. That shard needs a leader."
      - alert: TensorchainLockContention
        expr: >-
          sum by (job) (rate(tensorchain_transaction_deadlocks_total[5m])
          + rate(tensorchain_transaction_lock_timeouts_total[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} transactions a second end in a deadlock or a lock timeout"
          description: "Give keys that change together the same {tag}, so that they need no locks."
