//! The tables that need no state between polls.

use std::collections::HashMap;

use mysql_async::{Conn, Error};
use unum_proto::schemas::PublishedTable;

use super::views::{Views, is_published};
use crate::engines::mysql::process_list::busiest_sessions;
use crate::engines::mysql::session::rows;
use crate::readers::rows::{Named, text};
use crate::source::SourceSpec;

/// The maximum number of index definitions that are read.
const INDEXES_MAX: usize = 200_000;

/// TiDB compares these names case-sensitively, and spells some in upper case.
pub(super) const IS_USER_SCHEMA: &str =
    "LOWER(TABLE_SCHEMA) NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'metrics_schema')";

/// A filter for the last summary window that has ended. The history table also includes the current window.
const LAST_WINDOW: &str = "WHERE SUMMARY_END_TIME = \
    (SELECT MAX(SUMMARY_END_TIME) FROM information_schema.STATEMENTS_SUMMARY_HISTORY WHERE SUMMARY_END_TIME <= NOW())";

const TRANSACTIONS: &str = "SELECT t.ID AS id, t.SESSION_ID AS session_id, t.USER AS user, t.STATE AS state, \
    UNIX_TIMESTAMP(t.START_TIME) AS started_at, UNIX_TIMESTAMP(NOW(6)) - UNIX_TIMESTAMP(t.START_TIME) AS seconds, \
    LEFT(p.INFO, 16384) AS query FROM information_schema.TIDB_TRX t \
    LEFT JOIN information_schema.PROCESSLIST p ON p.ID = t.SESSION_ID WHERE t.SESSION_ID <> CONNECTION_ID() ORDER BY t.ID";

/// A table's rows, up to one more than the limit; none if this server has no such table.
pub(super) async fn read(
    conn: &mut Conn,
    views: &mut Views,
    table: &'static PublishedTable,
    spec: &SourceSpec,
) -> Result<Option<Vec<Named>>, Error> {
    let most = spec.rows_max() + 1;
    let limit = format!("LIMIT {most}");
    let found = match table.name {
        "processlist" => view(conn, views, "PROCESSLIST", table, &busiest_sessions(most)).await?,
        "memory_usage" => view(conn, views, "MEMORY_USAGE", table, &limit).await?,
        "tidb_trx" => view(conn, views, "TIDB_TRX", table, &limit).await?,
        "deadlocks" => view(conn, views, "DEADLOCKS", table, &limit).await?,
        "transactions" => rows(conn, &format!("{TRANSACTIONS} {limit}")).await?,
        "statements_summary_history" => {
            let select =
                views.select(conn, "STATEMENTS_SUMMARY_HISTORY", table, |column| is_published(column, spec)).await?;
            rows(conn, &format!("{select} {LAST_WINDOW} ORDER BY SUM_LATENCY DESC {limit}")).await?
        }
        "index_usage" if views.columns(conn, "TIDB_INDEX_USAGE").await?.is_empty() => return Ok(None),
        "index_usage" => {
            let usage =
                view(conn, views, "TIDB_INDEX_USAGE", table, &format!("WHERE {IS_USER_SCHEMA} {limit}")).await?;
            with_definitions(conn, usage).await?
        }
        "client_errors" => {
            let mut errors = Vec::new();
            for (scope, name) in [
                ("global", "CLIENT_ERRORS_SUMMARY_GLOBAL"),
                ("user", "CLIENT_ERRORS_SUMMARY_BY_USER"),
                ("host", "CLIENT_ERRORS_SUMMARY_BY_HOST"),
            ] {
                let in_scope = |row: Named| row.into_iter().chain([("scope".into(), scope.into())]).collect();
                errors.extend(view(conn, views, name, table, &limit).await?.into_iter().map(in_scope));
            }
            errors
        }
        _ => return Ok(None),
    };
    Ok(Some(found))
}

async fn view(
    conn: &mut Conn,
    views: &mut Views,
    name: &'static str,
    table: &PublishedTable,
    rest: &str,
) -> Result<Vec<Named>, Error> {
    let select = views.select(conn, name, table, |_| true).await?;
    rows(conn, &format!("{select} {rest}")).await
}

/// Adds each index's properties. `TIDB_INDEXES` lists only indexes that are completely built.
async fn with_definitions(conn: &mut Conn, mut usage: Vec<Named>) -> Result<Vec<Named>, Error> {
    let sql = format!(
        "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, KEY_NAME AS index_name, NON_UNIQUE = 0 AS is_unique, \
         KEY_NAME = 'PRIMARY' AS is_primary, 1 AS is_valid FROM information_schema.TIDB_INDEXES \
         WHERE SEQ_IN_INDEX = 1 AND {IS_USER_SCHEMA} LIMIT {INDEXES_MAX}"
    );
    let key = |row: &Named| {
        ["schema_name", "table_name", "index_name"].map(|column| text(row, column).map(|name| name.to_lowercase()))
    };
    let mut definitions: HashMap<_, _> = rows(conn, &sql).await?.into_iter().map(|row| (key(&row), row)).collect();
    for row in &mut usage {
        row.extend(definitions.remove(&key(row)).unwrap_or_default());
    }
    Ok(usage)
}
