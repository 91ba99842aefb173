//! Statements that cost more than in the reference.
//!
//! Each interval is judged on its own, so that a long range does not hide a short incident. The intervals stream past
//! the reference figures of the busy statements, so the server's memory does not depend on their number.

use unum_proto::schemas::measures::{IS_APPLICATION, MAY_BE_APPLICATION};
use unum_sdk::Error;

use crate::context::{Context, Layout, NODE, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Seconds, Statement, Text};
use crate::model::{Column, Table};
use crate::scope::{Scope, candidate_columns};

/// The minimum extra load of a regressed interval, in average active sessions.
const EXTRA_SESSIONS_MIN: f64 = 0.1;

/// The minimum extra database time in the range.
const EXTRA_MIN_S: f64 = 1.0;

/// The minimum ratio of a statement's latency to its reference latency that counts as a slowdown.
pub(crate) const SLOWDOWN_MIN: f64 = 2.0;

/// The minimum ratio of a statement's load (database time per second) to its reference load that counts as growth.
pub(crate) const GROWTH_MIN: f64 = 3.0;

/// The SQL filter for the statement rows (deltas or totals) that are compared with the reference period.
const IS_COMPARED: &str = "digest IS NOT NULL AND exec_count > 0";

pub(crate) const REGRESSIONS: Layout = Layout {
    id: "regressions",
    title: "Regressed statements",
    note: "The figures are those of the affected intervals on the most affected node. Extra time is the database \
           time above what the reference predicts, on all nodes.",
    columns: &[
        Column::new("kind", "Change", Text),
        Column::new("node", "Node", Node),
        Column::sum("total_extra_s", "Extra time", Seconds),
        Column::new("latency_s", "Per execution", Seconds),
        Column::new("reference_latency_s", "Reference", Seconds),
        Column::sum("per_second", "Executions/s", Number),
        Column::new("reference_per_second", "Reference", Number),
        Column::new("statement", "Statement", Statement),
    ],
};

pub(super) async fn table(context: &Context<'_>) -> Result<Table, Error> {
    let scope = match Scope::find(context, &candidates_sql(context)).await? {
        Ok(scope) => scope,
        Err(source) => return Ok(REGRESSIONS.with(source, Vec::new())),
    };
    let sql = format!(
        "{}, ranked AS (
  SELECT *, SUM(extra_s) OVER (PARTITION BY kind, db, digest) AS total_extra_s,
    COUNT(*) OVER (PARTITION BY kind, db, digest) AS nodes,
    ROW_NUMBER() OVER (PARTITION BY kind, db, digest ORDER BY extra_s DESC) AS place
  FROM per_node
), texts AS (
  SELECT {NODE} AS node, COALESCE(schema_name, '') AS db, digest, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement
  FROM {} t
  WHERE {} AND {IS_APPLICATION} AND {IS_COMPARED} AND peak_rate / 1e9 >= {EXTRA_SESSIONS_MIN}
  GROUP BY 1, 2, 3
)
SELECT r.*, statement FROM ranked r JOIN texts t ON t.node = r.node AND t.db = r.db AND t.digest = r.digest
WHERE place = 1 ORDER BY total_extra_s DESC",
        per_node(context, &scope),
        scope.range.call("totals", "statements_summary"),
        scope.condition()
    );
    Ok(scope.annotate(context.table(REGRESSIONS, sql).await?))
}

/// A `WITH` clause that defines `busy` (the statements whose load reaches `EXTRA_SESSIONS_MIN` in some interval) and
/// `usual` (their statistics in the reference period).
fn usual(context: &Context<'_>, scope: &Scope) -> String {
    let [current, earlier] = [&scope.range, &context.reference].map(|range| range.call("totals", "statements_summary"));
    let (covered, selected) = (context.reference.covered("statements_summary", &scope.nodes), scope.condition());
    format!(
        "WITH busy AS (
  SELECT node_type, node_id, COALESCE(schema_name, '') AS db, digest FROM {current} t
  WHERE {selected} AND {MAY_BE_APPLICATION} AND {IS_COMPARED} AND peak_rate / 1e9 >= {EXTRA_SESSIONS_MIN}
  GROUP BY 1, 2, 3, 4
), covered AS (
  {covered}
), usual AS (
  SELECT b.node_type, b.node_id, b.db, b.digest, SUM(sum_latency / 1e9) / SUM(exec_count * 1e0) AS usual_latency_s,
    SUM(exec_count * 1e0) / MAX(covered_s) AS usual_rate, COALESCE(SUM(sum_latency / 1e9), 0) / MAX(covered_s) AS usual_sessions,
    SUM(sum_rows_examined * 1e0) / SUM(exec_count * 1e0) AS usual_examined,
    SUM(sum_blocks_hit * 1e0 + sum_blocks_read) / SUM(exec_count * 1e0) AS usual_blocks
  FROM covered c JOIN busy b ON b.node_type = c.node_type AND b.node_id = c.node_id
  LEFT JOIN (SELECT * FROM {earlier} t
    WHERE {selected} AND is_top_level IS NOT FALSE AND exec_count > 0) r
    ON r.node_type = b.node_type AND r.node_id = b.node_id AND COALESCE(r.schema_name, '') = b.db AND r.digest = b.digest
  GROUP BY 1, 2, 3, 4
)"
    )
}

/// A query for the statements whose peak values are high enough that some interval may have regressed. `weight`
/// estimates the extra database time. Each bucket contributes the larger of the estimates from its sums and from its
/// busiest interval, so that a short incident counts in full.
fn candidates_sql(context: &Context<'_>) -> String {
    let (range, scope) = (&context.range, Scope::all(&context.range, context.nodes));
    format!(
        "{}, buckets AS (
  SELECT u.*, previous_sample_id, last_sample_id, exec_count, interval_s, sum_latency / 1e9 AS time_s,
    (peak_rate / 1e9 - usual_sessions) * interval_s / (sample_id - previous_sample_id) AS spike_s,
    peak_average / 1e9 >= {SLOWDOWN_MIN} * usual_latency_s AS is_slower,
    peak_rate / 1e9 >= {GROWTH_MIN} * usual_sessions AS is_busier
  FROM usual u JOIN (SELECT * FROM {}
    WHERE {} AND {MAY_BE_APPLICATION} AND {IS_COMPARED} AND peak_rate / 1e9 >= {EXTRA_SESSIONS_MIN}) t
    ON t.node_type = u.node_type AND t.node_id = u.node_id AND COALESCE(t.schema_name, '') = u.db AND t.digest = u.digest
)
SELECT {},
  SUM(GREATEST(0, spike_s, IF(is_slower, time_s - exec_count * usual_latency_s, 0),
    IF(is_busier, time_s - interval_s * usual_sessions, 0))) AS weight
FROM buckets WHERE is_slower OR is_busier GROUP BY node_type, node_id, digest
HAVING MAX(is_slower) OR SUM(time_s) >= MIN(usual_sessions) * {}",
        usual(context, &scope),
        range.coarse_statements(),
        scope.nodes,
        candidate_columns(),
        range.seconds
    )
}

/// A `WITH` clause that defines `per_node`: the regressed statements of each node.
fn per_node(context: &Context<'_>, scope: &Scope) -> String {
    let (usual, selected) = (usual(context, scope), scope.condition());
    let (increases, range_s) = (scope.range.call("deltas", "statements_summary"), context.range.seconds);
    format!(
        "{usual}, intervals AS (
  SELECT node_type, node_id, COALESCE(schema_name, '') AS db, digest, sample_id, interval_s, is_lower_bound,
    exec_count * 1e0 AS executions, sum_latency / 1e9 AS time_s, sum_rows_examined * 1e0 AS examined,
    sum_blocks_hit * 1e0 + sum_blocks_read AS blocks
  FROM {increases}
  WHERE {selected} AND {MAY_BE_APPLICATION} AND {IS_COMPARED} AND sum_latency / 1e9 >= {EXTRA_SESSIONS_MIN} * interval_s
), compared AS (
  SELECT u.*, sample_id, interval_s, is_lower_bound, executions, time_s, examined, blocks,
    CASE WHEN usual_rate IS NULL THEN 'new'
      WHEN time_s / executions >= {SLOWDOWN_MIN} * usual_latency_s THEN 'slower'
      WHEN time_s / interval_s >= {GROWTH_MIN} * usual_sessions THEN 'frequent' END AS kind
  FROM usual u JOIN intervals i ON i.node_type = u.node_type AND i.node_id = u.node_id AND i.db = u.db AND i.digest = u.digest
), costed AS (
  SELECT *, time_s - IF(kind = 'slower', executions * usual_latency_s, interval_s * usual_sessions) AS cost_s
  FROM compared WHERE kind IS NOT NULL
), per_node AS (
  SELECT kind, {NODE} AS node, db, digest, SUM(cost_s) AS extra_s,
    MAX(cost_s / interval_s) AS peak_sessions, SUM(time_s) / SUM(executions) AS latency_s,
    MAX(usual_latency_s) AS reference_latency_s, SUM(executions) / SUM(interval_s) AS per_second,
    MAX(usual_rate) AS reference_per_second, SUM(examined) / SUM(executions) AS rows_examined,
    MAX(usual_examined) AS reference_rows_examined, SUM(blocks) / SUM(executions) AS blocks,
    MAX(usual_blocks) AS reference_blocks, MIN(sample_id) AS onset_sample, MAX(sample_id) AS last_sample,
    MAX(is_lower_bound) AS is_lower_bound
  FROM costed WHERE cost_s >= {EXTRA_SESSIONS_MIN} * interval_s
  GROUP BY kind, node_type, node_id, db, digest
  HAVING SUM(cost_s) >= {EXTRA_MIN_S} AND (kind = 'slower' OR SUM(cost_s) >= MAX(usual_sessions) * {range_s})
)"
    )
}
