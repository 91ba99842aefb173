//! Killing a MySQL, MariaDB or TiDB session. Requires `CONNECTION_ADMIN` (MariaDB: `CONNECTION ADMIN`).
//!
//! The server is often overloaded, so only the statements that identify the session precede the kill.

use std::time::Duration;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};
use unum_sdk::kill::KillOutcome;

use super::connection::connect;
use super::flavor::Flavor;
use super::provider::Provider;
use super::session::{account, error_text, installation, integer, is_forbidden, rows, uptime};
use super::{Mysql, defaults};
use crate::readers::kill::{BY_HAND, Found, Handle, Sessions, ended, uptime_at_least};
use crate::readers::rows::{Named, text};

const ER_NO_SUCH_THREAD: u16 = 1094;
const ER_KILL_DENIED_ERROR: u16 = 1095;

/// The timeout for querying TiDB's uptime, which TiDB does not report while TiKV or PD is unavailable.
const TIDB_UPTIME_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time that a TiDB session must have spent in its current state for that time to serve as a fallback for
/// the server's uptime.
const OWN_AGE_MIN_S: u64 = 10;

struct Target {
    conn: Conn,
    version: String,
    id: u64,
}

impl Mysql {
    /// A new connection, and the session's row.
    async fn look_up(&self, id: u64) -> Result<Option<(Conn, Named)>, String> {
        let mut conn = connect(&self.spec).await?;
        defaults::reset_results(&mut conn).await.map_err(|e| error_text(&e))?;
        let sql = format!(
            "SELECT USER AS user, HOST AS host, TIME AS time, COMMAND AS command, VERSION() AS version \
             FROM information_schema.PROCESSLIST WHERE ID = {id}"
        );
        let row = rows(&mut conn, &sql).await.map_err(|e| error_text(&e))?.pop();
        Ok(row.map(|row| (conn, row)))
    }
}

#[async_trait]
impl Sessions for Mysql {
    async fn find(&self, id: u64) -> Result<Option<Found>, String> {
        let Some((mut conn, mut row)) = self.look_up(id).await? else { return Ok(None) };
        let version = text(&row, "version").unwrap_or_default();
        // Session IDs are not reused until the server restarts, so check its uptime.
        let has_fallback = Flavor::of(&version) == Flavor::Tidb && integer(&row, "time") >= OWN_AGE_MIN_S;
        let limit = if has_fallback { TIDB_UPTIME_TIMEOUT } else { Duration::MAX };
        let seconds = match tokio::time::timeout(limit, uptime(&mut conn)).await {
            Ok(seconds) if seconds.is_ok() || !has_fallback => seconds?,
            // A session is at least as old as its current state.
            _ => {
                let Some(found) = self.look_up(id).await? else { return Ok(None) };
                (conn, row) = found;
                text(&row, "time")
            }
        };
        let id_age = uptime_at_least(seconds.as_deref())?;
        let (user, host) = (text(&row, "user").unwrap_or_default(), text(&row, "host").unwrap_or_default());
        let is_idle = text(&row, "command").as_deref() == Some("Sleep");
        Ok(Some(Found { user, host, id_age, is_idle, handle: Box::new(Target { conn, version, id }) }))
    }
}

fn is_denied(error: &Error) -> bool {
    is_forbidden(error) || matches!(error, Error::Server(refusal) if refusal.code == ER_KILL_DENIED_ERROR)
}

#[async_trait]
impl Handle for Target {
    async fn kill(mut self: Box<Self>, query_only: bool) -> KillOutcome {
        let Self { conn, version, id } = &mut *self;
        let flavor = Flavor::of(version);
        // Without TIDB, TiDB ignores the statement unless global kill is enabled.
        let verb = if flavor == Flavor::Tidb { "KILL TIDB" } else { "KILL" };
        let (what, procedure) = if query_only { ("QUERY", "rds_kill_query") } else { ("CONNECTION", "rds_kill") };
        let (mut privilege, mut note) = match flavor {
            Flavor::Mariadb => ("CONNECTION ADMIN ON *.*".to_owned(), ""),
            Flavor::Mysql => (
                "CONNECTION_ADMIN ON *.*".to_owned(),
                " (a session of a SYSTEM_USER account also requires SYSTEM_USER)",
            ),
            Flavor::Tidb => ("CONNECTION_ADMIN ON *.*".to_owned(), ""),
        };
        let mut result = conn.query_drop(format!("{verb} {what} {id}")).await;
        if result.as_ref().is_err_and(is_denied)
            && let Ok(variables) = installation(conn, flavor).await
            && matches!(Provider::detect(version, &variables), Some(Provider::Rds | Provider::Aurora(_)))
        {
            (privilege, note) = (format!("EXECUTE ON PROCEDURE mysql.{procedure}"), "");
            result = conn.query_drop(format!("CALL mysql.{procedure}({id})")).await;
        }
        match result {
            // TiDB reports a failure only as a warning.
            Ok(()) if flavor == Flavor::Tidb && conn.get_warnings() > 0 => match rows(conn, "SHOW WARNINGS").await {
                Ok(warnings) => KillOutcome::Failed(text(&warnings.concat(), "message").unwrap_or_default()),
                Err(error) => KillOutcome::Unknown(error_text(&error)),
            },
            Ok(()) => KillOutcome::Killed,
            Err(Error::Server(refusal)) if refusal.code == ER_NO_SUCH_THREAD => ended(),
            Err(error) if is_denied(&error) => {
                let (why, user) = (error_text(&error), account(conn).await.unwrap_or_else(|_| "unum".into()));
                KillOutcome::Failed(format!(
                    "{why}; run on the database: GRANT {privilege} TO {user};{note} \
                     (or on the agent's host: unum database allow ID kill --admin USER)"
                ))
            }
            Err(error @ Error::Server(_)) => KillOutcome::Failed(format!("{}; {BY_HAND}", error_text(&error))),
            Err(error) => KillOutcome::Unknown(error_text(&error)),
        }
    }
}
