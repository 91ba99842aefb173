//! What agents push for `CREATE COLLECTOR`.

use super::PublishedTable;
use crate::model::DataType::{Bool, Float64, Text, Timestamp, UInt64};
use crate::model::TableSchema;

/// The kinds of sources that can run collectors.
pub const SOURCE_KINDS: [&str; 2] = ["mysql", "postgres"];

/// Starts the comment of a result's first column. Part of the data format.
const COMMENT_PREFIX: &str = "Result of collector definition ";

/// The entry of `sources.capabilities` for a source that runs collectors.
pub const CAPABILITY: &str = "collectors";

/// The last run of each collector. It is not part of `sources`, because the stored rules of earlier releases take a
/// failing source of an unknown kind for an outage.
pub const RUNS: PublishedTable = PublishedTable {
    name: "collector_runs",
    comment: "The last run of each collector",
    key: Some(&["collector"]),
    counters: None,
    columns: &[
        ("collector", Text, "Collector name"),
        ("definition_id", UInt64, "Revision that created the definition"),
        ("state", Text, "ok, failed, or skipped (not a primary)"),
        ("rows", UInt64, "Number of rows in the result"),
        ("duration_s", Float64, "Duration in seconds, including the login"),
        ("code", Text, "Diagnostic code of the message"),
        ("message", Text, "Cause of a failure, or values that became NULL"),
        ("ran_at", Timestamp, "End of the run (agent clock)"),
        ("interval_s", Float64, "Current time between runs in seconds; NULL if the collector runs once"),
        ("is_slowed", Bool, "Whether it runs less often than defined, to limit its cost"),
    ],
};

/// The comment that ties a table to the definition that produced it.
pub fn result_comment(definition_id: u64) -> String {
    format!("{COMMENT_PREFIX}{definition_id}")
}

/// The definition that produced a pushed table, if it is a collector's result.
pub fn definition_of(schema: &TableSchema) -> Option<u64> {
    schema.columns.first()?.comment.strip_prefix(COMMENT_PREFIX)?.parse().ok()
}
