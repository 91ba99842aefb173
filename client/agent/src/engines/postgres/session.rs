//! A PostgreSQL connection and the detected properties of the server.
//!
//! A session inherits settings from the server, the database and the role. Each query overrides those that matter for its
//! own transaction only. Session-level values would hide the server's from the `config` table, and a transaction pooler
//! would pass them to other clients.
//!
//! The overrides and the query are one message, which PostgreSQL runs as one implicit transaction. The session is
//! therefore never idle in a transaction, even if the agent stalls.

use std::time::{Duration, Instant};

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::connection::connect;
use super::quoting::{literal, quoted};
use super::remedies::server_error;
use crate::readers::budget;
use crate::readers::identity::Identity;
use crate::readers::rows::{Named, number, text_ref};
use crate::source::{Cause, SourceError};

pub(super) const APPLICATION: &str = "unum agent";

/// The condition on `pg_stat_activity` that excludes the agent's sessions, including those in other databases. Any client
/// can choose an application name, so the role must match too.
pub(super) fn is_not_agent() -> String {
    format!("pid <> pg_backend_pid() AND (application_name, usename) IS DISTINCT FROM ('{APPLICATION}', session_user)")
}

/// The timeout for acquiring a lock.
const LOCK_LIMIT: Duration = Duration::from_millis(500);

/// The time within which a cancellation is attributed to an inherited timeout, and how often such a query is repeated.
const EARLY: Duration = Duration::from_millis(50);
const EARLY_RETRIES: usize = 2;

/// The memory in which a query may keep a result before it writes a temporary file. It holds the texts of 5,000
/// statements of 20 kB, and the server allocates only what a query needs.
const WORK_MEM: &str = "128MB";

/// Overrides the default isolation level. A serializable transaction fails on a standby, and a deferrable one waits for
/// the application's transactions.
const READ_COMMITTED: &str = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";

/// An open connection.
#[derive(Debug)]
pub(super) struct Session {
    client: Client,
    /// Its host and account.
    pub(super) config: Config,
    /// The time limit of each query.
    limit: Duration,
    /// The `search_path` of each query, as an SQL literal.
    search_path: String,
    connection: AbortOnDropHandle<()>,
    pub(super) server: Server,
}

/// Properties of the server and the agent's role, as of the start of the poll.
#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    /// For example `15.6`, for which `number` is 150006.
    pub(super) version: String,
    pub(super) number: u32,
    pub(super) pid: u32,
    pub(super) started_at_us: Option<i64>,
    pub(super) database: String,
    /// The role name, quoted if necessary.
    pub(super) user: String,
    /// Whether the account can see other users' sessions.
    pub(super) sees_all: bool,
    pub(super) is_standby: bool,
    /// Whether it has the administrator role of RDS, Aurora, Cloud SQL, AlloyDB or Azure.
    pub(super) is_managed: bool,
    /// Whether the source's `search_path` may replace the catalog's views, so that queries must not bypass them.
    pub(super) has_custom_views: bool,
    /// Its address, cluster name and data directory. A primary and its standbys share the system identifier.
    pub(super) place: String,
    pub(super) uptime_s: Option<f64>,
}

impl Server {
    /// Whether `pg_stat_activity` has the digests of `pg_stat_statements`.
    pub(super) fn has_query_ids(&self) -> bool {
        self.number >= 140_000
    }

    pub(super) fn identity(&self) -> Identity {
        let run = self.started_at_us.map(|at| at.to_string());
        Identity { server: self.place.clone(), run, uptime_s: self.uptime_s }
    }
}

const SERVER: &str = "SELECT current_setting('server_version') AS version, current_setting('server_version_num') AS number, \
    (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint AS started, pg_backend_pid() AS pid, \
    current_database() AS database, quote_ident(current_user) AS \"user\", pg_has_role('pg_monitor', 'USAGE') AS sees_all, \
    pg_is_in_recovery() AS is_standby, coalesce(to_regrole('rds_superuser'), to_regrole('cloudsqlsuperuser'), \
        to_regrole('alloydbsuperuser'), to_regrole('azure_pg_admin')) IS NOT NULL AS is_managed, \
    concat_ws(' ', inet_server_addr(), current_setting('port'), current_setting('cluster_name'), \
        CASE WHEN pg_has_role('pg_read_all_settings', 'USAGE') THEN current_setting('data_directory') END) AS place, \
    extract(epoch FROM now() - pg_postmaster_start_time()) AS uptime_s";

#[derive(Debug)]
pub(super) enum OpenError {
    /// The server or a pooler is configured to reject this login.
    Refused(SourceError),
    Failed(SourceError),
}

impl From<tokio_postgres::Error> for OpenError {
    fn from(error: tokio_postgres::Error) -> Self {
        let is_refused = error.as_db_error().is_some_and(|error| match *error.code() {
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION | SqlState::UNDEFINED_DATABASE => true,
            // PgBouncer uses one code for all errors.
            _ => error.message().starts_with("no such database"),
        });
        if is_refused { Self::Refused(error.into()) } else { Self::Failed(error.into()) }
    }
}

impl From<OpenError> for SourceError {
    fn from(error: OpenError) -> Self {
        let (OpenError::Refused(why) | OpenError::Failed(why)) = error;
        why
    }
}

impl From<tokio_postgres::Error> for SourceError {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.code() {
            Some(state) => server_error(state.code(), error_text(&error)),
            None => Self::new(Cause::Driver, error_text(&error)),
        }
    }
}

impl std::fmt::Display for OpenError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Self::Refused(why) | Self::Failed(why)) = self;
        f.write_str(why)
    }
}

impl Session {
    /// Ends the session gracefully, so that the server does not count it as abandoned.
    pub(super) async fn close(self) {
        drop(self.client);
        if let Err(error) = self.connection.await {
            tracing::debug!(%error, "the PostgreSQL connection task failed");
        }
    }

    pub(super) async fn open(
        config: &Config,
        tls: Option<MakeRustlsConnect>,
        limit: Duration,
        schemas: &[String],
    ) -> Result<Self, OpenError> {
        let listed: Vec<_> = schemas.iter().map(|schema| quoted(schema)).collect();
        let listed = if listed.is_empty() { "pg_catalog".to_owned() } else { listed.join(", ") };
        // Unless `pg_temp` is listed, the server searches it first.
        let search_path = literal(&format!("{listed}, pg_temp"));
        let (client, connection) = connect(config, tls).await?;
        let server = Server { has_custom_views: !schemas.is_empty(), ..Server::default() };
        let mut session = Self { client, config: config.clone(), limit, search_path, connection, server };
        session.refresh().await?;
        Ok(session)
    }

    /// The connection, without the overrides of [`Self::rows`].
    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Rereads [`Self::server`]. A connection outlasts a promotion or a grant, and through a pooler also a restart.
    pub(super) async fn refresh(&mut self) -> Result<(), tokio_postgres::Error> {
        let row = self.rows(SERVER).await?.concat();
        let text = |column| text_ref(&row, column).unwrap_or_default();
        self.server = Server {
            // Drop the distribution's suffix.
            version: text("version").split_whitespace().take(1).collect(),
            number: text("number").parse().unwrap_or(0),
            pid: text("pid").parse().unwrap_or(0),
            started_at_us: text("started").parse().ok(),
            database: text("database").to_owned(),
            user: text("user").to_owned(),
            sees_all: text("sees_all") == "t",
            is_standby: text("is_standby") == "t",
            is_managed: text("is_managed") == "t",
            has_custom_views: self.server.has_custom_views,
            place: text("place").to_owned(),
            uptime_s: number(&row, "uptime_s"),
        };
        Ok(())
    }

    /// Runs a query in a read-only transaction that does not depend on inherited settings.
    pub(super) async fn rows(&self, sql: &str) -> Result<Vec<Named>, tokio_postgres::Error> {
        self.rows_within(sql, self.limit).await
    }

    /// Like [`Self::rows`], with another time limit.
    pub(super) async fn rows_within(&self, sql: &str, limit: Duration) -> Result<Vec<Named>, tokio_postgres::Error> {
        self.overriding(&with_overrides(sql, limit, &self.search_path), limit).await
    }

    /// Runs a query that is instant, or sets its own time limit. An inherited `statement_timeout` of a millisecond or so
    /// can still cancel it, above all in a new session, so it is repeated after an early cancellation.
    async fn overriding(&self, sql: &str, limit: Duration) -> Result<Vec<Named>, tokio_postgres::Error> {
        for _ in 0..EARLY_RETRIES {
            let early_end = Instant::now() + EARLY.min(limit);
            match rows(&self.client, sql).await {
                Err(error) if error.code() == Some(&SqlState::QUERY_CANCELED) && Instant::now() < early_end => {}
                result => return result,
            }
        }
        rows(&self.client, sql).await
    }

    /// Runs a query of `pg_settings`, overriding only `transaction_isolation`. The inherited `search_path` applies, so
    /// `sql` must qualify every table, function, operator and type with `pg_catalog`.
    pub(super) async fn settings(&self, sql: &str) -> Result<Vec<Named>, tokio_postgres::Error> {
        match rows(&self.client, &format!("{READ_COMMITTED}; {sql}")).await {
            Err(error) if error.code() == Some(&SqlState::QUERY_CANCELED) => {
                // The server's `statement_timeout` is too short, so retry with the agent's. Once the timer has started,
                // the query resets the setting, so that `pg_settings` still shows the server's value.
                let retry = format!(
                    "{READ_COMMITTED}; SET LOCAL statement_timeout = {}; SELECT * FROM ({sql}) settings \
                     WHERE (SELECT pg_catalog.set_config('statement_timeout', NULL, true)) IS NOT NULL",
                    self.limit.as_millis()
                );
                self.overriding(&retry, self.limit).await
            }
            result => result,
        }
    }

    /// Runs an administrator's statement.
    pub(super) async fn execute(&self, sql: &str) -> Result<(), tokio_postgres::Error> {
        let limit_ms = self.limit.as_millis();
        self.client.batch_execute(&format!("SET LOCAL statement_timeout = {limit_ms}; {sql}")).await
    }

    /// Runs `ALTER SYSTEM`, which cannot share a transaction with `SET LOCAL`. A serializable default or a
    /// `statement_timeout` below 100 ms is therefore temporarily overridden at session level. A timeout that short
    /// could cancel the statement that reverts it.
    pub(super) async fn alter_system(&self, action: &str) -> Result<(), tokio_postgres::Error> {
        let statement = format!("ALTER SYSTEM {action}");
        let mut shown = self.overriding("SHOW default_transaction_isolation", self.limit).await?;
        shown.extend(self.overriding("SHOW statement_timeout", self.limit).await?);
        let value = |name| shown.iter().find_map(|row| text_ref(row, name)).unwrap_or_default();
        let timeout_ms = value("statement_timeout").strip_suffix("ms").and_then(|ms| ms.parse::<u32>().ok());
        if value("default_transaction_isolation") != "serializable" && timeout_ms.is_none_or(|ms| ms >= 100) {
            return self.client.batch_execute(&statement).await;
        }
        let limit_ms = self.limit.as_millis();
        let set = format!("SET statement_timeout = {limit_ms}; SET default_transaction_isolation = 'read committed'");
        self.overriding(&set, self.limit).await?;
        let altered = self.client.batch_execute(&statement).await;
        altered.and(self.client.batch_execute("RESET default_transaction_isolation; RESET statement_timeout").await)
    }
}

/// Formats a server or connection error.
pub(super) fn error_text(error: &tokio_postgres::Error) -> String {
    use std::error::Error as _;
    match (error.as_db_error(), error.source()) {
        (Some(error), _) if error.message().ends_with("no encryption") => {
            format!("{}; if the server requires TLS, append ?sslmode=require to the url", error.message())
        }
        (Some(error), _) => match error.hint() {
            Some(hint) => format!("{}; {hint}", error.message()),
            None => error.message().to_owned(),
        },
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}

/// Marks a column that [`rows`] decodes from hexadecimal.
const HEX_SUFFIX: &str = "_hex";

/// Builds a select-list item that fetches statement text as hexadecimal, for lossy decoding. The server returns such
/// text unvalidated, in the encoding of the originating session's database.
pub(super) fn lossy(expression: &str, column: &str) -> String {
    format!("encode({}, 'hex') AS {column}{HEX_SUFFIX}", bytes_of(expression))
}

/// An expression for the bytes of a text. `textsend` validates them only in a `SQL_ASCII` database, and `convert_to`
/// only in the others.
pub(super) fn bytes_of(text: &str) -> String {
    format!(
        "CASE WHEN (SELECT getdatabaseencoding() = 'SQL_ASCII') THEN convert_to({text}, 'SQL_ASCII') ELSE textsend({text}) END"
    )
}

pub(super) fn from_hex(hex: &str) -> String {
    let digit = |byte: u8| char::from(byte).to_digit(16).unwrap_or(0) as u8;
    let (pairs, _) = hex.as_bytes().as_chunks::<2>();
    let bytes: Vec<u8> = pairs.iter().map(|[high, low]| (digit(*high) << 4) | digit(*low)).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The rows of the last result, with all values as text.
async fn rows(client: &Client, sql: &str) -> Result<Vec<Named>, tokio_postgres::Error> {
    let messages = budget::timed(client.simple_query(sql)).await?;
    let row = |message: SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => {
            let cell = |(position, column): (usize, &tokio_postgres::SimpleColumn)| {
                // Names from a database with another encoding may not be UTF-8.
                let text = row.try_get(position).unwrap_or(Some("\u{fffd}"));
                match column.name().strip_suffix(HEX_SUFFIX) {
                    Some(name) => (name.to_owned(), text.map(from_hex).into()),
                    None => (column.name().to_owned(), text.into()),
                }
            };
            Some(row.columns().iter().enumerate().map(cell).collect())
        }
        _ => None,
    };
    let last = messages.iter().rposition(|message| matches!(message, SimpleQueryMessage::RowDescription(_)));
    Ok(messages.into_iter().skip(last.unwrap_or(0)).filter_map(row).collect())
}

/// Whether a logged statement is one of the agent's.
pub(super) fn is_own_query(sql: &str) -> bool {
    sql.starts_with(READ_COMMITTED) && sql.contains("pg_catalog.")
}

/// Prefixes a query with its transaction's settings. With the inherited `search_path`, any user who can create objects
/// could replace the catalog's views and functions, and run code as the agent's role.
fn with_overrides(sql: &str, limit: Duration, search_path: &str) -> String {
    let (limit_ms, lock_limit_ms) = (limit.as_millis(), LOCK_LIMIT.min(limit).as_millis());
    format!(
        "{READ_COMMITTED}, READ ONLY; SET LOCAL statement_timeout = {limit_ms}; \
         SELECT pg_catalog.set_config('lock_timeout', '{lock_limit_ms}', true), \
         pg_catalog.set_config('search_path', {search_path}, true), \
         pg_catalog.set_config('extra_float_digits', '1', true), pg_catalog.set_config('work_mem', '{WORK_MEM}', true), \
         CASE WHEN pg_catalog.current_setting('jit', true) IS NOT NULL THEN pg_catalog.set_config('jit', 'off', true) END, \
         pg_catalog.set_config('quote_all_identifiers', 'off', true); {sql}"
    )
}
