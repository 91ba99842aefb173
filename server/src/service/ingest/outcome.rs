//! The outcome of a push, as reported to the publisher.

use unum_proto::model::{PushOutcome, PushRetry, RetryReason};

/// When a pusher may try again: about a tenth of an election.
const RETRY_AFTER_MS: u32 = 50;

/// When a pusher may try again that met a full queue or disk.
const EXHAUSTED_RETRY_AFTER_MS: u32 = 500;

/// What a pusher is told.
pub type Outcome = Result<PushOutcome, PushRetry>;

/// Nothing was written, and soon may be.
pub(super) fn not_written(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: RETRY_AFTER_MS, reason: RetryReason::NotWritten }
}

/// It may have been written.
pub(super) fn unknown(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: RETRY_AFTER_MS, reason: RetryReason::OutcomeUnknown }
}

/// Nothing was written, for there is too much.
pub(super) fn exhausted(message: String) -> PushRetry {
    PushRetry { message, retry_after_ms: EXHAUSTED_RETRY_AFTER_MS, reason: RetryReason::ResourceExhausted }
}
