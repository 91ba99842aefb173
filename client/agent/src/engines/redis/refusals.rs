//! Pauses the commands that the server refuses. Each attempt would add to `ACL LOG` and to the error statistics.

use std::time::{Duration, Instant};

use ::redis::RedisError;

use super::{error_text, gaps};
use crate::readers::retries::Retries;

/// The pause after a refusal is as long as the command has been refused, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(15);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The latest refusal of each command.
#[derive(Debug, Default)]
pub(super) struct Refusals(Retries<RedisError>);

impl Refusals {
    /// Runs `request`, or repeats the error if the server has refused `command` recently.
    pub(super) async fn unless_refused<T>(
        &self,
        command: &'static str,
        request: impl Future<Output = Result<T, RedisError>>,
    ) -> Result<T, RedisError> {
        if let Some(error) = self.0.paused(command, Instant::now()) {
            return Err(error);
        }
        let result = request.await;
        match &result {
            Err(error) if is_lasting(error) => {
                self.0.record(command, error.clone(), PAUSE_MIN..=PAUSE_MAX, Instant::now())
            }
            _ => self.0.forget(command),
        }
        result
    }

    pub(super) fn clear(&self) {
        self.0.clear();
    }
}

/// Whether only an administrator can end the error, unlike `BUSY`, `LOADING` or the connection limit.
fn is_lasting(error: &RedisError) -> bool {
    let why = error_text(error);
    error.code() == Some("NOPERM") || gaps::is_unknown_command(&why) || why.eq_ignore_ascii_case("ERR syntax error")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(reply: &str) -> RedisError {
        ::redis::parse_redis_value(format!("-{reply}\r\n").as_bytes()).unwrap().extract_error().unwrap_err()
    }

    #[test]
    fn temporary_errors_do_not_pause_a_command() {
        assert!(is_lasting(&error("ERR unknown command 'CONFIG'")));
        for reply in ["BUSY script", "LOADING data", "ERR max number of clients reached"] {
            assert!(!is_lasting(&error(reply)), "{reply}");
        }
    }
}
