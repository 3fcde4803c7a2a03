# Alert rules for Prometheus. docs/operate/runbook.md explains each symptom and its remedy.
groups:
  - name: merganser
    rules:
      - alert: MerganserNodeDown
        expr: up{job="merganser"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer. Other regions continue; restart the node.'
          runbook: docs/operate/runbook.md#a-region-is-down
      - alert: MerganserNotReady
        expr: merganser_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} runs but serves no clients. Its /readyz shows the reason.'
          runbook: docs/operate/runbook.md#planned-restarts
      - alert: MerganserUnhealthy
        expr: merganser_healthy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports a problem. `merganser status` describes it.'
          runbook: docs/operate/runbook.md
      - alert: MerganserPeerLags
        expr: merganser_peer_lag_seconds > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} has not received the writes of {{ $labels.instance }} for {{ $value | humanizeDuration }}.'
          runbook: docs/operate/runbook.md#a-peer-is-far-behind
      - alert: MerganserReplicasDiffer
        expr: merganser_peer_differs == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} and {{ $labels.peer }} hold different data after the same writes.'
          runbook: docs/operate/runbook.md#replicas-differ
      - alert: MerganserMemoryNearlyFull
        expr: merganser_memory_used_bytes / merganser_memory_limit_bytes > 0.65
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory. From 75 % on, it refuses writes.'
          runbook: docs/operate/runbook.md#memory
      - alert: MerganserRemovalsKept
        expr: merganser_removals_kept > 250000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} keeps {{ $value }} removals for a member that is away. Restart it. Evict it only if it is gone for good.'
          runbook: docs/operate/runbook.md#remove-a-node
      - alert: MerganserDiskFailed
        expr: merganser_disk_failed == 1
        labels: { severity: critical }
        annotations:
          summary: 'New writes of {{ $labels.instance }} are in memory only, because its data folder does not accept data.'
          runbook: docs/operate/runbook.md#data-on-disk
      - alert: MerganserCertificateEnds
        expr: merganser_certificate_end_timestamp_seconds - time() < 10 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}. Replace its file; the node reads it by itself.'
          runbook: docs/operate/runbook.md#a-certificate-ends
      - alert: MerganserInternalErrors
        expr: increase(merganser_internal_errors_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} answered requests with INTERNAL_ERROR. Please report the stack in its log.'
          runbook: docs/operate/runbook.md
      - alert: MerganserPartitionsLost
        expr: merganser_partitions_lost > 0
        labels: { severity: critical }
        annotations:
          summary: 'No member has a copy of {{ $value }} partitions. Requests for their keys fail.'
          runbook: docs/operate/runbook.md#with-partitions
      - alert: MerganserPartitionsUnavailable
        expr: merganser_partitions_unavailable > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} finds no node that serves {{ $value }} partitions. Start their nodes.'
          runbook: docs/operate/runbook.md#with-partitions
      - alert: MerganserPartitionsUnderReplicated
        expr: merganser_partitions_under_replicated > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The region of {{ $labels.instance }} has too few copies of {{ $value }} partitions.'
          runbook: docs/operate/runbook.md#with-partitions
      - alert: MerganserRebalanceStalled
        expr: merganser_partition_moves > 0 and changes(merganser_rebalance_progress_ratio[10m]) == 0 and merganser_partition_moves_paused == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} moves in the region of {{ $labels.instance }} make no progress. Read the status of the receiving nodes.'
          runbook: docs/operate/runbook.md#with-partitions
      - alert: MerganserMovesPaused
        expr: merganser_partition_moves_paused == 1
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: 'Moves are still paused, so the copies of a failed node are not replaced. Run `merganser partitions resume`.'
          runbook: docs/operate/runbook.md#with-partitions
