//! A MySQL connection and the detected properties of the server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_proto::model::Value;

use super::defaults;
use super::flavor::Flavor;
use super::provider::Provider;
use super::refusals::Refusals;
use super::remedies::server_error;
use crate::readers::budget::timed;
use crate::readers::rows as cells;
use crate::readers::rows::Named;
use crate::readers::status::started_at_us;
use crate::source::{Cause, SourceError};

/// Characters of statement text to fetch. This exceeds the published length so that truncation is detected.
pub(super) const TEXT_CHARS: usize = 16_384;

/// How often a session that lacks a grant is replaced. A global privilege applies only to new connections.
const GRANT_RETRY: Duration = Duration::from_secs(60);

/// An open connection and the properties of its server.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) conn: Conn,
    pub(super) server: Server,
    pub(super) lacks_grant: bool,
    opened_at: Instant,
}

/// Server properties that are read once per connection.
#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) flavor: Flavor,
    /// The reported version, such as `10.11.6-MariaDB` or `v8.5.6`.
    pub(super) version: String,
    /// The version as a number: 10.11 is 1011, and 8.0 is 800.
    pub(super) number: u32,
    pub(super) patch: u32,
    pub(super) provider: Option<Provider>,
    pub(super) has_performance_schema: bool,
    pub(super) started_at_us: Option<i64>,
    pub(super) pid_file: PathBuf,
    /// The system's ID of the thread that serves this connection. Only MariaDB reports it.
    pub(super) thread: Option<i32>,
    /// The current account as a quoted `user@host`.
    pub(super) user: String,
    /// Whether the account can see other users' sessions.
    pub(super) sees_all: bool,
    pub(super) refusals: Refusals,
}

impl Server {
    /// Whether a MySQL server has `performance_schema.processlist`.
    pub(super) fn has_processlist_table(&self) -> bool {
        self.has_performance_schema && (self.number, self.patch) >= (800, 22)
    }
}

/// The global variables that describe the installation. TiDB has only placeholders for them.
pub(super) async fn installation(
    conn: &mut Conn,
    flavor: Flavor,
) -> Result<BTreeMap<String, String>, mysql_async::Error> {
    let sql = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('aurora_server_id', 'basedir', 'performance_schema', 'pid_file')";
    let found = if flavor == Flavor::Tidb { Vec::new() } else { rows(conn, sql).await? };
    Ok(found.iter().filter_map(|row| cells::text(row, "variable_name").zip(cells::text(row, "value"))).collect())
}

/// The current account as a quoted `user@host`.
pub(super) async fn account(conn: &mut Conn) -> Result<String, SourceError> {
    Ok(match one(conn, "SELECT CURRENT_USER()").await?.unwrap_or_default().rsplit_once('@') {
        Some((user, host)) => format!("{}@{}", identifier(user), identifier(host)),
        None => "unum".to_owned(),
    })
}

/// The server's uptime in seconds.
pub(super) async fn uptime(conn: &mut Conn) -> Result<Option<String>, SourceError> {
    let found = rows(conn, "SHOW GLOBAL STATUS LIKE 'Uptime'").await?;
    Ok(cells::text(&found.concat(), "value"))
}

impl Session {
    /// Prepares a new connection. No statement runs longer than `limit`, so one slow table does not fail the others.
    pub(super) async fn open(mut conn: Conn, limit: Duration) -> Result<Self, SourceError> {
        defaults::reset(&mut conn).await?;
        let version: String = one(&mut conn, "SELECT VERSION()").await?.unwrap_or_default();
        let flavor = Flavor::of(&version);
        let (number, patch) = {
            let mut parts = version.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
            (parts.next().unwrap_or(0) * 100 + parts.next().unwrap_or(0), parts.next().unwrap_or(0))
        };
        let version = match version.split_once("-TiDB-") {
            Some((_, own)) => own.to_owned(),
            None => version,
        };
        defaults::configure(&mut conn, flavor, number, limit).await?;
        if flavor != Flavor::Tidb {
            // The default database marks the agent's statements in the summary, and STATEMENT_DIGEST needs one.
            match conn.query_drop("USE performance_schema").await {
                Err(error) if is_refusal(&error) => {}
                result => result?,
            }
        }
        let variables = installation(&mut conn, flavor).await?;
        let has_performance_schema = variables.get("performance_schema").is_some_and(|value| value == "ON");
        let provider = Provider::detect(&version, &variables);
        // TiDB cannot report its uptime while its storage is down, so the TiDB collector queries it later, after
        // reading the sessions.
        let uptime = if flavor == Flavor::Tidb { None } else { uptime(&mut conn).await? };
        let started_at_us = uptime.and_then(|seconds| started_at_us(&seconds));
        let user = account(&mut conn).await?;
        let grants = rows(&mut conn, "SHOW GRANTS").await?;
        let sees_all = grants.iter().flatten().any(|(_, grant)| {
            matches!(grant, Value::Text(grant) if grant.contains(" ON *.* ") && (grant.contains("PROCESS") || grant.contains("ALL PRIVILEGES")))
        });
        let pid_file = variables.get("pid_file").map(PathBuf::from).unwrap_or_default();
        let sql = "SELECT TID FROM information_schema.PROCESSLIST WHERE ID = CONNECTION_ID()";
        let thread = if flavor == Flavor::Mariadb { one(&mut conn, sql).await.ok().flatten() } else { None };
        let server = Server {
            flavor,
            version,
            number,
            patch,
            provider,
            has_performance_schema,
            started_at_us,
            pid_file,
            thread: thread.and_then(|id| id.parse().ok()),
            user,
            sees_all,
            refusals: Refusals::default(),
        };
        Ok(Self { conn, server, lacks_grant: false, opened_at: Instant::now() })
    }

    /// Postpones the next attempt to replace this session.
    pub(super) fn renewed(self) -> Self {
        Self { opened_at: Instant::now(), ..self }
    }

    pub(super) fn should_retry_grants(&self) -> bool {
        self.lacks_grant && self.opened_at.elapsed() >= GRANT_RETRY
    }
}

pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(super) fn literal(text: &str) -> String {
    mysql_async::Value::from(text).as_sql(false)
}

/// The value of an ID or counter column, or 0 for NULL.
pub(super) fn integer(row: &Named, column: &str) -> u64 {
    cells::text_ref(row, column).and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// The IDs as an SQL list.
pub(super) fn id_list(ids: impl IntoIterator<Item = u64>) -> String {
    ids.into_iter().map(|id| id.to_string()).collect::<Vec<_>>().join(", ")
}

pub(super) fn named<'a>(cells: impl IntoIterator<Item = (&'a str, Value)>) -> Named {
    cells.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The UTC offset of the server's host in seconds. InnoDB and MariaDB's log write times in that zone.
pub(super) async fn system_utc_offset_s(conn: &mut Conn) -> Result<i32, mysql_async::Error> {
    let sql =
        "SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS seconds";
    Ok(cells::number(&rows(conn, sql).await?.concat(), "seconds").unwrap_or(0.0) as i32)
}

/// Runs `sql` and returns the first column of the first row.
pub(super) async fn one(conn: &mut Conn, sql: &str) -> Result<Option<String>, SourceError> {
    let row: Option<mysql_async::Row> = timed(conn.query_first(sql)).await?;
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
pub(super) fn error_text(error: &mysql_async::Error) -> String {
    match error {
        mysql_async::Error::Server(error) => format!("{} ({})", error.message, error.code),
        mysql_async::Error::Io(error) => error.to_string(),
        other => other.to_string(),
    }
}

impl From<mysql_async::Error> for SourceError {
    fn from(error: mysql_async::Error) -> Self {
        match &error {
            mysql_async::Error::Server(refusal) => server_error(refusal.code, error_text(&error)),
            _ => Self::new(Cause::Driver, error_text(&error)),
        }
    }
}

/// Whether the error came from the server, so that the connection is still usable.
pub(super) fn is_refusal(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(_))
}

/// Whether the error reports denied access or a missing privilege. 1356 is a view's error for a denied base table.
pub(super) fn is_forbidden(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(error) if matches!(error.code, 1044 | 1045 | 1142 | 1143 | 1227 | 1356 | 1370 | 8121))
}

/// Runs `sql` and returns rows keyed by lowercase column name.
pub(super) async fn rows(conn: &mut Conn, sql: &str) -> Result<Vec<Named>, mysql_async::Error> {
    let rows: Vec<mysql_async::Row> = timed(conn.query(sql)).await?;
    let names = rows.first().map(mysql_async::Row::columns).unwrap_or_default();
    let names: Vec<String> = names.iter().map(|column| column.name_str().to_lowercase()).collect();
    let named = |row: mysql_async::Row| {
        let cell = |(position, name): (usize, &String)| (name.clone(), row.as_ref(position).and_then(text).into());
        names.iter().enumerate().map(cell).collect()
    };
    Ok(rows.into_iter().map(named).collect())
}
