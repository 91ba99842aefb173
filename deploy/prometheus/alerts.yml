# Prometheus alert rules for Unum. A job named "unum" must scrape every replica; see docs/operate/MONITORING.md#alert-rules.
# Test changes with `promtool test rules alerts.test.yml`.
groups:
  - name: unum
    rules:
      - alert: UnumNotScraped
        expr: absent(up{job="unum"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no Unum targets, so no other Unum alert can fire.
          remedy: Add every replica's HTTP address to a scrape job named unum.

      - alert: UnumReplicaDown
        expr: up{job="unum"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          remedy: Start the replica. If it is running, check --http-listen and --metrics-from.

      - alert: UnumAllReplicasDown
        expr: max without (instance) (up{job="unum"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No replica can be scraped.
          remedy: Run `unum doctor` and start the replicas.

      - alert: UnumNoLeader
        expr: unum_alarms{job="unum", alarm="no_leader"} > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader, so its writes and linearizable reads fail."
          remedy: Run `unum doctor`, then start or reconnect the missing voters.

      - alert: UnumDiskFull
        expr: unum_alarms{job="unum", alarm="disk_full"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has less free disk space than its reserve."
          remedy: Free disk space, or drop tables or nodes.

      - alert: UnumAlarm
        expr: unum_alarms{job="unum", alarm!~"no_leader|disk_full"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} raised the alarm {{ $labels.alarm }}."
          remedy: Run `unum doctor` for the cause and the remedy.

      # The alarm excludes short-lived certificates that an external CA renews on time.
      - alert: UnumCertificateExpiring
        expr: |
          unum_certificate_expiry_timestamp_seconds{job="unum"} - time() < 7 * 86400
          and ignoring (alarm) unum_alarms{job="unum", alarm="certificate_ends"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 7 days."
          remedy: Renew it with `unum cert issue` or your CA.

      - alert: UnumFrequentElections
        expr: increase(unum_leader_changes_total{job="unum"}[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw more than 4 leader changes in 15 minutes."
          remedy: Check CPU load, disk latency and the latency between replicas.

      - alert: UnumReplicationLag
        expr: unum_lag_entries{job="unum"} > 1000 or unum_unapplied_entries{job="unum"} > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than 1,000 log entries behind."
          remedy: Check the replica's CPU, disk and network.

      - alert: UnumLowDiskSpace
        expr: unum_disk_free_bytes{job="unum"} < 2 * 1024^3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 2 GiB of free disk space."
          remedy: Free disk space, or lower ALTER HISTORY SIZE.

      - alert: UnumFileDescriptorsLow
        expr: process_open_fds{job="unum"} / process_max_fds{job="unum"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors."
          remedy: Raise LimitNOFILE, or close idle connections.

      - alert: UnumPushesRejected
        expr: rate(unum_pushes_refused_total{job="unum"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps rejecting pushes ({{ $labels.reason }})."
          remedy: Query cluster_agents and catalog_usage, and read the publishers' logs.

      - alert: UnumQueryErrors
        expr: rate(unum_query_errors_total{job="unum", code=~"Internal|Unavailable|ResourceExhausted"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queries on {{ $labels.instance }} keep failing with {{ $labels.code }}."
          remedy: Read the replica's log, and compare the queries with the limits in the [sql] settings.
