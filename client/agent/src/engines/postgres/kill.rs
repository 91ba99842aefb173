//! Killing a PostgreSQL session. Requires the `pg_signal_backend` role.

use std::time::Duration;

use async_trait::async_trait;
use tokio_postgres::error::{DbError, SqlState};
use unum_sdk::kill::KillOutcome;

use super::Postgres;
use super::session::{Session, error_text};
use crate::readers::kill::{Found, Handle, Sessions, ended};
use crate::readers::rows::text;

/// A backend's start time as an exact number, whatever the session's date style.
const STARTED_US: &str = "(extract(epoch FROM backend_start) * 1000000)::bigint";

struct Target {
    session: Session,
    pid: u64,
    started_us: i64,
}

#[async_trait]
impl Sessions for Postgres {
    async fn find(&self, pid: u64) -> Result<Option<Found>, String> {
        let session = self.open(None).await.map_err(|error| error.to_string())?;
        let sql = format!(
            "SELECT usename, state, coalesce(host(client_addr), 'local') AS host, {STARTED_US} AS started, \
             (extract(epoch FROM clock_timestamp() - backend_start) * 1000000)::bigint AS age \
             FROM pg_stat_activity WHERE pid = {pid}"
        );
        let Some(row) = session.rows(&sql).await.map_err(|e| error_text(&e))?.pop() else {
            session.close().await;
            return Ok(None);
        };
        let number = |column: &str| text(&row, column).and_then(|number| number.parse::<i64>().ok());
        let Some((started_us, age_us)) = number("started").zip(number("age")) else {
            let user = &session.server.user;
            return Err(format!("the session's start time is hidden; run on the database: GRANT pg_monitor TO {user}"));
        };
        Ok(Some(Found {
            user: text(&row, "usename").unwrap_or_default(),
            host: text(&row, "host").unwrap_or_default(),
            id_age: Duration::from_micros(age_us.try_into().unwrap_or(0)),
            is_idle: text(&row, "state").is_some_and(|state| state.starts_with("idle")),
            handle: Box::new(Target { session, pid, started_us }),
        }))
    }
}

/// Whether no grant would allow the signal. From PostgreSQL 16 on, only the detail says so.
fn needs_superuser(error: &DbError) -> bool {
    error.detail().unwrap_or(error.message()).to_lowercase().contains("superuser")
}

#[async_trait]
impl Handle for Target {
    async fn kill(self: Box<Self>, query_only: bool) -> KillOutcome {
        let Self { session, pid, started_us } = *self;
        let signal = if query_only { "pg_cancel_backend" } else { "pg_terminate_backend" };
        // The process may have been replaced since it was found.
        let sql = format!(
            "SELECT {signal}(pid) AS sent, backend_type FROM pg_stat_activity \
             WHERE pid = {pid} AND {STARTED_US} = {started_us}"
        );
        let outcome = match session.rows(&sql).await.map(|mut rows| rows.pop()) {
            Ok(None) => ended(),
            Ok(Some(row)) if text(&row, "sent").as_deref() == Some("t") => KillOutcome::Killed,
            Ok(Some(row)) => match text(&row, "backend_type").unwrap_or_default().as_str() {
                "client backend" => ended(),
                other => KillOutcome::Failed(format!(
                    "PostgreSQL does not signal its {other} process; choose a client's session"
                )),
            },
            Err(error) => match error.code() {
                Some(&SqlState::INSUFFICIENT_PRIVILEGE) if error.as_db_error().is_some_and(needs_superuser) => {
                    KillOutcome::Failed(format!(
                        "{}; only a superuser can kill a superuser's session, so run SELECT {signal}({pid}) as one",
                        error_text(&error)
                    ))
                }
                Some(&SqlState::INSUFFICIENT_PRIVILEGE) => KillOutcome::Failed(format!(
                    "{}; run on the database: GRANT pg_signal_backend TO {}; \
                     (or on the agent's host: unum database allow ID kill --admin USER)",
                    error_text(&error),
                    session.server.user
                )),
                // The statement may have been interrupted after it sent the signal.
                _ => KillOutcome::Unknown(error_text(&error)),
            },
        };
        session.close().await;
        outcome
    }
}
