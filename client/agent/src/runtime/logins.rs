//! Checks that a database still accepts new connections. Polls cannot tell, because they keep theirs.
//!
//! Servers lock accounts after wrong passwords, block hosts after abandoned handshakes, and log every refusal. The time
//! to the next attempt therefore depends on how the last one failed.

use std::time::{Duration, Instant};

use unum_sdk::DiagnosticCode;

use super::feed::Feeder;
use super::poll::{Numbered, supervised};
use super::source_state::Shared;
use crate::readers::budget::{self, LOGIN};
use crate::source::{Cause, Refusal, SourceError, now_us};

/// The time between logins while they succeed.
const INTERVAL: Duration = Duration::from_secs(60);

/// The pause after a failure is a quarter of the time for which logins have failed, but at least this long.
const PAUSE_MIN: Duration = Duration::from_secs(15);

/// The longest pause after a refusal. There is no limit if the server did not answer, because MySQL blocks a host after
/// 100 incomplete handshakes, however far apart.
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(300);

/// The pause after the agent's account has reached its own connection limit.
const OWN_LIMIT_PAUSE: Duration = Duration::from_secs(3600);

/// The result of a source's recent logins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Logins {
    pub error: Option<String>,
    /// Set only for a failure that can affect other clients, and that the agent keeps checking.
    pub failing_since_us: Option<i64>,
    /// The time to the next attempt. `None` waits for another password.
    pause: Option<Duration>,
}

impl Default for Logins {
    fn default() -> Self {
        Self { error: None, failing_since_us: None, pause: Some(INTERVAL) }
    }
}

impl Logins {
    fn after_failure(&self, error: &SourceError, at_us: i64) -> Self {
        if error.refusal() == Some(Refusal::AccountLimit) {
            return Self { pause: Some(OWN_LIMIT_PAUSE), ..Self::default() };
        }
        if error.code() == DiagnosticCode::AuthenticationFailed {
            let remedy = "to avoid locking the account, the agent tries again only with a new password or on SIGHUP";
            return Self { error: Some(format!("{error}; {remedy}")), failing_since_us: None, pause: None };
        }
        let since_us = self.failing_since_us.unwrap_or(at_us);
        let pause = (Duration::from_micros((at_us - since_us).try_into().unwrap_or(0)) / 4).max(PAUSE_MIN);
        let (failing_since_us, pause) = match error.cause {
            // The agent cannot read its password or certificates.
            Cause::Own => (None, INTERVAL),
            Cause::Timeout | Cause::Driver => (Some(since_us), pause),
            Cause::Server { .. } => (Some(since_us), pause.min(REFUSED_PAUSE_MAX)),
        };
        Self { error: Some(error.to_string()), failing_since_us, pause: Some(pause) }
    }
}

/// Logs in to a database periodically and on SIGHUP, until the future is dropped. The next poll publishes the result.
pub(super) async fn check(source: Numbered, shared: Shared, mut feeder: Feeder) {
    if source.engine.database().is_none() {
        return;
    }
    let (mut tried_at, mut tried_password) = (Instant::now(), None);
    loop {
        let is_asked = feeder.pause(PAUSE_MIN).await;
        // A failing source already logs in with each poll.
        let Some(before) = shared.logins(source.number).await else { continue };
        if !is_asked && before.pause.is_some_and(|pause| tried_at.elapsed() < pause) {
            continue;
        }
        // If the password is unreadable, the login reports that.
        let password = supervised(&source, source.spec.password()).await.ok().and_then(Result::ok).flatten();
        if !is_asked && before.pause.is_none() && (password.is_none() || password == tried_password) {
            continue;
        }
        let (result, requests) = budget::measured(supervised(&source, budget::timed(source.source.log_in()))).await;
        (tried_at, tried_password) = (Instant::now(), password);
        source.budget.charge(LOGIN, &requests, INTERVAL);
        let logins = match result.unwrap_or_else(|abort| Err(abort.into())) {
            Ok(()) => Logins::default(),
            Err(error) => before.after_failure(&error, now_us()),
        };
        if let (None, Some(why)) = (&before.error, &logins.error) {
            tracing::warn!(node = %source.node, source = source.name, %why, "cannot open a new connection");
        }
        shared.set_logins(source.number, logins).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(refusal: Refusal) -> SourceError {
        SourceError::new(Cause::Server { code: String::new(), refusal }, format!("{refusal:?}"))
    }

    /// The number of attempts while every login fails with `error`.
    fn attempts(error: &SourceError, within: Duration) -> usize {
        let (mut logins, mut elapsed, mut count) = (Logins::default(), Duration::ZERO, 0);
        while elapsed < within {
            (logins, count) = (logins.after_failure(error, elapsed.as_micros() as i64), count + 1);
            elapsed += logins.pause.unwrap_or(within);
        }
        count
    }

    #[test]
    fn failed_logins_neither_lock_the_account_nor_block_the_host_nor_flood_the_log() {
        let (day, year) = (Duration::from_secs(86_400), Duration::from_secs(365 * 86_400));
        assert_eq!(attempts(&refused(Refusal::Login), year), 1);
        assert!(attempts(&SourceError::new(Cause::Timeout, "no answer"), year) < 100);
        assert!((288..320).contains(&attempts(&refused(Refusal::Other), day)));
    }

    #[test]
    fn only_failures_that_can_affect_other_clients_count() {
        for (error, is_shown, counts) in [
            (refused(Refusal::Other), true, true),
            (refused(Refusal::AccountLimit), false, false),
            (refused(Refusal::Login), true, false),
            (SourceError::from("cannot read the password file"), true, false),
        ] {
            let logins = Logins::default().after_failure(&error, 7).after_failure(&error, 9);
            assert_eq!((logins.error.is_some(), logins.failing_since_us), (is_shown, counts.then_some(7)), "{error}");
        }
    }
}
