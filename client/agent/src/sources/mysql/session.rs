//! A MySQL connection and the detected properties of the server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_proto::model::{DataType, Value};
use unum_proto::schemas::PublishedTable;

use super::defaults;
use crate::sources::rows::Named;
use crate::sources::status::started_at_us;

/// Characters of statement text to fetch. This exceeds the published length so that truncation is detected.
pub(super) const TEXT_CHARS: usize = 16_384;

/// The server product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flavor {
    Mysql,
    Mariadb,
    Tidb,
}

/// An open connection and the properties of its server.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) conn: Conn,
    pub(super) server: Server,
    /// Cached `SELECT` statements, by `information_schema` table.
    selects: BTreeMap<String, Option<String>>,
}

/// Server properties that are read once per connection.
#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) flavor: Flavor,
    /// The reported version, such as `10.11.6-MariaDB` or `v8.5.6`.
    pub(super) version: String,
    /// 10.11 as 1011, 8.0 as 800.
    pub(super) number: u32,
    pub(super) patch: u32,
    pub(super) has_performance_schema: bool,
    pub(super) started_at_us: Option<i64>,
    pub(super) pid_file: PathBuf,
    /// The current account as a quoted `user@host`.
    pub(super) user: String,
    /// Whether the account can see other users' sessions.
    pub(super) sees_all: bool,
}

impl Server {
    /// Whether a MySQL server has `performance_schema.processlist`.
    pub(super) fn has_processlist_table(&self) -> bool {
        self.has_performance_schema && (self.number, self.patch) >= (800, 22)
    }
}

impl Session {
    /// Prepares a new connection. No statement runs longer than `limit`, so one slow table does not fail the others.
    pub(super) async fn open(mut conn: Conn, limit: Duration) -> Result<Self, String> {
        defaults::reset(&mut conn).await.map_err(|e| told(&e))?;
        let version: String = one(&mut conn, "SELECT VERSION()").await?.unwrap_or_default();
        let flavor = match version.to_lowercase() {
            version if version.contains("tidb") => Flavor::Tidb,
            version if version.contains("mariadb") => Flavor::Mariadb,
            _ => Flavor::Mysql,
        };
        let (number, patch) = {
            let mut parts = version.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
            (parts.next().unwrap_or(0) * 100 + parts.next().unwrap_or(0), parts.next().unwrap_or(0))
        };
        let version = match version.split_once("-TiDB-") {
            Some((_, own)) => own.to_owned(),
            None => version,
        };
        defaults::configure(&mut conn, flavor, number, limit).await.map_err(|e| told(&e))?;
        if flavor != Flavor::Tidb {
            // The default database marks the agent's statements in the summary, and STATEMENT_DIGEST needs one.
            match conn.query_drop("USE performance_schema").await {
                Err(error) if is_forbidden(&error) => {}
                result => result.map_err(|e| told(&e))?,
            }
        }
        let has_performance_schema = flavor != Flavor::Tidb
            && one(&mut conn, "SELECT @@GLOBAL.performance_schema").await?.as_deref() == Some("1");
        let uptime = rows(&mut conn, "SHOW GLOBAL STATUS LIKE 'Uptime'").await.map_err(|e| told(&e))?;
        let started_at_us = uptime.first().and_then(|row| started_at_us(&crate::sources::rows::text(row, "value")?));
        let pid_file: Option<String> = one(&mut conn, "SELECT @@GLOBAL.pid_file").await.unwrap_or_default();
        let user: Option<String> = one(&mut conn, "SELECT CURRENT_USER()").await?;
        let user = match user.unwrap_or_default().rsplit_once('@') {
            Some((user, host)) => format!("`{}`@`{host}`", user.replace('`', "``")),
            None => "unum".to_owned(),
        };
        let grants = rows(&mut conn, "SHOW GRANTS").await.map_err(|e| told(&e))?;
        let sees_all = grants.iter().flatten().any(|(_, grant)| {
            matches!(grant, Value::Text(grant) if grant.contains(" ON *.* ") && (grant.contains("PROCESS") || grant.contains("ALL PRIVILEGES")))
        });
        let pid_file = pid_file.unwrap_or_default().into();
        let server =
            Server { flavor, version, number, patch, has_performance_schema, started_at_us, pid_file, user, sees_all };
        Ok(Self { conn, server, selects: BTreeMap::new() })
    }
}

impl Session {
    /// Builds a `SELECT` of the columns that the `information_schema` table `of` shares with `table`, which vary by
    /// version. Returns `None` if there are none.
    pub(super) async fn select(
        &mut self,
        of: &str,
        table: &PublishedTable,
    ) -> Result<Option<String>, mysql_async::Error> {
        if let Some(known) = self.selects.get(of) {
            return Ok(known.clone());
        }
        let columns = format!(
            "SELECT COLUMN_NAME AS name FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'information_schema' AND TABLE_NAME = '{of}'"
        );
        let mut picked = Vec::new();
        for row in rows(&mut self.conn, &columns).await? {
            let Some((_, Value::Text(name))) = row.into_iter().next() else { continue };
            // Map MariaDB's column names to ours.
            let own = match name.to_lowercase().as_str() {
                "memory_used" => "mem".to_owned(),
                "examined_rows" => "rows_examined".to_owned(),
                // TiDB's names in `TIDB_INDEX_USAGE`.
                "table_schema" => "schema_name".to_owned(),
                "query_total" => "scans".to_owned(),
                "rows_access_total" => "rows_read".to_owned(),
                "last_access_time" => "last_used".to_owned(),
                other => other.to_owned(),
            };
            match table.columns.iter().find(|(column, ..)| *column == own) {
                Some((_, DataType::Timestamp, _)) => picked.push(format!("UNIX_TIMESTAMP(`{name}`) AS `{own}`")),
                // Truncate on the server, to avoid fetching megabytes that would be discarded.
                Some(_) if own == "info" => picked.push(format!("LEFT(`{name}`, {TEXT_CHARS}) AS `{own}`")),
                Some(_) => picked.push(format!("`{name}` AS `{own}`")),
                None => {}
            }
        }
        let select =
            (!picked.is_empty()).then(|| format!("SELECT {} FROM information_schema.`{of}`", picked.join(", ")));
        self.selects.insert(of.to_owned(), select.clone());
        Ok(select)
    }
}

/// Runs `sql` and returns the first column of the first row.
pub(super) async fn one(conn: &mut Conn, sql: &str) -> Result<Option<String>, String> {
    let row: Option<mysql_async::Row> = conn.query_first(sql).await.map_err(|e| told(&e))?;
    Ok(row.and_then(|row| text(row.as_ref(0)?)))
}

/// Converts a value to a string. The text protocol sends all values as strings.
pub(super) fn text(value: &mysql_async::Value) -> Option<String> {
    match value {
        mysql_async::Value::NULL => None,
        mysql_async::Value::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        other => Some(other.as_sql(true).trim_matches('\'').to_owned()),
    }
}

/// The server or I/O error message, without the driver's prefix.
pub(super) fn told(error: &mysql_async::Error) -> String {
    match error {
        mysql_async::Error::Server(error) => format!("{} ({})", error.message, error.code),
        mysql_async::Error::Io(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// Whether the error came from the server, so that the connection is still usable.
pub(super) fn is_refusal(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(_))
}

/// Whether the error reports denied access or a missing privilege.
pub(super) fn is_forbidden(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(error) if matches!(error.code, 1044 | 1045 | 1142 | 1143 | 1227 | 1370 | 8121))
}

/// Runs `sql` and returns rows keyed by lowercase column name.
pub(super) async fn rows(conn: &mut Conn, sql: &str) -> Result<Vec<Named>, mysql_async::Error> {
    let rows: Vec<mysql_async::Row> = conn.query(sql).await?;
    let names = rows.first().map(mysql_async::Row::columns).unwrap_or_default();
    let names: Vec<String> = names.iter().map(|column| column.name_str().to_lowercase()).collect();
    let named = |row: mysql_async::Row| {
        let cell = |(position, name): (usize, &String)| (name.clone(), row.as_ref(position).and_then(text).into());
        names.iter().enumerate().map(cell).collect()
    };
    Ok(rows.into_iter().map(named).collect())
}
