//! Sends commands, and classifies their errors.

use ::redis::aio::MultiplexedConnection;
use ::redis::{Cmd, FromRedisValue, RedisError, cmd};

use crate::readers::budget;
use crate::source::{Cause, Refusal, SourceError};

/// One round trip, whose time is charged to the running collector.
pub(super) async fn query<T: FromRedisValue>(
    connection: &mut MultiplexedConnection,
    command: &Cmd,
) -> Result<T, RedisError> {
    budget::timed(command.query_async(connection)).await
}

pub(super) async fn text(connection: &mut MultiplexedConnection, command: &[&str]) -> Result<String, RedisError> {
    query(connection, cmd(command[0]).arg(&command[1..])).await
}

pub(super) fn error_text(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        (None, Some(detail)) => detail.to_owned(),
        _ => error.to_string(),
    }
}

impl From<RedisError> for SourceError {
    fn from(error: RedisError) -> Self {
        let of_server = |word: &str| {
            let refusal = if word == "NOPERM" { Refusal::Privilege } else { Refusal::Other };
            Cause::Server { code: word.to_owned(), refusal }
        };
        Self::new(error.code().map_or(Cause::Driver, of_server), error_text(&error))
    }
}

/// Whether the error came from the server, so that the connection is still usable.
pub(super) fn is_refusal(error: &RedisError) -> bool {
    error.code().is_some() || matches!(error.kind(), ::redis::ErrorKind::Server(_))
}
