//! Statements that cost more than in the reference.
//!
//! Each interval is judged on its own, so that a long range does not hide a short incident. Only intervals in which a
//! statement was busy are compared, which bounds the server's memory by the fleet's load and not by its digests.

use crate::context::{Context, Layout, NODE, STATEMENT_CHARS_MAX};
use crate::model::Column;
use crate::model::Unit::{Node, Number, Seconds, Statement, Text};

/// The least extra database time per second of an interval.
pub(crate) const EXTRA_SESSIONS_MIN: f64 = 0.1;

/// The least extra database time in the range.
const EXTRA_MIN_S: f64 = 1.0;

/// How many times longer than in the reference an execution must take.
const SLOWDOWN_MIN: f64 = 2.0;

/// How many times more time per second than in the reference counts as more load.
pub(crate) const GROWTH_MIN: f64 = 3.0;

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

pub(super) fn sql(context: &Context<'_>) -> String {
    format!(
        "{}, ranked AS (
  SELECT *, SUM(extra_s) OVER (PARTITION BY kind, db, digest) AS total_extra_s,
    COUNT(*) OVER (PARTITION BY kind, db, digest) AS nodes,
    ROW_NUMBER() OVER (PARTITION BY kind, db, digest ORDER BY extra_s DESC) AS place
  FROM per_node
)
SELECT * FROM ranked WHERE place = 1 ORDER BY total_extra_s DESC",
        per_node(context, &context.nodes.databases())
    )
}

/// A `WITH` clause that defines `per_node`: the regressed statements of each node that meets the condition `nodes`.
pub(crate) fn per_node(context: &Context<'_>, nodes: &str) -> String {
    let (range, reference) = (&context.range, &context.reference);
    let [current, earlier] = [range, reference].map(|range| range.call("deltas", "statements_summary"));
    let (covered, range_s) = (reference.covered("statements_summary", nodes), range.seconds);
    format!(
        "WITH busy AS (
  SELECT node_type, node_id, COALESCE(schema_name, '') AS db, digest, LEFT(digest_text, {STATEMENT_CHARS_MAX}) AS statement,
    previous_sample_id, sample_id, interval_s, is_lower_bound, exec_count * 1e0 AS executions, sum_latency / 1e9 AS time_s,
    sum_rows_examined * 1e0 AS examined, sum_blocks_hit * 1e0 + sum_blocks_read AS blocks
  FROM {current}
  WHERE {nodes} AND is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE AND digest IS NOT NULL
    AND exec_count > 0 AND sum_latency / 1e9 >= {EXTRA_SESSIONS_MIN} * interval_s
), usual AS (
  SELECT d.node_type, d.node_id, COALESCE(d.schema_name, '') AS db, d.digest, SUM(exec_count * 1e0) AS executions,
    SUM(sum_latency / 1e9) AS time_s, SUM(sum_rows_examined * 1e0) AS examined,
    SUM(sum_blocks_hit * 1e0 + sum_blocks_read) AS blocks
  FROM (SELECT DISTINCT node_type, node_id, digest FROM busy) k
  JOIN (SELECT * FROM {earlier}
    WHERE {nodes} AND is_top_level IS NOT FALSE AND exec_count > 0) d
    ON d.node_type = k.node_type AND d.node_id = k.node_id AND d.digest = k.digest
  GROUP BY 1, 2, 3, 4
), covered AS (
  {covered}
), compared AS (
  SELECT b.*, u.time_s / u.executions AS usual_latency_s, u.executions / covered_s AS usual_rate,
    COALESCE(u.time_s, 0) / covered_s AS usual_sessions, u.examined / u.executions AS usual_examined,
    u.blocks / u.executions AS usual_blocks,
    CASE WHEN u.digest IS NULL THEN 'new'
      WHEN b.time_s / b.executions >= {SLOWDOWN_MIN} * u.time_s / u.executions THEN 'slower'
      WHEN b.time_s / interval_s >= {GROWTH_MIN} * u.time_s / covered_s THEN 'frequent' END AS kind
  FROM busy b JOIN covered c ON c.node_type = b.node_type AND c.node_id = b.node_id
  LEFT JOIN usual u ON u.node_type = b.node_type AND u.node_id = b.node_id AND u.db = b.db AND u.digest = b.digest
), costed AS (
  SELECT *, time_s - IF(kind = 'slower', executions * usual_latency_s, interval_s * usual_sessions) AS cost_s
  FROM compared WHERE kind IS NOT NULL
), per_node AS (
  SELECT kind, {NODE} AS node, db, digest, MIN(statement) AS statement, SUM(cost_s) AS extra_s,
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
