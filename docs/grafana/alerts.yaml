# Alert rules for Prometheus: name this file under rule_files. What to do is in docs/monitoring.md.
groups:
  - name: tidewire
    rules:
      - alert: TidewireDown
        expr: up{job="tidewire"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: TidewireWritesFail
        expr: tidewire_wal_failing > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no writes for {{ $labels.tree }}"
          description: The disk is full or fails. tidewire status says why.
      - alert: TidewireBehind
        expr: tidewire_lag_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }}{{ $labels.sink }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }} ({{ $labels.tree }})"
          description: The log is kept for it meanwhile, and grows.
      - alert: TidewireNothingFromOrigin
        expr: tidewire_frontier_age_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nothing has come from {{ $labels.origin }} to {{ $labels.instance }} for {{ $value | humanizeDuration }} ({{ $labels.tree }})"
      - alert: TidewireDeadLetters
        expr: tidewire_dead_letters > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} records of {{ $labels.tree }} were set aside on {{ $labels.instance }}"
          description: See tidewire dead-letters list.
      - alert: TidewireMemoryNearlyFull
        expr: tidewire_memory_bytes > 0.9 * (tidewire_memory_limit_bytes > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses nine tenths of its memory; at the limit it refuses values"
      - alert: TidewireCertificateExpires
        expr: tidewire_certificate_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: TidewireTwoClustersOfOneName
        expr: increase(tidewire_own_origin_refused_total[10m]) > 0 or increase(tidewire_two_copies_refused_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Two clusters speak as {{ $labels.origin }}: {{ $labels.instance }} refuses one"
          description: Stop the copy. See docs/recovery.md.
      - alert: TidewireLogGrows
        expr: tidewire_wal_retained_bytes > 10 * 2^30 and deriv(tidewire_wal_retained_bytes[1h]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.tree }} on {{ $labels.instance }} holds {{ $value | humanize1024 }}B and grows"
          description: tidewire status names who holds it.
      - alert: TidewireCollectorFails
        expr: increase(tidewire_gc_passes_total{outcome="failed"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.tree }} on {{ $labels.instance }} cannot be collected"
          description: tidewire gc says why.
