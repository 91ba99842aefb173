//! Killing a MySQL, MariaDB or TiDB session. Requires `CONNECTION_ADMIN` (MariaDB: `CONNECTION ADMIN`).

use async_trait::async_trait;
use mysql_async::Error;
use mysql_async::prelude::Queryable;
use unum_sdk::kill::KillOutcome;

use super::Mysql;
use super::session::{Flavor, Session, is_forbidden, rows, told};
use crate::sources::kill::{Database, Found, Handle, ended, uptime_at_least};
use crate::sources::rows::text;

const ER_NO_SUCH_THREAD: u16 = 1094;
const ER_KILL_DENIED_ERROR: u16 = 1095;

struct Target {
    session: Session,
    id: u64,
}

#[async_trait]
impl Database for Mysql {
    async fn find(&self, id: u64) -> Result<Option<Found>, String> {
        let mut session = self.open().await?;
        let sql = format!("SELECT USER AS user, HOST AS host FROM information_schema.PROCESSLIST WHERE ID = {id}");
        let Some(row) = rows(&mut session.conn, &sql).await.map_err(|e| told(&e))?.pop() else { return Ok(None) };
        // IDs only grow while the server runs.
        let uptime = rows(&mut session.conn, "SHOW GLOBAL STATUS LIKE 'Uptime'").await.map_err(|e| told(&e))?;
        let id_age = uptime_at_least(uptime.first().and_then(|row| text(row, "value")).as_deref())?;
        let (user, host) = (text(&row, "user").unwrap_or_default(), text(&row, "host").unwrap_or_default());
        Ok(Some(Found { user, host, id_age, handle: Box::new(Target { session, id }) }))
    }
}

#[async_trait]
impl Handle for Target {
    async fn kill(mut self: Box<Self>, query_only: bool) -> KillOutcome {
        let flavor = self.session.server.flavor;
        // Without TIDB, TiDB ignores the statement unless global kill is enabled.
        let verb = if flavor == Flavor::Tidb { "KILL TIDB" } else { "KILL" };
        let what = if query_only { "QUERY" } else { "CONNECTION" };
        let Err(error) = self.session.conn.query_drop(format!("{verb} {what} {}", self.id)).await else {
            return KillOutcome::Killed;
        };
        match &error {
            Error::Server(refusal) if refusal.code == ER_NO_SUCH_THREAD => ended(),
            Error::Server(refusal) if refusal.code == ER_KILL_DENIED_ERROR || is_forbidden(&error) => {
                let (privilege, note) = match flavor {
                    Flavor::Mariadb => ("CONNECTION ADMIN", ""),
                    Flavor::Mysql => {
                        ("CONNECTION_ADMIN", " (a session of a SYSTEM_USER account also requires SYSTEM_USER)")
                    }
                    Flavor::Tidb => ("CONNECTION_ADMIN", ""),
                };
                let (why, user) = (told(&error), &self.session.server.user);
                KillOutcome::Failed(format!("{why}; run on the database: GRANT {privilege} ON *.* TO {user};{note}"))
            }
            Error::Server(_) => KillOutcome::Failed(told(&error)),
            _ => KillOutcome::Unknown(told(&error)),
        }
    }
}
