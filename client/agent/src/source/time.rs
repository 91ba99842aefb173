//! The agent's clock, and the time limit of a call.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Cause, SourceError};

/// The agent's clock, in microseconds since the epoch.
pub(crate) fn now_us() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since_epoch.as_micros().try_into().unwrap_or(i64::MAX)
}

pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    let late = |_| SourceError::new(Cause::Timeout, format!("no answer within {}", humantime::format_duration(limit)));
    tokio::time::timeout(limit, call).await.map_err(late)?
}
