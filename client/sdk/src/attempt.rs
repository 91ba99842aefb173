//! One attempt at one endpoint: the time that the retry loop allows, and the failures that the transport reports.

use std::time::Duration;

use unum_proto::model::DiagnosticCode;

use crate::Error;

/// The error message if no attempt was made.
pub(crate) const NO_TIME: &str = "the timeout was too short to send the request; raise it (--timeout)";

/// Why one attempt at one endpoint failed.
#[derive(Debug)]
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "a publisher's requests cannot fail in every way"))]
pub(crate) enum Attempt {
    /// A non-retryable error. An earlier unanswered attempt may still have taken effect.
    Final(Error),
    /// Too little time remained to send the request. The result of the earlier attempts is reported.
    TooLate,
    /// No connection could be established; try another endpoint.
    NotReached(String),
    /// A transient failure with no effect; retry later or on another replica.
    Retry(String),
    /// A replica of another cluster was reached, and did nothing.
    OtherCluster(String),
    /// Like `Retry`, for a statement whose failure has a code.
    Unavailable { why: String, code: DiagnosticCode },
    /// The replica cannot write now and the request had no effect; try the others, and it again after the delay.
    Busy { why: String, retry_after: Duration },
    /// The replica is at a limit and the request had no effect; retry after the delay.
    Overloaded { why: String, retry_after: Duration },
    /// A non-retryable error which proves that earlier attempts had no effect either.
    Certain(Error),
    /// The request may have taken effect.
    Unknown(String),
    /// The request may have taken effect, but was cancelled deliberately and must not be retried.
    Ended(String),
    /// The request may have taken effect, and may have caused the replica's process to exit.
    Died(String),
}

impl Attempt {
    /// Returns the error message.
    pub(crate) fn into_message(self) -> String {
        match self {
            Self::Final(error) | Self::Certain(error) => error.to_string(),
            Self::TooLate => NO_TIME.to_owned(),
            Self::NotReached(why)
            | Self::Retry(why)
            | Self::OtherCluster(why)
            | Self::Unavailable { why, .. }
            | Self::Busy { why, .. }
            | Self::Overloaded { why, .. }
            | Self::Unknown(why)
            | Self::Ended(why)
            | Self::Died(why) => why,
        }
    }
}

/// The time budget of one attempt.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "a publisher's requests need only their share"))]
pub(crate) struct Time {
    /// How long to wait for the replica's first response before failing over.
    pub(crate) share: Duration,
    /// The time until the call's deadline, all of which is available once the replica has responded.
    pub(crate) rest: Duration,
    /// Whether a replica died during an earlier attempt. If so, this attempt runs with a lower memory limit.
    pub(crate) after_death: bool,
}
