# Prometheus alert rules for Tidewire. List this file under rule_files. docs/reference/metrics.md describes the metrics.
groups:
  - name: tidewire
    rules:
      - alert: TidewireDown
        expr: up{job="tidewire"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
      - alert: TidewireFailing
        expr: tidewire_health{state="failing"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot accept writes"
          description: Run `tidewire status` to see the cause and what to do.
      - alert: TidewireDegraded
        expr: tidewire_health{state="degraded"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs attention"
          description: Run `tidewire status` to see the cause and what to do.
      - alert: TidewireBackupIsOld
        expr: tidewire_backup_age_seconds > 2 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not been backed up for {{ $value | humanizeDuration }}"
          description: Check the job that runs `tidewire backup`. This rule assumes a daily backup.
      - alert: TidewireBackupFails
        expr: tidewire_backup_failing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.instance }} failed"
          description: The previous backup is intact. Run `tidewire backup` to see the cause.
      - alert: TidewireMailboxBlocked
        expr: tidewire_mailbox_blocked > 0 and on (instance, peer) tidewire_mailbox_overdue > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mailbox between {{ $labels.instance }} and {{ $labels.peer }} is blocked ({{ $labels.tree }})"
          description: The mailbox is unavailable, or a bundle is missing or rejected. Run `tidewire status` to see which.
      - alert: TidewireMailboxOverdue
        expr: tidewire_mailbox_overdue > 0 unless on (instance, peer) tidewire_mailbox_blocked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The deliveries between {{ $labels.instance }} and {{ $labels.peer }} are overdue"
          description: Check that the peer is running and that its messages are carried here.
      - alert: TidewireDiskLow
        expr: >-
          tidewire_problems{kind="disk_low"} > 0
          or on (instance) predict_linear(tidewire_disk_free_bytes[1h], 4 * 3600) < tidewire_disk_reserved_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          description: Little is left, or it will last less than four hours. `tidewire gc TREE --dry-run` shows what holds a log.
      - alert: TidewireWritesFail
        expr: tidewire_wal_failing > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot accept writes to tree {{ $labels.tree }}"
          description: The disk is full or failing. Run `tidewire status` to see the cause.
      - alert: TidewireBatchesAcrossTreesFail
        expr: increase(tidewire_cross_tree_batches_total{outcome="failed"}[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Batches across trees are failing on {{ $labels.instance }}"
          description: A tree rejects writes, or the disk is full or failing. Run `tidewire status` to see the cause.
      - alert: TidewireSiteHasNoOwner
        expr: max by (site_id) (tidewire_node_role{role="owner"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node owns the site {{ $labels.site_id }}"
          description: The store is unreachable, or no node can open the site. The logs of the nodes show the cause.
      - alert: TidewireCheckpointsFail
        expr: tidewire_checkpoint_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot store checkpoints"
          description: The journal is growing, and a takeover gets slower. Run `tidewire status` to see the cause.
      - alert: TidewireNodeNeedsAttention
        expr: tidewire_node_problems > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a problem with its store, its lease or a standby"
          description: Run `tidewire status` and `tidewire nodes list` to see the cause.
      - alert: TidewireNoStandby
        expr: tidewire_node_standbys == 0 and on (instance) tidewire_node_role{role="owner"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No standby can take over from {{ $labels.instance }}"
          description: Start another node. Remove this rule if you run a single node on purpose.
      - alert: TidewireRetired
        expr: tidewire_retired > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is retired and accepts no writes"
          description: Stop it, or run `tidewire peers resume` for it on one of the remaining sites.
      # A write may wait for one delivery to a mailbox peer, and its receipt for the next.
      - alert: TidewireBehind
        expr: >-
          tidewire_lag_seconds > 300
          unless tidewire_lag_seconds <= on (instance, peer) group_left () 2 * tidewire_mailbox_expect_every_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }}{{ $labels.sink }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }} ({{ $labels.tree }})"
          description: The log is retained for this peer or sink, and grows until it catches up.
      - alert: TidewireSinkWaitsForOtherSites
        expr: tidewire_sink_waiting_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.sink }} on {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for other sites ({{ $labels.tree }})"
          description: The sink is waiting for its owner, for min_replicas or in a takeover. Run `tidewire sinks list` to see why.
      - alert: TidewireSourceFails
        expr: tidewire_source_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} on {{ $labels.instance }} needs attention ({{ $labels.tree }})"
          description: The tree is falling behind, or the other system cannot discard its changes. Run `tidewire sources list` to see why.
      - alert: TidewireSourceBehind
        expr: tidewire_source_lag_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} on {{ $labels.instance }} is {{ $value | humanizeDuration }} behind ({{ $labels.tree }})"
          description: The source reads more slowly than the other system is written. It halts if that system discards unread changes.
      - alert: TidewireNothingFromOrigin
        expr: >-
          tidewire_frontier_age_seconds > 600
          unless tidewire_frontier_age_seconds <= 2 * tidewire_frontier_expect_every_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has received nothing from {{ $labels.origin }} for {{ $value | humanizeDuration }} ({{ $labels.tree }})"
      - alert: TidewireWritesNotStable
        expr: >-
          tidewire_unconfirmed_age_seconds > 600
          unless tidewire_unconfirmed_age_seconds
          <= on (instance) group_left () 2 * max by (instance) (tidewire_mailbox_expect_every_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes of {{ $labels.origin }} have not reached every site that receives them for {{ $value | humanizeDuration }} ({{ $labels.tree }})"
          description: Run `tidewire status` to see which site lacks them.
      - alert: TidewireDeadLetters
        expr: tidewire_dead_letters > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Tree {{ $labels.tree }} has {{ $value }} dead letters on {{ $labels.instance }}"
          description: Records could not be applied or delivered. Use `tidewire dead-letters list` to see them.
      - alert: TidewireMemoryNearlyFull
        expr: tidewire_memory_bytes > 0.9 * (tidewire_memory_limit_bytes > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is using over 90% of its memory limit, above which writes of values fail"
      - alert: TidewireCertificateExpires
        expr: tidewire_certificate_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: TidewireEdgeSitesOverdue
        expr: tidewire_edge_sites{state="overdue"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} edge sites of {{ $labels.instance }} have been away for longer than their expect_every"
          description: Run `tidewire edges list` to see which. See docs/operate/edge-sites.md.
      - alert: TidewireEdgeChangesPending
        expr: tidewire_edge_sites_pending > 0
        for: 7d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} edge sites of {{ $labels.instance }} have not applied a change for a week"
          description: Run `tidewire edges list` to see which, and why. See docs/operate/edge-sites.md.
      - alert: TidewireEdgeCertificateExpires
        expr: tidewire_edge_certificate_expires_seconds < 60 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of an edge site of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Run `tidewire edges renew '*'`. See docs/operate/edge-sites.md.
      - alert: TidewireTwoClustersOfOneName
        expr: increase(tidewire_own_origin_refused_total[10m]) > 0 or increase(tidewire_two_copies_refused_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Two sites are using the ID {{ $labels.origin }}, and {{ $labels.instance }} is refusing one of them"
          description: Stop the node that is a copy of the other. See docs/operate/runbook.md#a-site-was-copied-or-wiped.
      - alert: TidewireSitesDiffer
        expr: tidewire_differences > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} keys of {{ $labels.tree }} differ between {{ $labels.instance }} and {{ $labels.peer }}"
          description: Run `tidewire verify` to list them. See docs/operate/runbook.md#sites-have-different-data.
      - alert: TidewireNotVerified
        expr: tidewire_last_verified_seconds > 2 * tidewire_verify_interval_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not compared {{ $labels.tree }} with {{ $labels.peer }} for {{ $value | humanizeDuration }}"
          description: Run `tidewire status` to see why the last attempt failed.
      - alert: TidewireLogGrows
        expr: tidewire_wal_retained_bytes > 10 * 2^30 and deriv(tidewire_wal_retained_bytes[1h]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.tree }} on {{ $labels.instance }} has reached {{ $value | humanize1024 }}B and is growing"
          description: Run `tidewire status` to see which peer, sink or reader is retaining the log.
      - alert: TidewireLogExceedsLimit
        expr: tidewire_wal_limit_exceeded_seconds > 1800
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.tree }} on {{ $labels.instance }} has exceeded its {{ $labels.kind }} limit for {{ $value | humanizeDuration }}"
          description: Run `tidewire gc` to trim the log and to see what holds the rest. See docs/operate/retention.md.
      - alert: TidewireCollectorFails
        expr: increase(tidewire_gc_passes_total{outcome="failed"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.tree }} on {{ $labels.instance }} cannot be trimmed"
          description: The log collector is failing. Use `tidewire gc` to see the error.
