//! Killing a database session, after verifying that it is the one that the node published.
//!
//! Session IDs are reused: PostgreSQL's are process IDs, and MySQL's and Redis's start again after a restart. The
//! session is the published one if its user and client address are unchanged, and its ID has been in use since before
//! the row was collected. Only ages are compared, so the database's clock need not agree with the agent's.
//!
//! Each request opens a connection of its own, and uses it for both the check and the kill.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use tokio::time::{Instant, timeout_at};
use unum_sdk::kill::{KillOutcome, SessionKill};

/// The remedy for a failure that has no specific one.
pub(crate) const BY_HAND: &str = "try again, or kill the session in the database's own client as an administrator";

const IDLE: &str = "it is running no statement; to end the session and its transaction, use KILL CONNECTION";

/// The sessions of a database.
#[async_trait]
pub(crate) trait Sessions: Send + Sync {
    /// Connects and looks up a session. Returns `None` if no session has this ID.
    async fn find(&self, session_id: u64) -> Result<Option<Found>, String>;
}

/// A session that exists now.
pub(crate) struct Found {
    /// As in `processlist`; empty for NULL.
    pub(crate) user: String,
    pub(crate) host: String,
    /// A lower bound on how long this session ID has not belonged to any other session.
    pub(crate) id_age: Duration,
    /// Whether it is known to run no statement.
    pub(crate) is_idle: bool,
    pub(crate) handle: Box<dyn Handle>,
}

/// The connection that found a session.
#[async_trait]
pub(crate) trait Handle: Send {
    async fn kill(self: Box<Self>, query_only: bool) -> KillOutcome;
}

/// A lower bound for an uptime that a server computes from two times in whole seconds.
pub(crate) fn uptime_at_least(seconds: Option<&str>) -> Result<Duration, String> {
    let seconds = seconds.and_then(|seconds| seconds.trim().parse::<u64>().ok());
    let seconds = seconds.ok_or("the database does not report its uptime, so the session cannot be verified")?;
    Ok(Duration::from_secs(seconds.saturating_sub(1)))
}

/// The outcome for a session that no longer exists.
pub(crate) fn ended() -> KillOutcome {
    KillOutcome::NoSession("it has ended".into())
}

/// Verifies and kills a session. Sends nothing after `deadline`.
pub(crate) async fn kill(database: &dyn Sessions, request: &SessionKill, deadline: Instant) -> KillOutcome {
    let found = match timeout_at(deadline, database.find(request.session_id)).await {
        Ok(Ok(None)) => return ended(),
        Ok(Err(why)) => return KillOutcome::Failed(format!("{why}; {BY_HAND}")),
        // Check the deadline again, because a timeout does not fire if the result is ready, however late the future is
        // polled.
        Ok(Ok(Some(found))) if Instant::now() < deadline => found,
        _ => return KillOutcome::Failed(format!("the database did not respond before the request expired; {BY_HAND}")),
    };
    // Measure the row's age after the database has responded, so that latency can only make the check stricter.
    let collected_at = UNIX_EPOCH + Duration::from_micros(request.collected_at_us.try_into().unwrap_or(0));
    let Ok(row_age) = SystemTime::now().duration_since(collected_at) else {
        return KillOutcome::Failed(
            "the agent's clock is earlier than the row's collected_at, so the session cannot be verified; try again \
             after the next collection"
                .into(),
        );
    };
    if found.id_age < row_age || (&found.user, &found.host) != (&request.user, &request.host) {
        return KillOutcome::NoSession(
            "its ID may have been reused since it was collected, so nothing was killed; query cluster_processlist again"
                .into(),
        );
    }
    // MySQL and PostgreSQL would report success, although the session keeps its transaction and its locks.
    if request.query_only && found.is_idle {
        return KillOutcome::Failed(IDLE.into());
    }
    let killed = timeout_at(deadline, found.handle.kill(request.query_only)).await;
    killed.unwrap_or_else(|_| KillOutcome::Unknown("the database did not confirm the command in time".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A session of `ann` that is a minute old, found after a delay that blocks the thread.
    struct Fake(Duration);

    #[async_trait]
    impl Sessions for Fake {
        async fn find(&self, _: u64) -> Result<Option<Found>, String> {
            std::thread::sleep(self.0);
            let (user, host, handle) = ("ann".into(), "app:1".into(), Box::new(Self(self.0)));
            Ok(Some(Found { user, host, id_age: Duration::from_secs(60), is_idle: false, handle }))
        }
    }

    #[async_trait]
    impl Handle for Fake {
        async fn kill(self: Box<Self>, _: bool) -> KillOutcome {
            KillOutcome::Killed
        }
    }

    #[tokio::test]
    async fn only_the_published_session_is_killed_and_only_before_the_deadline() {
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64;
        for (user, host, row_age_s, is_late, expected) in [
            ("ann", "app:1", 1, false, "Killed"),
            ("bob", "app:1", 1, false, "reused"),
            ("ann", "app:2", 1, false, "reused"),
            ("ann", "app:1", 61, false, "reused"),
            ("ann", "app:1", -600, false, "clock"),
            ("ann", "app:1", 1, true, "expired"),
        ] {
            let mut request = SessionKill::default();
            (request.user, request.host) = (user.into(), host.into());
            request.collected_at_us = (now_s - row_age_s) * 1_000_000;
            let delay = Duration::from_millis(2);
            let deadline = Instant::now() + if is_late { delay / 2 } else { Duration::from_secs(60) };
            let outcome = format!("{:?}", kill(&Fake(delay), &request, deadline).await);
            assert!(outcome.contains(expected), "{request:?}: {outcome}");
        }
    }
}
