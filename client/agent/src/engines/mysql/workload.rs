//! The queries of the workload tables: waits, I/O, and the counters of tables and indexes.

use std::collections::HashMap;

use mysql_async::Conn;

use super::flavor::Flavor;
use super::session::{literal, rows};
use crate::readers::rows::{Named, text, text_ref};
use crate::source::Missing;

/// The maximum number of tables or indexes that one query of the catalog returns.
pub(super) const OBJECTS_MAX: usize = 200_000;

pub(super) const SYSTEM_SCHEMAS: &str = "('mysql', 'sys', 'performance_schema', 'information_schema')";

pub(super) fn instrument_class(name: &str) -> &'static str {
    let classes = [("wait/io/socket", "client"), ("wait/io", "io"), ("wait/lock", "lock"), ("wait/synch", "latch")];
    classes.into_iter().find(|(prefix, _)| name.starts_with(prefix)).map_or("other", |(_, class)| class)
}

pub(super) async fn wait_events(conn: &mut Conn, flavor: Flavor) -> Result<Vec<Named>, mysql_async::Error> {
    let mut filter = "EVENT_NAME <> 'idle'".to_owned();
    // The server adds up each instrument over all threads. MySQL's index lets it skip the disabled ones.
    if flavor == Flavor::Mysql {
        let enabled =
            "SELECT NAME FROM performance_schema.setup_instruments WHERE ENABLED = 'YES' AND NAME LIKE 'wait/%'";
        let enabled = rows(conn, enabled).await?;
        let names: Vec<String> = enabled.iter().filter_map(|row| text_ref(row, "name")).map(literal).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        filter = format!("EVENT_NAME IN ({})", names.join(", "));
    }
    let sql = format!(
        "SELECT EVENT_NAME AS wait_event, COUNT_STAR AS wait_count, SUM_TIMER_WAIT / 1e12 AS wait_s \
         FROM performance_schema.events_waits_summary_global_by_event_name WHERE COUNT_STAR > 0 AND {filter}"
    );
    let mut events = rows(conn, &sql).await?;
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

pub(super) fn index_reads(columns: &str, rest: &str) -> String {
    format!(
        "SELECT OBJECT_SCHEMA AS schema_name, OBJECT_NAME AS table_name, {columns} \
         FROM performance_schema.table_io_waits_summary_by_index_usage WHERE OBJECT_SCHEMA NOT IN {SYSTEM_SCHEMAS} {rest}"
    )
}
