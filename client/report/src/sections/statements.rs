//! Statements: the most expensive, the regressed, the slow query log, and totals per node.

use unum_proto::schemas::measures::{IS_APPLICATION, IS_MONITORING};
use unum_sdk::Error;

use super::{failures, regressions};
use crate::context::{Context, Layout, NODE, ROWS_MAX, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Percent, Seconds, Statement, Time};
use crate::model::{Column, Range, Table};
use crate::slices::{self, Leaders, Ranking, descending};

/// PostgreSQL agents of 0.2.0 list a running statement again in each sample, so entries are counted by session and start.
const DISTINCT_ENTRIES: &str = "COUNT(DISTINCT CONCAT_WS(' ', node_type, node_id, conn_id,
    ROUND(UNIX_TIMESTAMP(time) - query_time, IF(conn_id IS NULL, 6, 2))))";

/// The maximum number of slow queries that the server holds in memory to evaluate `DISTINCT_ENTRIES`.
const DISTINCT_ENTRIES_MAX: u64 = 500_000;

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

pub(crate) const TOTALS: Layout = Layout {
    id: "statement_totals",
    title: "Statement totals by node",
    note: "Captured is the part of the statement time that has a digest. It is low if the digest table is full, and \
           for short-lived prepared statements. PostgreSQL's own total also includes parsing, planning and commits.",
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

/// An aggregate that returns the node of the row with the highest `nanoseconds`. Its memory does not grow with the group.
fn costliest_node(nanoseconds: &str) -> String {
    format!("SUBSTRING(MAX(CONCAT(LPAD(CAST(COALESCE({nanoseconds}, 0) AS UNSIGNED), 20, '0'), {NODE})), 21)")
}

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let totals = context.table(TOTALS, totals_sql(context)).await?;
    let has_postgres = totals.rows.iter().any(|row| row.number("errors").is_none());
    let failing = failures::table(context, has_postgres).await?;
    Ok(vec![top(context).await?, regressions::table(context).await?, failing, slow(context).await?, totals])
}

async fn top(context: &Context<'_>) -> Result<Table, Error> {
    let [current, earlier] = context.both(|range| {
        format!(
            "FROM {} t\n    WHERE {} AND {IS_APPLICATION} AND interval_s > 0",
            range.call("totals", "statements_summary"),
            context.nodes.databases()
        )
    });
    let rates =
        "SUM(exec_count / interval_s) AS per_second, SUM(sum_latency / 1e9) / NULLIF(SUM(exec_count), 0) AS latency_s";
    // Text and nodes are aggregated only for the top statements, to save memory.
    let node = costliest_node("sum_latency");
    let current = format!(
        "SELECT l.digest, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement,
    {node} AS node, COUNT(DISTINCT {NODE}) AS nodes,
    SUM(sum_latency / 1e9) AS db_time_s, 100 * SUM(sum_latency / 1e9) / IF(MAX(total_s) > 0, MAX(total_s), 1) AS percent,
    SUM(exec_count) AS executions, SUM(sum_errors) AS errors, SUM(sum_result_rows) AS result_rows,
    {rates},
    MAX(peak_average / 1e9) AS worst_latency_s, MAX(is_lower_bound) AS is_lower_bound
  FROM (SELECT COALESCE(digest, '') AS digest, SUM(SUM(sum_latency / 1e9)) OVER () AS total_s
    {current} AND exec_count > 0
    GROUP BY 1 ORDER BY SUM(sum_latency / 1e9) DESC LIMIT {}) l
  JOIN (SELECT * {current}) d ON COALESCE(d.digest, '') = l.digest
  GROUP BY l.digest",
        ROWS_MAX + 1
    );
    let earlier = format!("SELECT COALESCE(digest, '') AS digest, {rates}\n  {earlier} GROUP BY 1");
    context.compared(TOP, [current, earlier], &["digest"], "c.db_time_s DESC").await
}

async fn slow(context: &Context<'_>) -> Result<Table, Error> {
    let group = format!("COALESCE(digest, LEFT(query, {STATEMENT_CHARS_MAX}))");
    let node = costliest_node("query_time * 1e9");
    let query = |range: &Range, leaders: &Leaders| {
        let entries = if leaders.events > DISTINCT_ENTRIES_MAX { "COUNT(*)" } else { DISTINCT_ENTRIES };
        let is_slice = *range != context.range;
        let details = if is_slice {
            "SUM(COUNT(*)) OVER () AS events".into()
        } else {
            format!(
                "{node} AS node, COUNT(DISTINCT {NODE}) AS nodes,
  {entries} AS entries,
  MAX(rows_examined) AS rows_examined, MAX(sampled_at) AS seen_at, MIN(LEFT(query, {STATEMENT_CHARS_MAX})) AS statement"
            )
        };
        format!(
            "SELECT {group} AS fingerprint, MAX(query_time) AS longest_s,
  {details}
FROM {} WHERE {} AND change_type = 'added' AND {}
GROUP BY 1 ORDER BY longest_s DESC",
            range.call("changes", "slow_query"),
            context.nodes.databases(),
            leaders.condition(&group, "fingerprint")
        )
    };
    let ranking = Ranking { key: &["fingerprint"], order: |a, b| descending("longest_s", a, b) };
    let mut table = slices::highest(context, SLOW, &context.range, ranking, query).await?;
    if !table.source.sql.contains(DISTINCT_ENTRIES) {
        let warning = "there are too many entries to remove duplicates, so a statement from a PostgreSQL agent of 0.2.0 \
                       counts once for each sample in which it ran";
        table.source.warnings.push(warning.into());
    }
    Ok(table)
}

fn totals_sql(context: &Context<'_>) -> String {
    let nodes = context.nodes.databases();
    format!(
        "WITH statements AS (
  SELECT {NODE} AS node, SUM(exec_count) AS executions, SUM(sum_errors) AS errors,
    SUM(sum_latency / 1e9) AS db_time_s, SUM(IF({IS_MONITORING}, sum_latency / 1e9, NULL)) AS monitoring_s,
    SUM(IF(digest IS NULL, 0, sum_latency / 1e9)) AS captured_s, MAX(is_lower_bound) AS is_lower_bound
  FROM {} t WHERE {nodes} AND is_top_level IS NOT FALSE GROUP BY node_type, node_id
), servers AS (
  SELECT {NODE} AS node, SUM(IF(metric = 'active_time', number / 1000, number)) AS server_time_s,
    SUM(IF(metric = 'statements.time_s', number, 0)) AS statement_time_s
  FROM {} t WHERE {nodes} AND metric IN ('statements.time_s', 'active_time') GROUP BY node_type, node_id
)
SELECT s.*, server_time_s,
  100 * captured_s / NULLIF(GREATEST(COALESCE(statement_time_s, 0), db_time_s), 0) AS captured_percent
FROM statements s LEFT JOIN servers g ON g.node = s.node ORDER BY db_time_s DESC",
        context.range.call("totals", "statements_summary"),
        context.range.call("totals", "status")
    )
}
