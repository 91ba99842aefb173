//! The `slow_query` table: recent queries that exceeded `sql.slow_query_threshold_ms`, with TiDB's columns.

use std::collections::VecDeque;

use unum_proto::model::Row;
use unum_proto::typed_rows;

use super::handle::{Ended, QueryHandle};
use super::processlist::cut;

typed_rows! {
    /// The table has one row per query, oldest first.
    pub const COLUMNS;
    fn row(query: &QueryHandle, ended: &Ended<'_>, redact: bool) {
        let request = &query.request;
        let failure = query.failure(ended.end, redact);
        let failed = failure.as_deref();
    }
    "time": Timestamp, "Time at which the query ended" => ended.at_us;
    "user": Text, "User name; client-supplied if authentication is disabled" => request.user.as_str();
    "host": Text, "Client address" => request.host.as_str();
    "conn_id": UInt64, "Query ID" => query.id;
    "query_time": Float64, "Total duration in seconds" => ended.took.as_secs_f64();
    "wait_ts": Float64, "Time spent waiting for the read barrier, in seconds" => ended.times.barrier.as_secs_f64();
    "compile_time": Float64, "Planning time in seconds" => ended.times.plan.as_secs_f64();
    "db": Text, "Default schema" => request.schema.as_str();
    "is_internal": Bool, "Always false" => false;
    "digest": Text, "Statement digest" => query.digest().map(|digest| digest.id.as_str());
    "mem_max": Int64, "Peak memory held by query operators and scans, in bytes" => i64::try_from(ended.memory_bytes).unwrap_or(i64::MAX);
    "result_rows": Int64, "Rows sent" => i64::try_from(ended.rows).unwrap_or(i64::MAX);
    "succ": Bool, "Whether all rows were sent" => failed.is_none();
    "query": Text, "Statement text, truncated to 2048 bytes" => cut(query.published_text(redact), TEXT_BYTES_MAX);
    "error": Text, "Error message, if the query failed" => failed.map(|why| cut(why, TEXT_BYTES_MAX));
}

/// Maximum slow queries retained: a busy hour's worth, yet a small part of one push.
const QUERIES_MAX: usize = 100;

/// Maximum size of a recorded statement or error.
const TEXT_BYTES_MAX: usize = 2048;

/// A ring buffer of recent slow queries.
#[derive(Debug, Default)]
pub(crate) struct SlowQueries {
    /// The original and the redacted form of each row, so that enabling redaction also covers earlier queries.
    rows: VecDeque<(Row, Row)>,
    changes: u64,
}

impl SlowQueries {
    pub(super) fn add(&mut self, query: &QueryHandle, ended: &Ended<'_>) {
        if self.rows.len() == QUERIES_MAX {
            self.rows.pop_front();
        }
        self.changes += 1;
        self.rows.push_back((row(query, ended, false), row(query, ended, true)));
    }

    pub(super) fn rows(&self, redact: bool) -> Vec<Row> {
        self.rows.iter().map(|(plain, redacted)| if redact { redacted } else { plain }).cloned().collect()
    }

    /// Incremented on every change.
    pub(super) fn changes(&self) -> u64 {
        self.changes
    }
}
