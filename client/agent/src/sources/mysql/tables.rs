//! Reads the tables that need no state between polls.

use std::collections::BTreeMap;

use mysql_async::Error;
use unum_proto::model::{TableSnapshot, Value};

use super::flavor::Flavor;
use super::gaps::Parts;
use super::session::{integer, is_refusal, rows};
use super::{queries, sequences, workload};
use crate::sources::rows::{Named, text, text_ref};

/// The rows of a table; none if this server has no such table.
pub(super) async fn read(parts: &mut Parts<'_>, most: usize) -> Result<Option<Vec<Named>>, Error> {
    let conn = &mut *parts.conn;
    Ok(Some(match parts.table {
        "transactions" => rows(conn, &format!("{} LIMIT {most}", queries::TRANSACTIONS)).await?,
        "lock_waits" => lock_waits(parts, most).await?,
        "table_sizes" => rows(conn, &format!("{} LIMIT {most}", queries::TABLE_SIZES)).await?,
        "database_sizes" => rows(conn, &workload::database_sizes(most)).await?,
        "wait_events" => workload::wait_events(conn).await?,
        "io_stats" => rows(conn, workload::IO_STATS).await?,
        "table_activity" => workload::table_activity(conn, most).await?,
        "index_usage" => workload::index_usage(conn, most).await?,
        "sequence_usage" => sequences::read(parts, most).await?,
        _ => return Ok(None),
    }))
}

pub(super) async fn processlist(parts: &mut Parts<'_>, most: usize) -> Result<Vec<Named>, Error> {
    // Unlike the older view, this one does not lock all sessions while it is read.
    if parts.server.flavor == Flavor::Mysql && parts.server.has_processlist_table() {
        match rows(parts.conn, &queries::processlist(parts.server, "performance_schema", most)).await {
            Err(error) if is_refusal(&error) => {}
            result => return result,
        }
    }
    rows(parts.conn, &queries::processlist(parts.server, "information_schema", most)).await
}

async fn lock_waits(parts: &mut Parts<'_>, most: usize) -> Result<Vec<Named>, Error> {
    let metadata = format!("{} LIMIT {most}", queries::METADATA_LOCK_WAITS);
    let metadata = parts.optional("metadata locks", &metadata).await?;
    let row_locks = rows(parts.conn, &format!("{} LIMIT {most}", queries::row_lock_waits(parts.server))).await;
    // An empty table would claim that no session is waiting.
    let mut waits = if metadata.is_empty() { row_locks? } else { parts.or_missing("row locks", row_locks)? };
    waits.extend(metadata);
    add_last_statements(parts, &mut waits).await?;
    Ok(waits)
}

/// Gives each idle lock holder its last statement.
async fn add_last_statements(parts: &mut Parts<'_>, waits: &mut [Named]) -> Result<(), Error> {
    let idle: Vec<_> = waits.iter_mut().filter(|wait| text_ref(wait, "blocking_query").is_none()).collect();
    if idle.is_empty() || !parts.server.has_performance_schema {
        return Ok(());
    }
    let sql = format!(
        "SELECT t.PROCESSLIST_ID AS id, s.SQL_TEXT AS query FROM performance_schema.threads t \
         JOIN performance_schema.events_statements_current s USING (THREAD_ID) WHERE t.PROCESSLIST_ID IN ({})",
        idle.iter().map(|wait| integer(wait, "blocking_id").to_string()).collect::<Vec<_>>().join(", ")
    );
    let last = parts.optional("the statements of idle lock holders", &sql).await?;
    for wait in idle {
        let holder = last.iter().find(|row| text_ref(row, "id") == text_ref(wait, "blocking_id"));
        wait.push(("blocking_query".into(), holder.and_then(|row| text(row, "query")).into()));
    }
    Ok(())
}

/// Fills `blocked_by` and `transaction_s` of `processlist` from the other tables of the same poll.
pub(super) fn complete_processlist(tables: &mut [TableSnapshot]) {
    let pairs = |name: &str, id: &str, value: &str| {
        let table = tables.iter().find(|table| table.schema.name.as_str() == name)?;
        let (id, value) = table.schema.position(id).zip(table.schema.position(value))?;
        let pair =
            |row: &Vec<Value>| if let Value::UInt64(id) = row[id] { Some((id, row[value].clone())) } else { None };
        Some(table.rows.iter().filter_map(pair).collect::<Vec<_>>())
    };
    let ages: BTreeMap<_, _> = pairs("transactions", "session_id", "seconds").into_iter().flatten().collect();
    let mut blockers: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for (waiter, blocker) in pairs("lock_waits", "waiting_id", "blocking_id").into_iter().flatten() {
        let (Value::UInt64(blocker), known) = (blocker, blockers.entry(waiter).or_default()) else { continue };
        known.extend(Some(blocker.to_string()).filter(|blocker| !known.contains(blocker)));
    }
    let Some(sessions) = tables.iter_mut().find(|table| table.schema.name.as_str() == "processlist") else { return };
    let [Some(id), Some(age), Some(blocked_by)] =
        ["id", "transaction_s", "blocked_by"].map(|name| sessions.schema.position(name))
    else {
        return;
    };
    for row in &mut sessions.rows {
        let Value::UInt64(id) = row[id] else { continue };
        row[age] = ages.get(&id).cloned().into();
        row[blocked_by] = blockers.get(&id).filter(|ids| !ids.is_empty()).map(|ids| ids.join(",")).into();
    }
}
