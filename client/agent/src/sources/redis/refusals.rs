//! Spaces out the attempts at commands that the server refuses. Each attempt would add to `ACL LOG` and to the error
//! statistics, and only an attempt can show that a privilege has been granted.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ::redis::RedisError;

use super::{error_text, gaps};

/// The pause after the first refusal. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_secs(15);
const PAUSE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug)]
struct Refusal {
    error: RedisError,
    at: Instant,
    pause: Duration,
}

/// The latest refusal of each command.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<BTreeMap<&'static str, Refusal>>);

impl Refusals {
    fn by_command(&self) -> MutexGuard<'_, BTreeMap<&'static str, Refusal>> {
        // A source's panic fails only its poll.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `request`, or repeats the error if the server has refused `command` recently.
    pub(super) async fn unless_refused<T>(
        &self,
        command: &'static str,
        request: impl Future<Output = Result<T, RedisError>>,
    ) -> Result<T, RedisError> {
        if let Some(error) = self.recent(command, Instant::now()) {
            return Err(error);
        }
        let result = request.await;
        self.record(command, result.as_ref().err(), Instant::now());
        result
    }

    pub(super) fn clear(&self) {
        self.by_command().clear();
    }

    fn recent(&self, command: &str, now: Instant) -> Option<RedisError> {
        self.by_command().get(command).filter(|last| now < last.at + last.pause).map(|last| last.error.clone())
    }

    fn record(&self, command: &'static str, error: Option<&RedisError>, at: Instant) {
        let mut refusals = self.by_command();
        let pause = refusals.remove(command).map_or(PAUSE_MIN, |last| PAUSE_MAX.min(last.pause * 2));
        if let Some(error) = error.filter(|error| is_lasting(error)) {
            refusals.insert(command, Refusal { error: error.clone(), at, pause });
        }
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
    fn refused_command_is_tried_ever_less_often_until_it_succeeds() {
        let (refusals, start, denied) = (Refusals::default(), Instant::now(), error("NOPERM no"));
        let mut attempts_s = Vec::new();
        for second in 0..2_000 {
            let now = start + Duration::from_secs(second);
            if refusals.recent("a", now).is_none() {
                refusals.record("a", Some(&denied), now);
                attempts_s.push(second);
            }
        }
        assert_eq!(attempts_s, [0, 15, 45, 105, 225, 465, 945, 1_545]);
        assert!(refusals.recent("b", start).is_none());
        refusals.record("a", None, start);
        assert!(refusals.recent("a", start).is_none());
    }

    #[test]
    fn temporary_errors_do_not_pause_a_command() {
        assert!(is_lasting(&error("ERR unknown command 'CONFIG'")));
        for reply in ["BUSY script", "LOADING data", "ERR max number of clients reached"] {
            assert!(!is_lasting(&error(reply)), "{reply}");
        }
    }
}
