//! A PostgreSQL connection and the detected properties of the server.

use std::time::Duration;

use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::Value;

use crate::sources::rows::Named;

/// How long a lock is waited for.
const LOCK_LIMIT: Duration = Duration::from_millis(500);

/// How a connection is encrypted.
#[derive(Clone)]
pub(super) struct MakeTls(pub(super) MakeRustlsConnect);

impl std::fmt::Debug for MakeTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TLS")
    }
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) client: Client,
    connection: AbortOnDropHandle<()>,
    /// `15.6`, and 150006.
    pub(super) version: String,
    pub(super) number: u32,
    pub(super) pid: u32,
    pub(super) started_at_us: Option<i64>,
    pub(super) user: String,
    /// Whether it sees what others do.
    pub(super) sees_all: bool,
}

impl Session {
    /// Ends the session in order, so that the server does not count it as abandoned.
    pub(super) async fn close(self) {
        drop(self.client);
        if let Err(error) = self.connection.await {
            tracing::debug!(%error, "the PostgreSQL connection task failed");
        }
    }

    pub(super) async fn open(config: &Config, tls: Option<&MakeTls>) -> Result<Self, String> {
        let (client, connection) = match tls {
            Some(MakeTls(tls)) => {
                let (client, connection) = config.connect(tls.clone()).await.map_err(|e| told(&e))?;
                (client, tokio::spawn(async move { drop(connection.await) }))
            }
            None => {
                let (client, connection) = config.connect(NoTls).await.map_err(|e| told(&e))?;
                (client, tokio::spawn(async move { drop(connection.await) }))
            }
        };
        let connection = AbortOnDropHandle::new(connection);
        let who = "SELECT current_setting('server_version') AS version, current_setting('server_version_num') AS number, \
                   (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint AS started, \
                   pg_backend_pid() AS pid, quote_ident(current_user) AS \"user\", pg_has_role('pg_monitor', 'USAGE') AS sees_all";
        let found = rows(&client, who).await.map_err(|e| told(&e))?;
        let text = |name: &str| {
            let found = found.iter().flatten().find(|(own, _)| own == name);
            found
                .and_then(|(_, value)| if let Value::Text(text) = value { Some(text.clone()) } else { None })
                .unwrap_or_default()
        };
        let number = |name: &str| text(name).parse().unwrap_or(0);
        // Without what the distribution adds.
        let version = text("version").split_whitespace().next().unwrap_or_default().to_owned();
        let (user, sees_all) = (text("user"), text("sees_all") == "t");
        let (number, pid) = (number("number"), number("pid"));
        Ok(Self {
            client,
            connection,
            version,
            number,
            pid,
            started_at_us: text("started").parse().ok(),
            user,
            sees_all,
        })
    }
}

/// What a server or the way to it says.
pub(super) fn told(error: &tokio_postgres::Error) -> String {
    use std::error::Error as _;
    match (error.as_db_error(), error.source()) {
        (Some(error), _) if error.message().ends_with("no encryption") => {
            format!("{}; append ?sslmode=require to the url", error.message())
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

/// A select-list item for statement text. The server passes on the encoding of the session's database unchecked.
pub(super) fn lossy(expression: &str, column: &str) -> String {
    format!("encode(textsend({expression}), 'hex') AS {column}{HEX_SUFFIX}")
}

fn from_hex(hex: &str) -> String {
    let bytes: Vec<u8> =
        (0..hex.len()).step_by(2).filter_map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The rows of an answer, each by the names of its columns: all texts.
pub(super) async fn rows(client: &Client, sql: &str) -> Result<Vec<Named>, tokio_postgres::Error> {
    let messages = client.simple_query(sql).await?;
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
    Ok(messages.into_iter().filter_map(row).collect())
}

/// The same for what may take long: neither it nor its waiting for locks costs the other tables. The limits are no settings of the
/// session, whose own are read, too.
pub(super) async fn limited(client: &Client, sql: &str, limit: Duration) -> Result<Vec<Named>, tokio_postgres::Error> {
    let begin = format!(
        "BEGIN READ ONLY; SET LOCAL statement_timeout = {}; SET LOCAL lock_timeout = {}",
        limit.as_millis(),
        LOCK_LIMIT.min(limit).as_millis()
    );
    client.batch_execute(&begin).await?;
    let found = rows(client, sql).await;
    // A rollback would count in `xact_rollback`. This also ends a failed transaction.
    client.batch_execute("COMMIT").await?;
    found
}
