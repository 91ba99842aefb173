//! Failing statements, from the statement statistics or, on PostgreSQL, from the errors in its log.

use unum_proto::schemas::measures::IS_MONITORING;
use unum_sdk::Error;

use crate::Record;
use crate::context::{Context, Layout, NODE, ROWS_MAX, STATEMENT_CHARS_MAX, limited};
use crate::model::Unit::{Node, Number, Percent, Statement, Text};
use crate::model::{Column, Range, Status, Table};
use crate::scope::{Scope, candidate_columns};

pub(crate) const ERRORS: Layout = Layout {
    id: "statement_errors",
    title: "Failing statements",
    note: "The share is of the executions in the intervals with errors. PostgreSQL has a row for each statement and \
           error code in its log, with a message but no share.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::sum("errors", "Errors", Number),
        Column::new("percent", "Share", Percent),
        Column::sum("per_second", "Errors/s", Number),
        Column::new("reference_per_second", "Reference", Number),
        Column::new("statement", "Statement", Statement),
        Column::new("message", "Message", Text),
    ],
};

const GROWTH: &str = "c.per_second - COALESCE(r.per_second, 0)";

/// The columns that the rows of both sources have.
const SHARED_COLUMNS: &str = "node, digest, statement, errors, per_second, percent, onset_sample, last_sample, \
                              is_lower_bound, message, reference_per_second";

/// With `has_postgres`, the table warns that it depends on the log.
pub(super) async fn table(context: &Context<'_>, has_postgres: bool) -> Result<Table, Error> {
    let mut table = counted(context).await?;
    let logged = logged(context).await?;
    let is_missed =
        logged.source.status == Status::Failed || (has_postgres && logged.source.status == Status::Withheld);
    if !logged.rows.is_empty() {
        table = merged(table, logged);
    } else if let Some(reason) = logged.source.message.filter(|_| is_missed) {
        table.source.warnings.push(format!("cannot read the errors in PostgreSQL's log: {reason}"));
    }
    if has_postgres {
        let warning = "PostgreSQL's statistics omit failed statements, so they appear only if the agent reads its log";
        table.source.warnings.push(warning.into());
    }
    Ok(table)
}

/// Ranks the rows of both tables together. The sources are queried separately, because either can be missing.
fn merged(counted: Table, mut logged: Table) -> Table {
    let mut source = counted.source;
    if source.status == Status::NoData {
        return logged;
    }
    source.sql = limited(&format!(
        "SELECT * FROM (SELECT {SHARED_COLUMNS} FROM ({}) counted
UNION ALL SELECT {SHARED_COLUMNS} FROM ({}) logged) failures
ORDER BY per_second - COALESCE(reference_per_second, 0) DESC",
        source.sql, logged.source.sql
    ));
    logged.source.warnings.retain(|warning| !source.warnings.contains(warning));
    source.warnings.append(&mut logged.source.warnings);
    let mut rows = counted.rows;
    rows.append(&mut logged.rows);
    let growth = |row: &Record| row.value("per_second") - row.value("reference_per_second");
    rows.sort_by(|a, b| growth(b).total_cmp(&growth(a)));
    let mut table = ERRORS.with(source, rows);
    table.is_truncated |= counted.is_truncated || logged.is_truncated;
    table
}

/// PostgreSQL's statements. Other engines also list errors in `database_errors`, but `counted` already has those.
async fn logged(context: &Context<'_>) -> Result<Table, Error> {
    let queries = context.both(|range| {
        format!(
            "SELECT CONCAT(e.node_type, '/', e.node_id) AS node, digest, COALESCE(code, '') AS error_code,
    MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement, SUM(error_count) AS errors,
    SUM(error_count / interval_s) AS per_second, CAST(NULL AS DOUBLE) AS percent,
    MIN(first_sample_id) AS onset_sample, MAX(last_sample_id) AS last_sample, MAX(is_lower_bound) AS is_lower_bound,
    MIN(LEFT(COALESCE(message, error_name, code), {STATEMENT_CHARS_MAX})) AS message
  FROM {} e
  JOIN (SELECT DISTINCT node_type, node_id FROM history.sources WHERE {} AND kind = 'postgres') s
    ON s.node_type = e.node_type AND s.node_id = e.node_id
  WHERE error_count > 0 AND digest IS NOT NULL AND interval_s > 0
  GROUP BY e.node_type, e.node_id, digest, COALESCE(code, '')",
            range.call("totals", "database_errors"),
            context.ends()
        )
    });
    context.compared(ERRORS, queries, &["node", "digest", "error_code"], &format!("{GROWTH} DESC")).await
}

/// The statements whose own statistics count their errors.
async fn counted(context: &Context<'_>) -> Result<Table, Error> {
    const HAS_FAILED: &str = "sum_errors > 0 AND digest IS NOT NULL";
    let rates = |columns: &str, range: &Range, selected: &str| {
        format!(
            "SELECT {columns}, SUM(sum_errors / interval_s) AS per_second
  FROM {} t
  WHERE {selected} AND {HAS_FAILED} AND NOT {IS_MONITORING} AND interval_s > 0 GROUP BY node_type, node_id, digest",
            range.call("totals", "statements_summary")
        )
    };
    let [current, earlier] = context.both(|range| rates(&candidate_columns(), range, &context.nodes.databases()));
    let candidates = format!(
        "SELECT c.*, {GROWTH} AS weight FROM ({current}) c
LEFT JOIN ({earlier}) r ON r.node = c.node AND r.digest = c.digest ORDER BY weight DESC LIMIT {}",
        ROWS_MAX + 1
    );
    let scope = match Scope::find(context, &candidates).await? {
        Ok(scope) => scope,
        // The table may be missing from the reference period only, so the report's range can still have data.
        Err(source) if source.status == Status::NoData => Scope::of(&context.range, context.nodes, Vec::new()),
        Err(source) => return Ok(ERRORS.with(source, Vec::new())),
    };
    // Read per-interval deltas, because totals show neither when the errors occurred nor how many executions those
    // intervals had.
    let current = format!(
        "SELECT CONCAT(d.node_type, '/', d.node_id) AS node, digest, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement,
    SUM(sum_errors) AS errors, SUM(sum_errors / covered_s) AS per_second,
    1e2 * SUM(sum_errors) / NULLIF(SUM(exec_count), 0) AS percent, MIN(sample_id) AS onset_sample,
    MAX(sample_id) AS last_sample, MAX(is_lower_bound) AS is_lower_bound, CAST(NULL AS CHAR) AS message
  FROM ({}) t
  JOIN (SELECT * FROM {}
    WHERE {} AND {HAS_FAILED} AND NOT {IS_MONITORING}) d
    ON d.node_type = t.node_type AND d.node_id = t.node_id
  GROUP BY d.node_type, d.node_id, digest",
        context.range.covered("statements_summary", &scope.nodes),
        scope.range.call("deltas", "statements_summary"),
        scope.condition()
    );
    let earlier = rates(&format!("{NODE} AS node, digest"), &context.reference, &scope.condition());
    let table = context.compared(ERRORS, [current, earlier], &["node", "digest"], &format!("{GROWTH} DESC")).await?;
    Ok(scope.annotate(table))
}
