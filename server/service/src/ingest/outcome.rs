//! The outcome of a push, as reported to the publisher.

use unum_proto::model::{PushOutcome, PushRetry, RetryReason};

/// Suggested retry delay: about a tenth of an election.
const RETRY_AFTER_MS: u32 = 50;

/// Suggested retry delay when the queue or disk is full.
const EXHAUSTED_RETRY_AFTER_MS: u32 = 500;

/// The response to a push.
pub(crate) type Outcome = Result<PushOutcome, PushRetry>;

/// The push was not written, and a prompt retry may succeed.
pub(super) fn not_written(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: RETRY_AFTER_MS, reason: RetryReason::NotWritten }
}

/// The push may have been written.
pub(super) fn unknown(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: RETRY_AFTER_MS, reason: RetryReason::OutcomeUnknown }
}

/// The push was not written because a resource is exhausted.
pub(super) fn exhausted(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: EXHAUSTED_RETRY_AFTER_MS, reason: RetryReason::ResourceExhausted }
}
