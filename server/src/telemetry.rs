//! Process-wide logging and metrics.

use std::io::{IsTerminal, Write};
use std::time::Duration;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tracing_subscriber::EnvFilter;
use unum_common::ticker;
use unum_host::log_writer::LogLines;

/// Upper bounds of the latency histogram buckets, from 250 µs to longer than an election.
const SECONDS_BUCKETS: [f64; 13] =
    [0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];

/// The interval at which recorded samples are drained into histogram buckets.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Shared handles to the process's metrics and log.
#[derive(Debug, Clone)]
pub(crate) struct Telemetry {
    /// Renders the metrics in the Prometheus text format.
    pub metrics: PrometheusHandle,
    /// The log writer.
    pub log: LogLines,
}

/// The output format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Sends the process's logs to `log`. `filter` uses the syntax of `RUST_LOG`: `unum=debug,openraft=warn`.
pub(crate) fn init_logs(filter: &str, format: LogFormat, log: LogLines) -> Result<(), String> {
    let warning = unum_host::log_filter::warning(filter);
    let filter = EnvFilter::try_new(filter).map_err(|e| {
        format!("the log filter {filter:?} is not valid: {e}; use a level such as info, and 2>FILE for a log file")
    })?;
    if let Some(warning) = warning {
        // A failed write to stderr cannot be reported.
        let _ = writeln!(std::io::stderr(), "warning: {warning}");
    }
    let builder =
        tracing_subscriber::fmt().with_env_filter(filter).with_ansi(std::io::stderr().is_terminal()).with_writer(log);
    match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    }
    .map_err(|e| format!("logging is already initialized: {e}"))
}

/// The name and help text of every metric.
const METRICS: &[(&str, &str)] = &[
    ("process_max_fds", "Limit on open file descriptors, including connections"),
    ("process_open_fds", "Number of open file descriptors"),
    ("process_resident_memory_bytes", "Resident memory of the process, in bytes"),
    ("process_threads", "Number of threads in the process"),
    ("unum_analysis_cpu_seconds", "CPU time of one continuous analysis of incidents, in seconds"),
    ("unum_audit_lines_lost_total", "Audit entries that could not be written to the --audit-log destination"),
    ("unum_audited_total", "Audited operations, by outcome"),
    ("unum_catalog_bytes", "Size of the data in the catalog, in bytes"),
    ("unum_certificate_expiry_timestamp_seconds", "Unix time at which this replica's certificate expires"),
    ("unum_connections_refused_total", "Connections rejected because a connection limit was reached"),
    ("unum_alarms", "Active alarms on this replica, by name; see docs/operate/MONITORING.md"),
    ("unum_presence_streams", "Presence streams that this replica watches"),
    ("unum_live_followers", "Followers of live queries on this replica"),
    ("unum_live_queries", "Distinct live queries on this replica"),
    ("unum_live_result_bytes", "Memory held by the results of live queries"),
    ("unum_live_runs_total", "Runs of live queries"),
    ("unum_stores_written_anew_total", "Store compactions performed to reclaim disk space"),
    ("unum_disk_exhausted", "1 if pushes are rejected because free disk space is below the reserve, otherwise 0"),
    ("unum_disk_free_bytes", "Free space on the data directory's file system, in bytes"),
    ("unum_disk_used_bytes", "Size of the data directory, in bytes"),
    ("unum_disk_written_bytes_total", "Bytes written to disk by the process, as reported by the kernel"),
    ("unum_has_leader", "1 if this replica knows the current leader, otherwise 0"),
    ("unum_history_fetched_bytes_total", "Bytes of history files copied from other replicas"),
    ("unum_history_age_seconds", "Time covered by the consecutive history samples up to the latest, in seconds"),
    ("unum_history_bytes", "Size of this replica's history files"),
    ("unum_history_limit_bytes", "The SIZE of the history policy"),
    ("unum_history_lost_samples", "Retained history samples whose files no replica has"),
    ("unum_history_retention_seconds", "The RETENTION of the history policy, in seconds"),
    ("unum_history_retention_unmet", "1 while history samples expire before RETENTION"),
    ("unum_history_table_bytes", "Size of each of the ten largest tables in this replica's history"),
    ("unum_history_underived_files", "Files of stored counter increases that this replica has yet to build"),
    ("unum_history_write_seconds", "Time to write one history sample, in seconds"),
    ("unum_illegal_entries_total", "Raft log entries ignored because they held an invalid command"),
    ("unum_lag_entries", "Raft log entries by which this replica lags the leader"),
    ("unum_leader_changes_total", "Leader changes observed by this replica"),
    ("unum_log_bytes", "Size of the retained Raft log entries, in bytes"),
    ("unum_log_lines_lost_total", "Log lines dropped because the log output was blocked"),
    ("unum_node_write_entries_total", "Raft log entries that this replica proposed or forwarded for node writes"),
    ("unum_node_writes_refused_total", "Node writes rejected because their queue was full or they timed out in it"),
    (
        "unum_node_writes_total",
        "Registrations, releases, reports and sealing keys proposed or forwarded by this replica",
    ),
    ("unum_nodes", "Number of nodes in the catalog"),
    ("unum_notifications_total", "Requests to alert destinations, by outcome"),
    ("unum_overload_refusals_total", "Calls and TLS handshakes shed because this replica was overloaded, by call"),
    ("unum_pace", "Factor by which nodes are asked to lengthen their intervals; 1 unless the cluster is overloaded"),
    ("unum_plans_total", "Statements, by whether the plan was newly built (now) or cached (before)"),
    ("unum_push_batches_total", "Push batches proposed by this replica, one Raft log entry each"),
    ("unum_push_deltas_total", "Tables that this replica proposed or forwarded as deltas"),
    ("unum_push_fallbacks_total", "Pushes that had to be resent in full"),
    ("unum_push_received_bytes_total", "Bytes of push messages received from clients"),
    ("unum_pushes_late_total", "Pushes rejected because they timed out in the queue"),
    ("unum_pushes_refused_total", "Rejected pushes, by reason"),
    ("unum_pushes_repeated_total", "Unchanged pushes acknowledged without a Raft log entry"),
    ("unum_pushes_total", "Pushes proposed by this replica"),
    ("unum_queries_ended_for_memory_total", "Queries cancelled because sql.queries_memory_bytes_max was exceeded"),
    ("unum_queries_total", "Queries received, by whether execution started"),
    ("unum_query_errors_total", "Failed queries, by gRPC status code"),
    ("unum_query_threads_held_total", "Times that a query did not release its thread in time"),
    ("unum_queue_delay_seconds", "How long pushes waited for each other in the last second, in seconds"),
    ("unum_raft_is_leader", "1 if this replica is the leader, otherwise 0"),
    ("unum_raft_snapshots_asked_total", "Raft snapshot builds started"),
    ("unum_raft_snapshots_installed_total", "Raft snapshots received from a leader and installed"),
    ("unum_raft_term", "Current Raft term of this replica"),
    ("unum_read_barrier_seconds", "Time that linearizable reads waited at the read barrier, in seconds"),
    ("unum_read_barriers_total", "Reads confirmed by the read barrier"),
    ("unum_read_indexes_total", "Read barrier rounds confirmed by this replica as leader, by confirmation method"),
    ("unum_read_rounds_total", "Read barrier rounds run by this replica"),
    ("unum_refusals_held_total", "Refusals sent late and with a longer retry delay, to slow down retries"),
    ("unum_replica_messages_refused_total", "Peer messages rejected as invalid"),
    ("unum_revision", "Index of the last Raft log entry applied by this replica"),
    ("unum_rules_reused_total", "Rule evaluations that reused the previous rows, because the inputs were unchanged"),
    ("unum_rules_round_seconds", "Time to evaluate all rules once, in seconds"),
    ("unum_rules_unhealthy", "Enabled rules that failed, were truncated or have not run, by status"),
    ("unum_slow_queries_total", "Queries that reached sql.slow_query_threshold_ms"),
    ("unum_storage_sync_seconds", "Disk sync latency, in seconds"),
    ("unum_storage_write_seconds", "Store write latency, in seconds"),
    ("unum_tables", "Number of tables in the catalog"),
    ("unum_unapplied_entries", "Entries in this replica's Raft log that are not yet applied"),
    (
        "unum_unfinished_tables_dropped_total",
        "Multipart table uploads discarded because the remaining parts did not arrive",
    ),
];

/// Installs the global metrics recorder, and returns the handle that renders Prometheus text. Call it only once.
pub(crate) fn init_metrics() -> Result<PrometheusHandle, String> {
    let metrics = recorder()?;
    for (name, what) in METRICS {
        // The exporter looks up help texts by name, so this also works for counters and histograms.
        metrics::describe_gauge!(*name, *what);
    }
    Ok(metrics)
}

fn recorder() -> Result<PrometheusHandle, String> {
    PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), &SECONDS_BUCKETS)
        .map_err(|e| format!("invalid histogram buckets: {e}"))?
        .install_recorder()
        .map_err(|e| format!("metrics are already initialized: {e}"))
}

/// Periodically drains samples into histogram buckets. Otherwise they would accumulate until the next scrape.
pub(crate) async fn keep_up(metrics: PrometheusHandle) {
    loop {
        ticker::next(UPKEEP_INTERVAL).await;
        metrics.run_upkeep();
    }
}
