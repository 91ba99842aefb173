//! A query's deadline, and whether the caller or the session set it.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;
use unum_proto::model::{Query, QueryId};

use super::Error;
use crate::query_registry::End;

/// The delay between a query's deadline and its generic timeout error. It lets inner waits with the same deadline
/// expire first, because their errors are more specific.
const DEADLINE_GRACE: Duration = Duration::from_millis(50);

/// A query's time limit, measured from its arrival.
#[derive(Debug)]
pub(super) struct TimeLimit {
    started: Instant,
    time: Duration,
    /// Whether the limit comes from the session's `max_execution_time`.
    is_sessions: bool,
    /// The time that a `WAIT` clause adds to the timeout.
    extra: OnceLock<Duration>,
}

impl TimeLimit {
    /// Uses the lower of the request's timeout and the session's `max_execution_time`.
    pub(super) fn new(started: Instant, query: &Query) -> Self {
        let set = query.session.variables.get(unum_sql::MAX_EXECUTION_TIME).and_then(|ms| ms.parse().ok());
        let set = set.filter(|ms| *ms > 0).map(Duration::from_millis).filter(|set| *set < query.timeout);
        Self { started, time: set.unwrap_or(query.timeout), is_sessions: set.is_some(), extra: OnceLock::new() }
    }

    pub(super) fn started(&self) -> Instant {
        self.started
    }

    /// The deadline, including any extension.
    pub(super) fn deadline(&self) -> Instant {
        self.started + self.time + self.extra()
    }

    /// Extends the deadline. Only the first call has an effect.
    pub(super) fn extend(&self, extra: Duration) {
        let _ = self.extra.set(extra);
    }

    /// The time that a `WAIT` clause adds to the timeout.
    pub(super) fn extra(&self) -> Duration {
        self.extra.get().copied().unwrap_or_default()
    }

    /// The end reason to record on timeout.
    pub(super) fn end(&self) -> End {
        match self.is_sessions {
            true => End::Interrupted(self.time),
            false => End::Deadline(self.time + self.extra()),
        }
    }

    /// The error to return on timeout.
    pub(super) fn error(&self) -> Error {
        match self.is_sessions {
            true => Error::Interrupted(self.time),
            false => Error::Deadline(self.time + self.extra()),
        }
    }

    /// Waits until the time limit expires.
    pub(super) async fn over(&self) {
        loop {
            let deadline = self.deadline();
            tokio::time::sleep_until(deadline + DEADLINE_GRACE).await;
            if self.deadline() == deadline {
                return;
            }
        }
    }
}

/// The client error for a query that ended before producing its last row.
pub(super) fn error_of(end: &End, query: QueryId) -> Error {
    match end {
        End::Killed => Error::Killed(query),
        End::Deadline(time) => Error::Deadline(*time),
        End::Interrupted(time) => Error::Interrupted(*time),
        End::OverMemory(bytes) => Error::OverMemory(*bytes),
        End::CallerGone => Error::Gone,
        // The code that set these reasons has already reported them to the client.
        End::Finished | End::Failed(_) | End::Panicked => Error::internal(format!("the query ended: {end}")),
    }
}
