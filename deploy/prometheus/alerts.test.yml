# Each alert is quiet at first, and later fires for the faulty series only. Run: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: UnumNotScraped
    interval: 1m
    input_series:
      - {series: 'up{job="unum", instance="a"}', values: 1 1 1 stale}
    alert_rule_test:
      - {alertname: UnumNotScraped, eval_time: 7m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumNotScraped", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{job="unum", severity="warning"}', value: 1}

  - name: UnumReplicaDown
    interval: 1m
    input_series:
      - {series: 'up{job="unum", instance="bad"}', values: 1 0x9}
      - {series: 'up{job="unum", instance="good"}', values: 1x9}
      - {series: 'up{job="unum", instance="restarted"}', values: 1 1 1 0 1 1}
      - {series: 'up{job="other", instance="other"}', values: 0x9}
    alert_rule_test:
      - {alertname: UnumReplicaDown, eval_time: 1m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumReplicaDown", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="warning"}', value: 1}

  - name: UnumAllReplicasDown
    interval: 1m
    input_series:
      - {series: 'up{job="unum", instance="a"}', values: 0x9}
      - {series: 'up{job="unum", instance="b"}', values: 1 1 1 0x9}
    alert_rule_test:
      - {alertname: UnumAllReplicasDown, eval_time: 2m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumAllReplicasDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{job="unum", severity="critical"}', value: 1}

  - name: UnumNoLeader
    interval: 1m
    input_series:
      - {series: 'unum_alarms{job="unum", instance="bad", alarm="no_leader"}', values: 0 1x9}
      - {series: 'unum_alarms{job="unum", instance="good", alarm="no_leader"}', values: 0x9}
      - {series: 'unum_alarms{job="unum", instance="good", alarm="silent"}', values: 1x9}
    alert_rule_test:
      - {alertname: UnumNoLeader, eval_time: 1m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumNoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alarm="no_leader", instance="bad", job="unum", severity="critical"}', value: 1}

  - name: UnumDiskFull
    interval: 1m
    input_series:
      - {series: 'unum_alarms{job="unum", instance="bad", alarm="disk_full"}', values: 0 1x9}
      - {series: 'unum_alarms{job="unum", instance="good", alarm="disk_full"}', values: 0x9}
      - {series: 'unum_alarms{job="unum", instance="good", alarm="silent"}', values: 1x9}
    alert_rule_test:
      - {alertname: UnumDiskFull, eval_time: 1m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumDiskFull", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alarm="disk_full", instance="bad", job="unum", severity="critical"}', value: 1}

  - name: UnumAlarm
    interval: 1m
    input_series:
      - {series: 'unum_alarms{job="unum", instance="bad", alarm="slow_disk"}', values: 0 1x9}
      - {series: 'unum_alarms{job="unum", instance="good", alarm="slow_disk"}', values: 0x9}
      - {series: 'unum_alarms{job="unum", instance="covered", alarm="no_leader"}', values: 1x9}
      - {series: 'unum_alarms{job="unum", instance="covered", alarm="disk_full"}', values: 1x9}
    alert_rule_test:
      - {alertname: UnumAlarm, eval_time: 1m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumAlarm", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alarm="slow_disk", instance="bad", job="unum", severity="warning"}', value: 1}

  - name: UnumCertificateExpiring
    interval: 1m
    input_series:
      - {series: 'unum_certificate_expiry_timestamp_seconds{job="unum", instance="bad"}', values: 604950x9}
      - {series: 'unum_alarms{job="unum", instance="bad", alarm="certificate_ends"}', values: 1x9}
      - {series: 'unum_certificate_expiry_timestamp_seconds{job="unum", instance="in-20-days"}', values: 1728000x9}
      - {series: 'unum_alarms{job="unum", instance="in-20-days", alarm="certificate_ends"}', values: 1x9}
      - {series: 'unum_certificate_expiry_timestamp_seconds{job="unum", instance="short-lived"}', values: 86400x9}
      - {series: 'unum_alarms{job="unum", instance="short-lived", alarm="certificate_ends"}', values: 0x9}
    alert_rule_test:
      - {alertname: UnumCertificateExpiring, eval_time: 2m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumCertificateExpiring", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="critical"}', value: 1}

  - name: UnumFrequentElections
    interval: 1m
    input_series:
      - {series: 'unum_leader_changes_total{job="unum", instance="bad"}', values: 1+1x15}
      - {series: 'unum_leader_changes_total{job="unum", instance="good"}', values: 90x7 92x7}
    alert_rule_test:
      - {alertname: UnumFrequentElections, eval_time: 2m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumFrequentElections", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="warning"}', value: 1}

  - name: UnumReplicationLag
    interval: 1m
    input_series:
      - {series: 'unum_lag_entries{job="unum", instance="bad"}', values: 1001x9}
      - {series: 'unum_unapplied_entries{job="unum", instance="bad-apply"}', values: 1001x9}
      - {series: 'unum_lag_entries{job="unum", instance="good"}', values: 1000x9}
      - {series: 'unum_lag_entries{job="unum", instance="caught-up"}', values: 5000x3 0x9}
    alert_rule_test:
      - {alertname: UnumReplicationLag, eval_time: 4m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumReplicationLag", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="warning"}', value: 1}
          - {labels: '{instance="bad-apply", job="unum", severity="warning"}', value: 1}

  - name: UnumLowDiskSpace
    interval: 1m
    input_series:
      - {series: 'unum_disk_free_bytes{job="unum", instance="bad"}', values: 2147483647x9}
      - {series: 'unum_disk_free_bytes{job="unum", instance="good"}', values: 2147483648x9}
    alert_rule_test:
      - {alertname: UnumLowDiskSpace, eval_time: 4m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumLowDiskSpace", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="warning"}', value: 1}

  - name: UnumFileDescriptorsLow
    interval: 1m
    input_series:
      - {series: 'process_open_fds{job="unum", instance="bad"}', values: 801x9}
      - {series: 'process_max_fds{job="unum", instance="bad"}', values: 1000x9}
      - {series: 'process_open_fds{job="unum", instance="good"}', values: 800x9}
      - {series: 'process_max_fds{job="unum", instance="good"}', values: 1000x9}
    alert_rule_test:
      - {alertname: UnumFileDescriptorsLow, eval_time: 4m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumFileDescriptorsLow", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{instance="bad", job="unum", severity="warning"}', value: 1}

  - name: UnumPushesRejected
    interval: 1m
    input_series:
      - {series: 'unum_pushes_refused_total{job="unum", instance="bad", reason="Refused"}', values: 0+1x15}
      - {series: 'unum_pushes_refused_total{job="unum", instance="once", reason="Refused"}', values: 0 50x15}
    alert_rule_test:
      - {alertname: UnumPushesRejected, eval_time: 9m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumPushesRejected", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{instance="bad", job="unum", reason="Refused", severity="warning"}', value: 1}

  - name: UnumQueryErrors
    interval: 1m
    input_series:
      - {series: 'unum_query_errors_total{job="unum", instance="bad", code="Internal"}', values: 0+1x15}
      - {series: 'unum_query_errors_total{job="unum", instance="once", code="Internal"}', values: 0 50x15}
      - {series: 'unum_query_errors_total{job="unum", instance="typos", code="InvalidArgument"}', values: 0+9x15}
    alert_rule_test:
      - {alertname: UnumQueryErrors, eval_time: 9m, exp_alerts: []}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="UnumQueryErrors", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{code="Internal", instance="bad", job="unum", severity="warning"}', value: 1}
