//! Runs the query of a `CREATE COLLECTOR` on a source's database.
//!
//! A read-only transaction does not stop a query from signalling sessions, taking locks or lifting its time limit. So
//! each run has a connection of its own, under an account without administrative privileges, and the agent cancels it
//! on the server at its deadline. The account's grants decide what it can read.

mod answer;
mod statements;

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use unum_proto::wire::Collector;
use unum_sdk::DiagnosticCode;

pub(crate) use self::answer::Answer;
pub(crate) use self::statements::Queries;
use super::redact::{self, Dialect};
use crate::source::{SourceError, SourceSpec};

/// How much later than the agent's deadline the server's own limit expires. MySQL can end a query at that limit without
/// an error, so it only covers an agent that stalls or dies.
pub(crate) const SERVER_GRACE: Duration = Duration::from_millis(500);

/// The time limit of cancelling a query, and of logging out.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a run has no result.
#[derive(Debug)]
pub(crate) struct Failure {
    pub code: DiagnosticCode,
    pub message: String,
    /// Whether the run ended before its query, so that a retry costs the database little.
    pub is_at_login: bool,
}

impl Failure {
    pub(crate) fn new(code: DiagnosticCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), is_at_login: false }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(DiagnosticCode::InvalidRequest, message)
    }

    pub(crate) fn privileged(user: &str, privilege: &str) -> Self {
        let why =
            format!("collectors do not run as {user}, because it has {privilege}; revoke that, or use another account");
        Self::new(DiagnosticCode::PermissionDenied, why)
    }

    pub(crate) fn shared_account() -> Self {
        Self::invalid("collectors do not run as the monitoring account; set collector.user to another")
    }

    /// Adds the outcome of cancelling the query.
    pub(crate) fn after_cancel(mut self, cancelled: Result<(), Self>) -> Self {
        if let Err(why) = cancelled {
            self.message += &format!("; it may still be running, because cancelling it failed: {}", why.message);
        }
        self
    }
}

impl<E: Into<SourceError>> From<E> for Failure {
    fn from(error: E) -> Self {
        let error: SourceError = error.into();
        Self::new(error.code(), error.text)
    }
}

/// Limits the time of one step of a run.
pub(crate) async fn within<T>(
    limit: Duration,
    step: &str,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
        let why = format!("{step} did not finish within {}", humantime::format_duration(limit));
        Err(Failure::new(DiagnosticCode::Timeout, why))
    })
}

/// Runs the step that opens the session.
pub(crate) async fn logging_in<T>(
    spec: &SourceSpec,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    within(spec.timeout, "the login", work).await.map_err(|failure| Failure { is_at_login: true, ..failure })
}

/// Runs the query until its timeout, which `stop` brings forward.
pub(crate) async fn querying(
    collector: &Collector,
    stop: &CancellationToken,
    work: impl Future<Output = Result<Answer, Failure>>,
) -> Result<Answer, Failure> {
    let limit = Duration::from_millis(collector.timeout_ms);
    tokio::time::timeout(limit, stop.run_until_cancelled(work)).await.ok().flatten().unwrap_or_else(|| {
        let why = format!(
            "the query did not finish within {}; simplify it, or raise TIMEOUT",
            humantime::format_duration(limit)
        );
        Err(Failure::new(DiagnosticCode::Timeout, why))
    })
}

/// Whether the text is a `SHOW`. Fails unless it is that or a query.
pub(crate) fn is_show(sql: &str, dialect: Dialect) -> Result<bool, Failure> {
    // `without_literals` removes comments, but keeps hints.
    let code = redact::without_literals(&sql.replace("/*+", "/* "), dialect).to_ascii_lowercase();
    let mut words = code.split(|c: char| !c.is_ascii_alphabetic());
    match words.find(|word| !word.is_empty()) {
        Some("show") => Ok(true),
        Some("select" | "with" | "table" | "values") => Ok(false),
        _ => Err(Failure::invalid("a collector must be one query or SHOW statement")),
    }
}
