//! A query's termination signal: set once, by the first writer, and visible to all of the query's tasks.

use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// How a query ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum End {
    /// All rows were produced.
    Finished,
    /// Cancelled by `KILL`.
    Killed,
    /// The request's timeout expired.
    Deadline(Duration),
    /// The session's `max_execution_time` expired.
    Interrupted(Duration),
    /// Cancelled as the largest query when the total memory limit was exceeded.
    OverMemory(u64),
    /// The client stopped waiting for the result.
    CallerGone,
    /// The query failed with this message, as sent to the client.
    Failed(String),
    /// The query's task panicked.
    Panicked,
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Finished => f.write_str("finished"),
            Self::Killed => f.write_str("killed"),
            Self::Deadline(time) => write!(f, "the query did not finish within {} ms", time.as_millis()),
            Self::Interrupted(time) => {
                write!(f, "the query did not finish within its max_execution_time of {} ms", time.as_millis())
            }
            Self::OverMemory(bytes) => write!(f, "the query was using {} MB when memory ran out", bytes / 1_000_000),
            Self::CallerGone => f.write_str("the client disconnected"),
            Self::Failed(why) => f.write_str(why),
            Self::Panicked => f.write_str("the query panicked"),
        }
    }
}

/// Records why a query ended and wakes its waiters.
#[derive(Debug, Default)]
pub(crate) struct EndSignal {
    end: OnceLock<End>,
    token: CancellationToken,
}

impl EndSignal {
    /// Ends the query, unless it has ended already; returns how it ended.
    pub(crate) fn set(&self, end: End) -> &End {
        // Store the reason before cancelling, so that woken tasks can read it.
        let end = self.end.get_or_init(|| end);
        self.token.cancel();
        end
    }

    /// How the query ended, or `None` if it is still running.
    pub(crate) fn get(&self) -> Option<&End> {
        self.end.get()
    }

    /// A token that is cancelled when the query ends for any reason.
    pub(crate) fn token(&self) -> &CancellationToken {
        &self.token
    }

    /// Waits until the query is cancelled from outside. A query that ends by itself reports to its caller directly.
    pub(crate) async fn cut_short(&self) -> &End {
        self.token.cancelled().await;
        match self.end.get() {
            Some(end @ (End::Killed | End::Deadline(_) | End::Interrupted(_) | End::OverMemory(_))) => end,
            // The waiter is the caller, so `CallerGone` here means that the replica is dropping its tasks.
            None | Some(End::Finished | End::CallerGone | End::Failed(_) | End::Panicked) => {
                std::future::pending().await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn first_reason_for_ending_a_query_is_kept_and_waiters_are_notified() {
        let signal = EndSignal::default();
        assert!(signal.get().is_none() && !signal.token().is_cancelled());
        assert_eq!(signal.set(End::Killed), &End::Killed);
        assert_eq!(signal.set(End::Failed("no memory".into())), &End::Killed);
        assert!(signal.token().is_cancelled());
        assert_eq!(signal.cut_short().await, &End::Killed);
        for end in [End::Finished, End::CallerGone, End::Failed("no memory".into())] {
            let signal = EndSignal::default();
            signal.set(end.clone());
            let late = tokio::time::timeout(Duration::from_millis(20), signal.cut_short()).await;
            assert!(late.is_err(), "{end}: the query reports this end itself");
        }
    }
}
