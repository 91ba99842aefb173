//! Reads the tables that need no state between polls.

use std::collections::BTreeMap;

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::PublishedTable;

use super::queries;
use super::session::{Flavor, Session, is_forbidden, rows};
use super::workload;
use crate::sources::rows::{Named, text_ref};
use crate::sources::source::Missing;

/// The rows of a table; none if this server has no such table. Adds what the rows lack to `missing`.
pub(super) async fn read(
    session: &mut Session,
    table: &'static PublishedTable,
    most: usize,
    missing: &mut Vec<Missing>,
) -> Result<Option<Vec<Named>>, mysql_async::Error> {
    if session.server.flavor == Flavor::Tidb {
        return read_tidb(session, table, most, missing).await;
    }
    let Session { conn, server, .. } = session;
    let found = match table.name {
        "processlist" if server.flavor == Flavor::Mysql && server.has_processlist_table() => {
            rows(conn, &format!("{} {}", queries::PROCESSLIST, queries::busiest_sessions(most))).await?
        }
        "processlist" => return view(session, "PROCESSLIST", table, &queries::busiest_sessions(most), missing).await,
        "transactions" => rows(conn, &format!("{} LIMIT {most}", queries::TRANSACTIONS)).await?,
        "lock_waits" => {
            let mut waits = rows(conn, &format!("{} LIMIT {most}", queries::row_lock_waits(server))).await?;
            match rows(conn, &format!("{} LIMIT {most}", queries::METADATA_LOCK_WAITS)).await {
                Err(error) if is_forbidden(&error) => {
                    let grant = queries::grant(table.name, server);
                    missing.push(Missing::new(table.name, "metadata locks are not visible", grant));
                }
                metadata_waits => waits.extend(metadata_waits?),
            }
            waits
        }
        "table_sizes" => rows(conn, &format!("{} LIMIT {most}", queries::TABLE_SIZES)).await?,
        "database_sizes" => rows(conn, &workload::database_sizes(most)).await?,
        "wait_events" => workload::wait_events(conn).await?,
        "io_stats" => rows(conn, workload::IO_STATS).await?,
        "table_activity" => workload::table_activity(conn, most).await?,
        "index_usage" => workload::index_usage(conn, most).await?,
        "sequence_usage" => workload::sequence_usage(conn).await?,
        _ => return Ok(None),
    };
    Ok(Some(found))
}

async fn read_tidb(
    session: &mut Session,
    table: &'static PublishedTable,
    most: usize,
    missing: &mut Vec<Missing>,
) -> Result<Option<Vec<Named>>, mysql_async::Error> {
    let limit = format!("LIMIT {most}");
    let (name, rest) = match table.name {
        "processlist" => ("PROCESSLIST", queries::busiest_sessions(most)),
        "memory_usage" => ("MEMORY_USAGE", limit),
        "tidb_trx" => ("TIDB_TRX", limit),
        "deadlocks" => ("DEADLOCKS", limit),
        "statements_summary_history" => {
            ("STATEMENTS_SUMMARY_HISTORY", format!("{} ORDER BY SUM_LATENCY DESC {limit}", queries::TIDB_LAST_WINDOW))
        }
        "index_usage" if session.select("TIDB_INDEX_USAGE", table).await?.is_none() => return Ok(None),
        "index_usage" => ("TIDB_INDEX_USAGE", format!("WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys') {limit}")),
        "table_sizes" => return rows(&mut session.conn, &format!("{} {limit}", queries::TABLE_SIZES)).await.map(Some),
        "database_sizes" => return rows(&mut session.conn, &workload::database_sizes(most)).await.map(Some),
        "lock_waits" => return tidb_lock_waits(session, most).await.map(Some),
        "client_errors" => {
            let mut errors = Vec::new();
            for (scope, suffix) in [("global", "GLOBAL"), ("user", "BY_USER"), ("host", "BY_HOST")] {
                let found = view(session, &format!("CLIENT_ERRORS_SUMMARY_{suffix}"), table, &limit, missing).await?;
                let in_scope = |row: Named| row.into_iter().chain([("scope".into(), scope.into())]).collect();
                errors.extend(found.into_iter().flatten().map(in_scope));
            }
            return Ok(Some(errors));
        }
        _ => return Ok(None),
    };
    view(session, name, table, &rest, missing).await
}

/// The columns that a table of `information_schema` shares with `table`.
async fn view(
    session: &mut Session,
    name: &str,
    table: &'static PublishedTable,
    rest: &str,
    missing: &mut Vec<Missing>,
) -> Result<Option<Vec<Named>>, mysql_async::Error> {
    let Some(select) = session.select(name, table).await? else {
        let why = format!("this server has no {name}");
        missing.push(Missing::new(table.name, why, "omit it from the source's `tables` list"));
        return Ok(None);
    };
    rows(&mut session.conn, &format!("{select} {rest}")).await.map(Some)
}

/// The waits of this server's transactions. `DATA_LOCK_WAITS` asks every TiKV, so it is read only if there are any.
async fn tidb_lock_waits(session: &mut Session, most: usize) -> Result<Vec<Named>, mysql_async::Error> {
    let waiting = rows(&mut session.conn, queries::TIDB_WAITING_TRANSACTIONS).await?;
    let ids: Vec<_> = waiting.iter().filter_map(|row| text_ref(row, "id")?.parse::<u64>().ok()).collect();
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let ids = ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let sql = format!("{} WHERE TRX_ID IN ({ids}) LIMIT {most}", queries::TIDB_LOCK_WAITS);
    let mut waits = rows(&mut session.conn, &sql).await?;
    for wait in &mut waits {
        let waiter = waiting.iter().find(|row| text_ref(row, "id") == text_ref(wait, "waiting_transaction"));
        wait.extend(waiter.into_iter().flatten().cloned());
    }
    Ok(waits)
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
