//! Load: the servers' own counters, and database time by wait.

use unum_proto::schemas::measures::Measure;
use unum_sdk::Error;

use super::chart::{Values, chart};
use crate::context::{Context, Layout, NODE};
use crate::model::Unit::{Node, Number, Percent, Seconds, Text};
use crate::model::{Chart, Column, Range, Table};

/// The counters of the load profile, besides the requests.
const COUNTERS: &str = "'Com_select', 'Com_insert', 'Com_update', 'Com_delete', 'Connections', 'Aborted_connects',
      'Handler_read_key', 'Handler_read_next', 'Handler_read_rnd_next', 'Created_tmp_disk_tables', 'Innodb_deadlocks',
      'Innodb_buffer_pool_reads', 'Innodb_os_log_written', 'Innodb_row_lock_waits', 'tup_returned', 'tup_inserted',
      'tup_updated', 'tup_deleted', 'blks_hit', 'blks_read', 'temp_bytes', 'deadlocks', 'sessions', 'wal.wal_bytes',
      'keyspace_hits', 'keyspace_misses', 'evicted_keys', 'total_error_replies', 'rejected_connections'";

/// The tolerance for sampling error, in seconds, when database time estimated from session samples exceeds the time in
/// the server's counters.
const SAMPLING_ERROR_S: u32 = 10;

const NODES: Layout = Layout {
    id: "load_by_node",
    title: "Load by node",
    note: "From the servers' own counters, or from session samples if unfinished statements took much more time. \
           Active sessions are database time per second. Requests are MySQL or TiDB \
           statements, PostgreSQL transactions or Redis commands. For Redis time, see the statement totals.",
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
    note: "Estimated by sampling active sessions once a second (TiDB: every two). A figure based on few samples is imprecise.",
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
    let (range, nodes, metrics) = (&context.range, context.nodes.databases(), Measure::Requests.sql_list());
    let sessions = |bucket: &str| {
        format!(
            "SELECT {bucket} AS bucket, wait_class AS series, SUM(db_time_s / interval_s) AS value
FROM {} t WHERE {nodes} GROUP BY 1, 2",
            range.call("node_totals", "session_samples")
        )
    };
    // Unlike `rates()`, this query averages across gaps in the history, which the chart shades. The union with
    // `readings()` adds zeros for idle intervals.
    let requests = |bucket: &str| {
        format!(
            "SELECT {bucket} AS bucket, node_type AS series, SUM(rate) AS value FROM (
  SELECT sample_id, node_type, number / interval_s AS rate FROM {} WHERE {nodes} AND metric IN ({metrics})
  UNION ALL SELECT sample_id, node_type, 0e0 FROM {} WHERE {nodes} AND interval_s > 0
) t GROUP BY 1, 2",
            range.call("deltas", "status"),
            range.call("readings", "status")
        )
    };
    Ok(vec![
        chart(context, ("sessions", "Active sessions by wait class (estimated)", Values::RateSums), sessions).await?,
        chart(context, ("requests", "Requests per second by node type", Values::RateSums), requests).await?,
    ])
}

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let (nodes, requests) = (context.nodes.databases(), Measure::Requests.sql_list());
    let from =
        |range: &Range, table: &str| format!("FROM {} t WHERE {nodes} AND interval_s > 0", range.call("totals", table));
    let by_node = |range: &Range| {
        let time = "CASE metric WHEN 'statements.time_s' THEN number WHEN 'active_time' THEN number / 1000 END";
        format!(
            "SELECT {NODE} AS node, MAX(interval_s) AS covered_s, MAX(is_lower_bound) AS is_lower_bound,
    SUM({time}) AS db_time_s,
    SUM({time}) / MAX(interval_s) AS sessions,
    SUM(IF(metric IN ({requests}), number, NULL)) / MAX(interval_s) AS requests_per_second
  {}
    AND metric IN ('statements.time_s', 'active_time', {requests})
  GROUP BY node_type, node_id",
            from(range, "status")
        )
    };
    // The counters omit running statements, so a stuck server would look idle.
    let with_running = |range: &Range| {
        let time = format!("IF(sampled_s > 1.5 * db_time_s + {SAMPLING_ERROR_S}, sampled_s, db_time_s)");
        format!(
            "SELECT counted.node, covered_s, is_lower_bound, requests_per_second,
    {time} AS db_time_s, {time} / covered_s AS sessions
  FROM ({}) counted
  LEFT JOIN (SELECT {NODE} AS node, SUM(db_time_s) AS sampled_s {} GROUP BY 1) sampled ON sampled.node = counted.node",
            by_node(range),
            from(range, "session_samples")
        )
    };
    let waits = |range: &Range| {
        format!(
            "SELECT COALESCE(wait_class, 'unknown') AS wait_class, COALESCE(wait_event, '') AS event, SUM(samples) AS samples,
    SUM(db_time_s) AS db_time_s, 100 * SUM(db_time_s) / SUM(SUM(db_time_s)) OVER () AS percent,
    SUM(db_time_s / interval_s) AS sessions, MAX(is_lower_bound) AS is_lower_bound
  {}
  GROUP BY 1, 2 HAVING SUM(db_time_s) > 0",
            from(range, "session_samples")
        )
    };
    let profile = |range: &Range| {
        format!(
            "SELECT node_type, metric, SUM(number) AS total, SUM(number / interval_s) AS per_second,
    MAX(is_lower_bound) AS is_lower_bound
  {}
    AND metric IN ({requests},
      {COUNTERS})
  GROUP BY node_type, metric HAVING SUM(number) > 0",
            from(range, "status")
        )
    };
    let growth = "(c.per_second + 1) / (COALESCE(r.per_second, 0) + 1) DESC, c.metric";
    let waits =
        context.compared(WAITS, context.both(waits), &["wait_class", "event"], "c.db_time_s DESC, c.event").await?;
    let load = if waits.rows.is_empty() { context.both(by_node) } else { context.both(with_running) };
    Ok(vec![
        context.compared(NODES, load, &["node"], "c.db_time_s DESC, c.requests_per_second DESC").await?,
        waits,
        context.compared(PROFILE, context.both(profile), &["node_type", "metric"], growth).await?,
    ])
}
