//! Remembers the queries that failed. Each attempt adds an error to the server's log and a rollback to its statistics.

use std::time::{Duration, Instant};

use super::gaps::Gap;
use super::session::Server;
use crate::readers::retries::Retries;

/// The pause after a failure is as long as the query has been failing, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(900);

/// The pause if the server does not offer the data.
const UNAVAILABLE_PAUSE: Duration = Duration::from_secs(3600);

/// The current failures, by the name of a table or the text of a query.
#[derive(Debug, Default)]
pub(super) struct Failures {
    failed: Retries<Gap>,
    /// The server's start time, whether it is a standby, and whether the role has `pg_monitor`.
    circumstances: (Option<i64>, bool, bool),
}

impl Failures {
    /// Forgets all failures after a restart, a promotion or a grant of `pg_monitor`, which may have fixed them.
    pub(super) fn observe(&mut self, server: &Server) {
        let circumstances = (server.started_at_us, server.is_standby, server.sees_all);
        if std::mem::replace(&mut self.circumstances, circumstances) != circumstances {
            self.failed.clear();
        }
    }

    pub(super) fn record(&mut self, key: &str, gap: Gap, now: Instant) {
        let pause = match gap {
            Gap::Missing(_) => PAUSE_MIN..=PAUSE_MAX,
            Gap::Unavailable(_) => UNAVAILABLE_PAUSE..=UNAVAILABLE_PAUSE,
        };
        self.failed.record(key, gap, pause, now);
    }

    pub(super) fn clear(&mut self, key: &str) {
        self.failed.forget(key);
    }

    /// Why the last attempt failed.
    pub(super) fn gap(&self, key: &str) -> Option<Gap> {
        self.failed.error(key)
    }

    pub(super) fn is_paused(&self, key: &str, now: Instant) -> bool {
        self.failed.paused(key, now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Missing;

    #[test]
    fn failing_query_is_retried_less_and_less_often_until_the_role_gets_a_grant() {
        let (mut failures, start) = (Failures::default(), Instant::now());
        let mut attempts = Vec::new();
        for minute in 0..50 {
            let now = start + Duration::from_mins(minute);
            failures.observe(&Server { sees_all: minute >= 49, ..Server::default() });
            if !failures.is_paused("status", now) {
                failures.record("status", Gap::Missing(Missing::new("status", "denied", "")), now);
                attempts.push(minute);
            }
        }
        assert_eq!(attempts, [0, 1, 2, 4, 8, 16, 31, 46, 49]);
    }
}
