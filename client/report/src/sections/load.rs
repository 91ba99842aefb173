//! Load: the servers' own counters, and database time by wait.

use unum_sdk::Error;

use super::chart::{Values, chart};
use crate::context::{Context, Layout};
use crate::model::Unit::{Node, Number, Percent, Seconds, Text};
use crate::model::{Chart, Column, Range, Table};

/// MySQL's statements, PostgreSQL's transactions and Redis's commands.
const REQUESTS: &str = "'Questions', 'xact_commit', 'xact_rollback', 'total_commands_processed'";

/// The counters of the load profile, besides the requests.
const COUNTERS: &str = "'Com_select', 'Com_insert', 'Com_update', 'Com_delete', 'Connections', 'Aborted_connects',
      'Handler_read_key', 'Handler_read_next', 'Handler_read_rnd_next', 'Created_tmp_disk_tables', 'Innodb_deadlocks',
      'Innodb_buffer_pool_reads', 'Innodb_os_log_written', 'Innodb_row_lock_waits', 'tup_returned', 'tup_inserted',
      'tup_updated', 'tup_deleted', 'blks_hit', 'blks_read', 'temp_bytes', 'deadlocks', 'sessions', 'wal.wal_bytes',
      'keyspace_hits', 'keyspace_misses', 'evicted_keys', 'total_error_replies', 'rejected_connections'";

const NODES: Layout = Layout {
    id: "load_by_node",
    title: "Load by node",
    note: "From the servers' own counters. Active sessions are database time per second. Requests are MySQL \
           statements, PostgreSQL transactions or Redis commands. For Redis and TiDB time, see the statement totals.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::sum("db_time_s", "Database time", Seconds),
        Column::sum("sessions", "Active sessions", Number),
        Column::new("reference_sessions", "Reference", Number),
        Column::sum("requests_per_second", "Requests/s", Number),
        Column::new("reference_requests_per_second", "Reference", Number),
        Column::new("covered_s", "Covered", Seconds),
    ],
};

const WAITS: Layout = Layout {
    id: "waits",
    title: "Database time by wait",
    note: "Estimated by sampling active sessions once a second. A figure based on few samples is imprecise.",
    columns: &[
        Column::new("wait_class", "Class", Text),
        Column::new("event", "Event", Text),
        Column::sum("db_time_s", "Database time", Seconds),
        Column::new("percent", "Share", Percent),
        Column::sum("sessions", "Active sessions", Number),
        Column::new("reference_sessions", "Reference", Number),
        Column::sum("samples", "Samples", Number),
    ],
};

const PROFILE: Layout = Layout {
    id: "load_profile",
    title: "Load profile",
    note: "Selected status counters that grew, summed over the nodes of each type. The largest relative increase is \
           first.",
    columns: &[
        Column::new("node_type", "Node type", Text),
        Column::new("metric", "Counter", Text),
        Column::sum("total", "Total", Number),
        Column::sum("per_second", "Per second", Number),
        Column::new("reference_per_second", "Reference", Number),
    ],
};

pub(super) async fn charts(context: &Context<'_>) -> Result<Vec<Chart>, Error> {
    let (range, nodes) = (&context.range, context.nodes.databases());
    let sessions = |bucket: &str| {
        format!(
            "SELECT {bucket} AS bucket, wait_class AS series, SUM(db_time_s / interval_s) AS value
FROM {} WHERE {nodes} GROUP BY 1, 2",
            range.call("deltas", "session_samples")
        )
    };
    let requests = |bucket: &str| {
        format!(
            "SELECT {bucket} AS bucket, node_type AS series, SUM(number / interval_s) AS value
FROM {} WHERE {nodes} AND metric IN ({REQUESTS}) GROUP BY 1, 2",
            range.call("deltas", "status")
        )
    };
    Ok(vec![
        chart(context, ("sessions", "Active sessions by wait class (estimated)", Values::RateSums), sessions).await?,
        chart(context, ("requests", "Requests per second by node type", Values::RateSums), requests).await?,
    ])
}

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let nodes = context.nodes.databases();
    // The deltas of a table, each with the seconds that its node covers in the range.
    let from = |range: &Range, table: &str, condition: &str| {
        format!(
            "FROM ({}) t
  JOIN (SELECT * FROM {} WHERE {nodes} AND {condition}) d
    ON d.node_type = t.node_type AND d.node_id = t.node_id",
            range.covered(table, &nodes),
            range.call("deltas", table)
        )
    };
    let by_node = |range: &Range| {
        let time = "CASE metric WHEN 'statements.time_s' THEN number WHEN 'active_time' THEN number / 1000 END";
        format!(
            "SELECT CONCAT(d.node_type, '/', d.node_id) AS node, covered_s, MAX(is_lower_bound) AS is_lower_bound,
    SUM({time}) AS db_time_s,
    SUM({time}) / covered_s AS sessions,
    SUM(IF(metric IN ({REQUESTS}), number, NULL)) / covered_s AS requests_per_second
  {}
  GROUP BY d.node_type, d.node_id, covered_s",
            from(range, "status", &format!("metric IN ('statements.time_s', 'active_time', {REQUESTS})"))
        )
    };
    let waits = |range: &Range| {
        format!(
            "SELECT COALESCE(wait_class, 'unknown') AS wait_class, COALESCE(wait_event, '') AS event, SUM(samples) AS samples,
    SUM(db_time_s) AS db_time_s, 100 * SUM(db_time_s) / SUM(SUM(db_time_s)) OVER () AS percent,
    SUM(db_time_s / covered_s) AS sessions, MAX(is_lower_bound) AS is_lower_bound
  {}
  GROUP BY 1, 2 HAVING SUM(db_time_s) > 0",
            // An agent drops a row only after it has been idle, so nothing is lost with it.
            from(range, "session_samples", "delta_kind <> 'vanished'")
        )
    };
    let profile = |range: &Range| {
        format!(
            "SELECT d.node_type, metric, SUM(number) AS total, SUM(number / covered_s) AS per_second,
    MAX(is_lower_bound) AS is_lower_bound
  {}
  GROUP BY d.node_type, metric HAVING SUM(number) > 0",
            from(range, "status", &format!("metric IN ({REQUESTS},\n      {COUNTERS})"))
        )
    };
    let growth = "(c.per_second + 1) / (COALESCE(r.per_second, 0) + 1) DESC, c.metric";
    Ok(vec![
        context.compared(NODES, by_node, &["node"], "c.db_time_s DESC, c.requests_per_second DESC").await?,
        context.compared(WAITS, waits, &["wait_class", "event"], "c.db_time_s DESC, c.event").await?,
        context.compared(PROFILE, profile, &["node_type", "metric"], growth).await?,
    ])
}
