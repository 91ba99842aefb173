//! Table expressions for sums of counters.
//!
//! Replicas of 0.2.0 have only `deltas()` and `readings()`. For them, a subquery computes the columns that the report
//! uses. Every expression therefore needs an alias.

use unum_proto::fallback;
use unum_sdk::Error;

use crate::model::Range;
use crate::{Failure, Sql};

/// A table of counters, with the label columns and aggregates that emulate `totals()` on servers that lack it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CounterTable {
    name: &'static str,
    labels: &'static str,
    aggregates: &'static str,
}

pub(crate) const STATEMENTS: CounterTable = CounterTable {
    name: "statements_summary",
    labels: "schema_name, digest, digest_text, is_top_level, is_monitoring",
    aggregates: "SUM(exec_count) AS exec_count, SUM(sum_latency) AS sum_latency, SUM(sum_errors) AS sum_errors,
      SUM(sum_result_rows) AS sum_result_rows, SUM(sum_rows_examined) AS sum_rows_examined,
      SUM(sum_blocks_hit) AS sum_blocks_hit, SUM(sum_blocks_read) AS sum_blocks_read,
      MAX(sum_latency / interval_s) AS peak_rate, MAX(sum_latency * 1e0 / NULLIF(exec_count, 0)) AS peak_average,
      MAX(is_lower_bound) AS is_lower_bound",
};

pub(crate) const STATUS: CounterTable = CounterTable {
    name: "status",
    labels: "metric",
    aggregates: "SUM(number) AS number, MAX(is_lower_bound) AS is_lower_bound",
};

pub(crate) const SESSIONS: CounterTable = CounterTable {
    name: "session_samples",
    labels: "digest, wait_class, wait_event",
    // A vanished row does not make the sum a lower bound: an agent drops only idle rows, so no counts are lost.
    aggregates: "SUM(samples) AS samples, SUM(db_time_s) AS db_time_s,
      MAX(is_lower_bound AND delta_kind <> 'vanished') AS is_lower_bound",
};

/// Whether counter sums come from the server's `totals()` or are emulated by aggregating `deltas()`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Counters {
    Stored,
    Emulated,
}

impl Counters {
    pub(crate) async fn detect(sql: &dyn Sql, range: &Range) -> Result<Self, Error> {
        match sql.select(&format!("SELECT 1 FROM {} LIMIT 0", range.call("totals", STATUS.name))).await {
            Err(Failure::Fatal(error)) => Err(error),
            // Release 0.2.0 reports an unknown function as an unknown table.
            Err(Failure::Missing(message) | Failure::Denied(message))
                if fallback::is_unknown_function(&message, "totals") =>
            {
                Ok(Self::Emulated)
            }
            // Any other failure recurs in the queries that read the table, which report it.
            _ => Ok(Self::Stored),
        }
    }

    /// One row per node and set of labels.
    pub(crate) fn totals(self, table: CounterTable, range: &Range) -> String {
        let CounterTable { name, labels, aggregates } = table;
        match self {
            Self::Stored => range.call("totals", name),
            Self::Emulated => format!(
                "(SELECT sums.*, covered_s AS interval_s FROM ({}) coverage
    JOIN (SELECT node_type, node_id, {labels},
      {aggregates}
      FROM {} GROUP BY node_type, node_id, {labels}) sums
    ON sums.node_type = coverage.node_type AND sums.node_id = coverage.node_id)",
                range.covered(name, "TRUE"),
                range.call("deltas", name)
            ),
        }
    }

    /// One row per node, wait class and interval.
    pub(crate) fn wait_classes(self, range: &Range) -> String {
        match self {
            Self::Stored => range.call("node_totals", SESSIONS.name),
            Self::Emulated => format!(
                "(SELECT node_type, node_id, wait_class, sample_id, MAX(interval_s) AS interval_s, {}
    FROM {} GROUP BY node_type, node_id, wait_class, sample_id)",
                SESSIONS.aggregates,
                range.call("deltas", SESSIONS.name)
            ),
        }
    }
}
