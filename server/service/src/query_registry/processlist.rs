//! The `processlist` table: running queries, watches and idle connections, with TiDB's columns.

use std::time::Instant;

use unum_proto::model::typed::Null;
use unum_proto::model::{QueryId, limits};
use unum_proto::typed_rows;

use super::connections::LoggedInUser;
use super::handle::QueryHandle;

/// The values of one process list row.
#[derive(Debug)]
pub(super) struct ProcessRow<'a> {
    id: QueryId,
    user: &'a str,
    host: &'a str,
    schema: &'a str,
    command: &'static str,
    since: Instant,
    stage: &'static str,
    info: Option<&'a str>,
    digest: Option<&'a str>,
    memory_bytes: u64,
    rows: u64,
}

impl<'a> ProcessRow<'a> {
    /// A query or a watch.
    pub(super) fn query(command: &'static str, query: &'a QueryHandle, info_bytes_max: usize, redact: bool) -> Self {
        let request = &query.request;
        Self {
            id: query.id,
            user: &request.user,
            host: &request.host,
            schema: &request.schema,
            command,
            since: query.started,
            stage: query.stage(),
            info: Some(cut(query.published_text(redact), info_bytes_max)),
            digest: query.digest().map(|digest| digest.id.as_str()),
            memory_bytes: query.memory.bytes() as u64,
            rows: query.rows(),
        }
    }

    /// The row for an idle connection.
    pub(super) fn idle(id: QueryId, LoggedInUser { user, host, schema, since }: &'a LoggedInUser) -> Self {
        let (stage, info, digest, memory_bytes, rows) = ("", None, None, 0, 0);
        Self { id, user, host, schema, command: "Sleep", since: *since, stage, info, digest, memory_bytes, rows }
    }
}

typed_rows! {
    /// The table has one row per query, ordered by ID.
    pub const COLUMNS;
    pub(super) fn row(shown: &ProcessRow<'_>) {}
    "id": UInt64, "Query ID, for use with KILL QUERY" => shown.id;
    "user": Text, "User name; client-supplied if authentication is disabled" => shown.user;
    "host": Text, "Client address" => shown.host;
    "db": Text, "Default schema" => shown.schema;
    "command": Text, "Query, Watch, or Sleep for an idle MySQL connection (listed only by the replica that serves it)" => shown.command;
    "time": Int64, "Seconds since the query started or the connection became idle" => i64::try_from(shown.since.elapsed().as_secs()).unwrap_or(i64::MAX);
    "state": Text, "Execution stage" => shown.stage;
    "info": Text, "Statement text, truncated to 4096 bytes (fewer when many queries are running)" => shown.info;
    "digest": Text, "Statement digest" => shown.digest;
    "mem": UInt64, "Memory held by query operators and scans, in bytes" => shown.memory_bytes;
    "disk": UInt64, "Always 0: queries do not spill to disk" => 0u64;
    "txnstart": Text, "Always NULL" => Null;
    "resource_group": Text, "Always NULL" => Null;
    "session_alias": Text, "Always NULL" => Null;
    "rows_affected": UInt64, "Rows sent so far" => shown.rows;
    "tidb_cpu": Int64, "Always NULL" => Null;
    "tikv_cpu": Int64, "Always NULL" => Null;
}

/// Maximum bytes of statement text in one row.
pub(super) const INFO_BYTES_MAX: usize = 4096;

/// Maximum total bytes of statement text in the pushed table: half of the push size limit.
const PUSHED_INFO_BYTES_MAX: usize = limits::PUSH_BYTES_MAX / 2;

/// The text limit per statement when a push lists `queries` of them.
pub(super) fn pushed_info_bytes(queries: usize) -> usize {
    INFO_BYTES_MAX.min(PUSHED_INFO_BYTES_MAX / queries.max(1))
}

/// A statement cut to a length.
pub(super) fn cut(sql: &str, bytes_max: usize) -> &str {
    &sql[..sql.floor_char_boundary(bytes_max)]
}
