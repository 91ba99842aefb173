//! The queries of the workload tables: statements, active sessions, waits, I/O, table and index usage, and capacity.

use std::collections::HashMap;

use mysql_async::Conn;
use unum_proto::model::Value;

use super::session::{Flavor, Server, rows};
use crate::sources::rows::{Named, text, text_ref};
use crate::sources::samples::{SESSIONS_MAX, STATEMENT_CHARS};
use crate::sources::statements::TOTALS_MAX;

/// The most tables or indexes that one query of the catalog returns.
const OBJECTS_MAX: usize = 200_000;

const SYSTEM_SCHEMAS: &str = "('mysql', 'sys', 'performance_schema', 'information_schema')";

const DIGESTS: &str = "performance_schema.events_statements_summary_by_digest";

/// The key and the totals of a statement. Picoseconds become nanoseconds.
const DIGEST_TOTALS: &str = "SCHEMA_NAME AS schema_name, DIGEST AS digest, COUNT_STAR AS exec_count, \
    SUM_TIMER_WAIT DIV 1000 AS sum_latency, UNIX_TIMESTAMP(FIRST_SEEN) AS first_seen";

/// The totals of all statements.
pub(super) fn statement_totals(server: &Server) -> String {
    match server.flavor {
        Flavor::Tidb => format!(
            "SELECT `SCHEMA_NAME`, `DIGEST`, `PLAN_DIGEST`, `PREV_SAMPLE_TEXT`, `EXEC_COUNT`, `SUM_LATENCY`, \
             UNIX_TIMESTAMP(`SUMMARY_BEGIN_TIME`) AS summary_begin_time, UNIX_TIMESTAMP(`FIRST_SEEN`) AS first_seen \
             FROM information_schema.STATEMENTS_SUMMARY LIMIT {TOTALS_MAX}"
        ),
        _ => format!("SELECT {DIGEST_TOTALS} FROM {DIGESTS} LIMIT {TOTALS_MAX}"),
    }
}

/// All columns of the statements that match `filter`.
pub(super) fn statement_details(server: &Server, filter: &str) -> String {
    let mut more = String::new();
    if server.flavor == Flavor::Mysql {
        more += ", QUERY_SAMPLE_TEXT AS query_sample_text, QUANTILE_95 DIV 1000 AS p95_latency, \
                 QUANTILE_99 DIV 1000 AS p99_latency";
        if (server.number, server.patch) >= (800, 28) {
            // It is 0 unless the consumer events_statements_cpu is enabled.
            more += ", NULLIF(SUM_CPU_TIME, 0) DIV 1000 AS sum_cpu_time";
        }
    }
    format!(
        "SELECT {DIGEST_TOTALS}, DIGEST_TEXT AS digest_text, SUBSTRING_INDEX(DIGEST_TEXT, ' ', 1) AS stmt_type, \
         SUM_ERRORS AS sum_errors, SUM_WARNINGS AS sum_warnings, MAX_TIMER_WAIT DIV 1000 AS max_latency, \
         MIN_TIMER_WAIT DIV 1000 AS min_latency, AVG_TIMER_WAIT DIV 1000 AS avg_latency, \
         SUM_LOCK_TIME DIV 1000 AS sum_lock_time, SUM_ROWS_EXAMINED AS sum_rows_examined, \
         SUM_ROWS_SENT / GREATEST(COUNT_STAR, 1) AS avg_result_rows, SUM_ROWS_SENT AS sum_result_rows, \
         SUM_ROWS_AFFECTED / GREATEST(COUNT_STAR, 1) AS avg_affected_rows, SUM_ROWS_AFFECTED AS sum_affected_rows, \
         SUM_CREATED_TMP_TABLES AS sum_temp_tables, SUM_CREATED_TMP_DISK_TABLES AS sum_temp_disk_tables, \
         SUM_SORT_ROWS AS sum_sort_rows, SUM_SORT_MERGE_PASSES AS sum_sort_merge_passes, \
         SUM_NO_INDEX_USED AS sum_no_index_used, SUM_SELECT_FULL_JOIN AS sum_full_joins, \
         SCHEMA_NAME <=> 'performance_schema' AS is_monitoring, UNIX_TIMESTAMP(LAST_SEEN) AS last_seen{more} \
         FROM {DIGESTS} WHERE {filter}"
    )
}

/// The sessions that are running a statement, with their wait class.
pub(super) async fn active_sessions(conn: &mut Conn, server: &Server) -> Result<Vec<Named>, mysql_async::Error> {
    let mut sessions = rows(conn, &active_sessions_query(server)).await?;
    if server.flavor == Flavor::Tidb {
        sessions.iter_mut().for_each(|session| session.push(("wait_class".into(), "unknown".into())));
        return Ok(sessions);
    }
    // The thread state does not show a wait for a row lock.
    let waiting = "SELECT trx_mysql_thread_id AS id FROM information_schema.INNODB_TRX WHERE trx_state = 'LOCK WAIT'";
    let waiting = if sessions.is_empty() { Vec::new() } else { rows(conn, waiting).await? };
    for session in &mut sessions {
        let is_waiting = waiting.iter().any(|waiter| text_ref(waiter, "id") == text_ref(session, "id"));
        let state = text(session, "state").unwrap_or_default();
        let (class, event) = match (state_class(&state), text(session, "instrument")) {
            _ if is_waiting => ("lock", "InnoDB row lock".to_owned()),
            ("cpu", Some(instrument)) => (instrument_class(&instrument), instrument),
            (class, _) => (class, state),
        };
        session.extend([("wait_class".into(), class.into()), ("wait_event".into(), event.into())]);
    }
    Ok(sessions)
}

fn active_sessions_query(server: &Server) -> String {
    if !server.has_performance_schema {
        let digest = if server.flavor == Flavor::Tidb { "`DIGEST`" } else { "`STATE`" };
        return format!(
            "SELECT `ID`, `DB` AS schema_name, LEFT(`INFO`, {STATEMENT_CHARS}) AS query, {digest} \
             FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND COMMAND IN ('Query', 'Execute') \
             AND INFO IS NOT NULL LIMIT {SESSIONS_MAX}"
        );
    }
    // MariaDB has no digest for a statement until it ends.
    let (digest, statements) = match server.flavor {
        Flavor::Mysql => (
            ", s.DIGEST AS digest",
            "LEFT JOIN performance_schema.events_statements_current s \
             ON s.THREAD_ID = t.THREAD_ID AND s.NESTING_EVENT_LEVEL = 0 AND s.END_EVENT_ID IS NULL",
        ),
        _ => ("", ""),
    };
    // Idle replication threads also have the command Query, but no statement.
    format!(
        "SELECT t.PROCESSLIST_ID AS id, t.PROCESSLIST_DB AS schema_name, t.PROCESSLIST_STATE AS state, \
         LEFT(t.PROCESSLIST_INFO, {STATEMENT_CHARS}) AS query, w.EVENT_NAME AS instrument{digest} \
         FROM performance_schema.threads t {statements} \
         LEFT JOIN performance_schema.events_waits_current w ON w.THREAD_ID = t.THREAD_ID AND w.END_EVENT_ID IS NULL \
            AND (w.EVENT_NAME LIKE 'wait/io/file/%' OR w.EVENT_NAME LIKE 'wait/synch/%') \
         WHERE t.PROCESSLIST_ID <> CONNECTION_ID() AND (t.PROCESSLIST_COMMAND = 'Execute' \
            OR t.PROCESSLIST_COMMAND = 'Query' AND t.PROCESSLIST_INFO IS NOT NULL) LIMIT {SESSIONS_MAX}"
    )
}

/// The wait class of a thread state. Waits that the server does not report count as `cpu`.
fn state_class(state: &str) -> &'static str {
    let state = state.to_ascii_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| state.contains(part));
    match state.as_str() {
        "user sleep" => "sleep",
        "user lock" | "waiting for table flush" => "lock",
        _ if state.starts_with("waiting for") && state.ends_with(" lock") => "lock",
        _ if has(&["commit", "semi-sync", "waiting for binlog"]) && !has(&["committing alter"]) => "commit",
        _ if has(&["to client", "from client", "to net", "from net"]) => "client",
        _ if state.starts_with("waiting") => "other",
        _ => "cpu",
    }
}

fn instrument_class(name: &str) -> &'static str {
    let classes = [("wait/io/socket", "client"), ("wait/io", "io"), ("wait/lock", "lock"), ("wait/synch", "latch")];
    classes.into_iter().find(|(prefix, _)| name.starts_with(prefix)).map_or("other", |(_, class)| class)
}

pub(super) async fn wait_events(conn: &mut Conn) -> Result<Vec<Named>, mysql_async::Error> {
    let sql = "SELECT EVENT_NAME AS wait_event, COUNT_STAR AS wait_count, SUM_TIMER_WAIT / 1e12 AS wait_s \
        FROM performance_schema.events_waits_summary_global_by_event_name WHERE COUNT_STAR > 0 AND EVENT_NAME <> 'idle'";
    let mut events = rows(conn, sql).await?;
    for event in &mut events {
        let class = instrument_class(text_ref(event, "wait_event").unwrap_or_default());
        event.push(("wait_class".into(), class.into()));
    }
    Ok(events)
}

pub(super) const IO_STATS: &str = "SELECT REPLACE(EVENT_NAME, 'wait/io/file/', '') AS object, \
    COUNT_READ AS read_count, SUM_NUMBER_OF_BYTES_READ AS read_bytes, SUM_TIMER_READ / 1e12 AS read_s, \
    COUNT_WRITE AS write_count, SUM_NUMBER_OF_BYTES_WRITE AS write_bytes, SUM_TIMER_WRITE / 1e12 AS write_s, \
    COUNT_MISC AS other_count, SUM_TIMER_MISC / 1e12 AS other_s \
    FROM performance_schema.file_summary_by_event_name WHERE COUNT_STAR > 0";

/// `columns` of the user's base tables.
fn tables(columns: &str, rest: &str) -> String {
    format!(
        "SELECT TABLE_SCHEMA AS schema_name, {columns} FROM information_schema.TABLES \
         WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS} {rest}"
    )
}

pub(super) fn database_sizes(most: usize) -> String {
    let rest = format!("GROUP BY TABLE_SCHEMA ORDER BY 2 DESC LIMIT {most}");
    tables("SUM(DATA_LENGTH + INDEX_LENGTH) AS total_bytes", &rest)
}

/// Adds to each row the columns of the row of `sql` with the same key. MariaDB would join these views in quadratic time.
async fn join(conn: &mut Conn, left: &mut [Named], key: &[&str], sql: &str) -> Result<(), mysql_async::Error> {
    let key_of = |row: &Named| key.iter().map(|column| text(row, column)).collect::<Vec<_>>();
    let right = rows(conn, &format!("{sql} LIMIT {OBJECTS_MAX}")).await?;
    let mut right: HashMap<_, _> = right.into_iter().map(|row| (key_of(&row), row)).collect();
    for row in left {
        row.extend(right.remove(&key_of(row)).unwrap_or_default());
    }
    Ok(())
}

const TABLE_KEY: [&str; 2] = ["schema_name", "table_name"];

fn index_reads(columns: &str, rest: &str) -> String {
    format!(
        "SELECT OBJECT_SCHEMA AS schema_name, OBJECT_NAME AS table_name, {columns} \
         FROM performance_schema.table_io_waits_summary_by_index_usage WHERE OBJECT_SCHEMA NOT IN {SYSTEM_SCHEMAS} {rest}"
    )
}

fn indexes(columns: &str, rest: &str) -> String {
    format!(
        "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, {columns} FROM information_schema.STATISTICS \
         WHERE SEQ_IN_INDEX = 1 AND TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS} {rest}"
    )
}

/// The largest tables.
pub(super) async fn table_activity(conn: &mut Conn, most: usize) -> Result<Vec<Named>, mysql_async::Error> {
    let columns = "TABLE_NAME AS table_name, DATA_FREE AS free_bytes, 0 AS has_primary_key";
    let mut found =
        rows(conn, &tables(columns, &format!("ORDER BY DATA_LENGTH + INDEX_LENGTH DESC LIMIT {most}"))).await?;
    join(conn, &mut found, &TABLE_KEY, &indexes("1 AS has_primary_key", "AND INDEX_NAME = 'PRIMARY'")).await?;
    let counts = "SUM(COUNT_FETCH) AS rows_read, SUM(IF(INDEX_NAME IS NULL, COUNT_FETCH, 0)) AS rows_scanned, \
        SUM(COUNT_INSERT) AS rows_inserted, SUM(COUNT_UPDATE) AS rows_updated, SUM(COUNT_DELETE) AS rows_deleted";
    join(conn, &mut found, &TABLE_KEY, &index_reads(counts, "GROUP BY OBJECT_SCHEMA, OBJECT_NAME")).await?;
    Ok(found)
}

pub(super) async fn index_usage(conn: &mut Conn, most: usize) -> Result<Vec<Named>, mysql_async::Error> {
    let columns = "INDEX_NAME AS index_name, NON_UNIQUE = 0 AS is_unique, INDEX_NAME = 'PRIMARY' AS is_primary, \
        COALESCE(COMMENT, '') <> 'disabled' AS is_valid";
    let mut found = rows(conn, &indexes(columns, &format!("ORDER BY 1, 2, 3 LIMIT {most}"))).await?;
    let counts = index_reads("INDEX_NAME AS index_name, COUNT_FETCH AS rows_read", "AND INDEX_NAME IS NOT NULL");
    join(conn, &mut found, &["schema_name", "table_name", "index_name"], &counts).await?;
    Ok(found)
}

/// Auto-increment columns, the fullest first.
pub(super) async fn sequence_usage(conn: &mut Conn) -> Result<Vec<Named>, mysql_async::Error> {
    let columns = format!(
        "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, COLUMN_NAME AS column_name, DATA_TYPE AS type, \
         COLUMN_TYPE LIKE '%unsigned%' AS is_unsigned FROM information_schema.COLUMNS \
         WHERE EXTRA LIKE '%auto_increment%' AND TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS} LIMIT {OBJECTS_MAX}"
    );
    let mut found = rows(conn, &columns).await?;
    join(conn, &mut found, &TABLE_KEY, &tables("TABLE_NAME AS table_name, AUTO_INCREMENT AS next", "")).await?;
    let usage = |row: &Named| {
        let sizes = [("tinyint", 8), ("smallint", 16), ("mediumint", 24), ("int", 32), ("bigint", 64)];
        let (_, bits) = sizes.into_iter().find(|(name, _)| text_ref(row, "type") == Some(name))?;
        let max = u64::MAX >> (64 - bits + u32::from(text_ref(row, "is_unsigned") != Some("1")));
        let used = text_ref(row, "next")?.parse::<u64>().ok()?.saturating_sub(1).min(max);
        Some((max - used, used as f64 / max as f64))
    };
    let mut found: Vec<_> = found.into_iter().map(|row| (usage(&row).unzip(), row)).collect();
    found.sort_by(|((_, a), _), ((_, b), _)| b.unwrap_or(0.0).total_cmp(&a.unwrap_or(0.0)));
    let with_usage = |((remaining, ratio), mut row): ((Option<u64>, Option<f64>), Named)| {
        row.extend([("remaining".into(), Value::from(remaining)), ("used_ratio".into(), ratio.into())]);
        row
    };
    Ok(found.into_iter().map(with_usage).collect())
}
