//! Statements: the most expensive, the regressed, the slow query log, and totals per node.

use unum_sdk::Error;

use super::regressions::{self, REGRESSIONS};
use crate::context::{Context, Layout, NODE, ROWS_MAX, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Percent, Seconds, Statement, Time};
use crate::model::{Column, Range, Table};
use crate::sql::quote_all;

const TOP: Layout = Layout {
    id: "top_statements",
    title: "Top statements by database time",
    note: "A statement counts when it ends. The share is of all recorded statements except the agents' own. The worst \
           interval has the highest average time per execution.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::sum("db_time_s", "Database time", Seconds),
        Column::new("percent", "Share", Percent),
        Column::sum("executions", "Executions", Number),
        Column::sum("errors", "Errors", Number),
        Column::sum("per_second", "Per second", Number),
        Column::new("reference_per_second", "Reference", Number),
        Column::new("latency_s", "Per execution", Seconds),
        Column::new("reference_latency_s", "Reference", Seconds),
        Column::new("worst_latency_s", "Worst interval", Seconds),
        Column::new("statement", "Statement", Statement),
    ],
};

pub(crate) const ERRORS: Layout = Layout {
    id: "statement_errors",
    title: "Failing statements",
    note: "The share is of the executions in the intervals with errors. PostgreSQL does not count errors per statement.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::sum("errors", "Errors", Number),
        Column::new("percent", "Share", Percent),
        Column::sum("per_second", "Errors/s", Number),
        Column::new("reference_per_second", "Reference", Number),
        Column::new("statement", "Statement", Statement),
    ],
};

const SLOW: Layout = Layout {
    id: "slow_queries",
    title: "Slow queries",
    note: "Entries that arrived in the range, by digest. PostgreSQL has those that the agent saw running for a second.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("entries", "Entries", Number),
        Column::new("longest_s", "Longest", Seconds),
        Column::new("rows_examined", "Most rows examined", Number),
        Column::new("seen_at", "Last seen at", Time),
        Column::new("statement", "Statement", Statement),
    ],
};

const TOTALS: Layout = Layout {
    id: "statement_totals",
    title: "Statement totals by node",
    note: "Captured is the part of the statement time that has a digest. It is low if the digest table is full, and \
           for prepared statements on MariaDB. PostgreSQL's own total also includes parsing, planning and commits.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::sum("executions", "Executions", Number),
        Column::sum("errors", "Errors", Number),
        Column::sum("db_time_s", "Database time", Seconds),
        Column::sum("monitoring_s", "Of which the agent", Seconds),
        Column::new("server_time_s", "Server's total", Seconds),
        Column::new("captured_percent", "Captured", Percent),
    ],
};

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    Ok(vec![
        top(context).await?,
        context.table(REGRESSIONS, regressions::sql(context)).await?,
        failing(context).await?,
        context.table(SLOW, slow_sql(context)).await?,
        context.table(TOTALS, totals_sql(context)).await?,
    ])
}

/// Ranks the digests first and then reads the details of the leaders, so that no query groups every statement's text.
async fn top(context: &Context<'_>) -> Result<Table, Error> {
    let nodes = context.nodes.databases();
    let clients = format!("{nodes} AND is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE");
    let ranking = format!(
        "SELECT COALESCE(digest, '') AS digest, SUM(SUM(sum_latency / 1e9)) OVER () AS total_s
FROM {} WHERE {clients} AND exec_count > 0
GROUP BY 1 ORDER BY SUM(sum_latency / 1e9) DESC LIMIT {}",
        context.range.call("deltas", "statements_summary"),
        ROWS_MAX + 1
    );
    let (source, leaders) = context.run(ranking).await?;
    let Some(first) = leaders.first() else { return Ok(TOP.with(source, Vec::new())) };
    let total_s = first.number("total_s").filter(|total| total.is_finite() && *total > 0.0).unwrap_or(1.0);
    let digests = quote_all(leaders.iter().filter_map(|row| row.text("digest")));
    let details = |range: &Range| {
        format!(
            "SELECT COALESCE(digest, '') AS digest, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement,
    MIN(CONCAT(d.node_type, '/', d.node_id)) AS node, COUNT(DISTINCT CONCAT(d.node_type, '/', d.node_id)) AS nodes,
    SUM(sum_latency / 1e9) AS db_time_s, 100 * SUM(sum_latency / 1e9) / {total_s:e} AS percent,
    SUM(exec_count) AS executions, SUM(sum_errors) AS errors, SUM(sum_result_rows) AS result_rows,
    SUM(exec_count / covered_s) AS per_second, SUM(sum_latency / 1e9) / NULLIF(SUM(exec_count), 0) AS latency_s,
    MAX(sum_latency / 1e9 / NULLIF(exec_count, 0)) AS worst_latency_s, MAX(is_lower_bound) AS is_lower_bound
  FROM ({}) t
  JOIN (SELECT * FROM {}
    WHERE {clients} AND COALESCE(digest, '') IN ({digests})) d
    ON d.node_type = t.node_type AND d.node_id = t.node_id
  GROUP BY 1",
            range.covered("statements_summary", &nodes),
            range.call("deltas", "statements_summary"),
        )
    };
    context.compared(TOP, details, &["digest"], "c.db_time_s DESC").await
}

async fn failing(context: &Context<'_>) -> Result<Table, Error> {
    let nodes = context.nodes.databases();
    let errors = |range: &Range| {
        format!(
            "SELECT CONCAT(d.node_type, '/', d.node_id) AS node, digest, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement,
    SUM(sum_errors) AS errors, SUM(sum_errors / covered_s) AS per_second,
    1e2 * SUM(sum_errors) / NULLIF(SUM(exec_count), 0) AS percent, MIN(sample_id) AS onset_sample,
    MAX(sample_id) AS last_sample, MAX(is_lower_bound) AS is_lower_bound
  FROM ({}) t
  JOIN (SELECT * FROM {}
    WHERE {nodes} AND sum_errors > 0 AND digest IS NOT NULL AND is_monitoring IS NOT TRUE) d
    ON d.node_type = t.node_type AND d.node_id = t.node_id
  GROUP BY d.node_type, d.node_id, digest",
            range.covered("statements_summary", &nodes),
            range.call("deltas", "statements_summary"),
        )
    };
    context.compared(ERRORS, errors, &["node", "digest"], "c.per_second - COALESCE(r.per_second, 0) DESC").await
}

/// PostgreSQL lists a running statement again in each sample, so entries are counted by session and start time.
fn slow_sql(context: &Context<'_>) -> String {
    format!(
        "SELECT MIN({NODE}) AS node, COUNT(DISTINCT {NODE}) AS nodes,
  COUNT(DISTINCT CONCAT_WS(' ', node_type, node_id, conn_id,
    ROUND(UNIX_TIMESTAMP(time) - query_time, IF(conn_id IS NULL, 6, 2)))) AS entries,
  MAX(query_time) AS longest_s, MAX(rows_examined) AS rows_examined, MAX(sampled_at) AS seen_at,
  MIN(LEFT(query, {STATEMENT_CHARS_MAX})) AS statement
FROM {} WHERE {} AND change_type = 'added'
GROUP BY COALESCE(digest, LEFT(query, {STATEMENT_CHARS_MAX})) ORDER BY longest_s DESC",
        context.range.call("changes", "slow_query"),
        context.nodes.databases()
    )
}

fn totals_sql(context: &Context<'_>) -> String {
    let nodes = context.nodes.databases();
    format!(
        "WITH statements AS (
  SELECT {NODE} AS node, SUM(exec_count) AS executions, SUM(sum_errors) AS errors,
    SUM(sum_latency / 1e9) AS db_time_s, SUM(IF(is_monitoring, sum_latency / 1e9, NULL)) AS monitoring_s,
    SUM(IF(digest IS NULL, 0, sum_latency / 1e9)) AS captured_s, MAX(is_lower_bound) AS is_lower_bound
  FROM {} WHERE {nodes} AND is_top_level IS NOT FALSE GROUP BY node_type, node_id
), servers AS (
  SELECT {NODE} AS node, SUM(IF(metric = 'active_time', number / 1000, number)) AS server_time_s,
    SUM(IF(metric = 'statements.time_s', number, 0)) AS statement_time_s
  FROM {} WHERE {nodes} AND metric IN ('statements.time_s', 'active_time') GROUP BY node_type, node_id
)
SELECT s.*, server_time_s,
  100 * captured_s / NULLIF(GREATEST(COALESCE(statement_time_s, 0), db_time_s), 0) AS captured_percent
FROM statements s LEFT JOIN servers g ON g.node = s.node ORDER BY db_time_s DESC",
        context.range.call("deltas", "statements_summary"),
        context.range.call("deltas", "status")
    )
}
