//! The queries of the workload tables: waits, I/O, and table and index usage.

use std::collections::HashMap;

use mysql_async::Conn;

use super::session::rows;
use crate::sources::rows::{Named, text, text_ref};
use crate::sources::source::Missing;

/// The maximum number of tables or indexes that one query of the catalog returns.
pub(super) const OBJECTS_MAX: usize = 200_000;

pub(super) const SYSTEM_SCHEMAS: &str = "('mysql', 'sys', 'performance_schema', 'information_schema')";

pub(super) fn instrument_class(name: &str) -> &'static str {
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

/// Builds a query for `columns` of the base tables outside the system schemas, with the clauses in `rest` appended.
pub(super) fn tables(columns: &str, rest: &str) -> String {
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
pub(super) async fn join(
    conn: &mut Conn,
    left: &mut [Named],
    key: &[&str],
    sql: &str,
) -> Result<(), mysql_async::Error> {
    let key_of = |row: &Named| key.iter().map(|column| text(row, column)).collect::<Vec<_>>();
    let right = rows(conn, &format!("{sql} LIMIT {OBJECTS_MAX}")).await?;
    let mut right: HashMap<_, _> = right.into_iter().map(|row| (key_of(&row), row)).collect();
    for row in left {
        row.extend(right.remove(&key_of(row)).unwrap_or_default());
    }
    Ok(())
}

/// The gap in `table` on a server with more than [`OBJECTS_MAX`] tables.
pub(super) fn too_many_tables(table: &'static str) -> Missing {
    Missing::new(table, format!("only {OBJECTS_MAX} tables are read"), "grant the monitoring user fewer databases")
}

pub(super) const TABLE_KEY: [&str; 2] = ["schema_name", "table_name"];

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
