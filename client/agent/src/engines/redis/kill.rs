//! Killing a Redis or Valkey client. Requires `+client|kill`, and `+client|unblock` for `KILL QUERY`.

use ::redis::aio::MultiplexedConnection;
use ::redis::cmd;
use async_trait::async_trait;
use unum_sdk::kill::KillOutcome;

use super::{Redis, error_text, is_refusal, text};
use crate::readers::kill::{BY_HAND, Found, Handle, Sessions, ended, uptime_at_least};

struct Target {
    connection: MultiplexedConnection,
    id: u64,
    /// The agent's user.
    user: String,
}

/// A field of a line of `CLIENT LIST`.
fn field<'a>(client: &'a str, name: &str) -> &'a str {
    client.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

#[async_trait]
impl Sessions for Redis {
    async fn find(&self, id: u64) -> Result<Option<Found>, String> {
        let mut connection = self.open().await?;
        let wanted = id.to_string();
        let clients = match text(&mut connection, &["CLIENT", "LIST", "ID", &wanted]).await {
            // Redis 6.0 cannot filter by ID.
            Err(error) if error.code() == Some("ERR") => text(&mut connection, &["CLIENT", "LIST"]).await,
            reply => reply,
        };
        let clients = clients.map_err(|e| error_text(&e))?;
        let Some(client) = clients.lines().find(|client| field(client, "id").parse() == Ok(id)) else {
            return Ok(None);
        };
        // Session IDs are not reused until the server restarts, so check its uptime.
        let info = text(&mut connection, &["INFO", "server"]).await.map_err(|e| error_text(&e))?;
        let id_age = uptime_at_least(info.lines().find_map(|line| line.strip_prefix("uptime_in_seconds:")))?;
        let user = self.user().to_owned();
        let handle = Box::new(Target { connection, id, user });
        // Redis itself reports a client that has no command to cancel.
        let (user, host) = (field(client, "user").into(), field(client, "addr").into());
        Ok(Some(Found { user, host, id_age, is_idle: false, handle }))
    }
}

#[async_trait]
impl Handle for Target {
    async fn kill(mut self: Box<Self>, query_only: bool) -> KillOutcome {
        let id = self.id.to_string();
        let arguments = if query_only { ["UNBLOCK", &id, "ERROR"] } else { ["KILL", "ID", &id] };
        match cmd("CLIENT").arg(&arguments[..]).query_async::<u64>(&mut self.connection).await {
            Ok(0) if query_only => KillOutcome::Failed(
                "the client is not in a blocking command, and Redis cannot cancel others; use KILL CONNECTION".into(),
            ),
            Ok(0) => ended(),
            Ok(_) => KillOutcome::Killed,
            Err(error) if error.code() == Some("NOPERM") => KillOutcome::Failed(format!(
                "{}; run on the database: ACL SETUSER {} +client|kill +client|unblock \
                 (or on the agent's host: unum database allow ID kill --admin USER)",
                error_text(&error),
                self.user
            )),
            Err(error) if is_refusal(&error) => KillOutcome::Failed(format!("{}; {BY_HAND}", error_text(&error))),
            Err(error) => KillOutcome::Unknown(error_text(&error)),
        }
    }
}
