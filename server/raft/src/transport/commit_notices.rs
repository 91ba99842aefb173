//! Drops commit notices that the next append is about to repeat.
//!
//! openraft announces each new commit index in an empty `AppendEntries`. Under sustained writes that doubles the
//! messages to a follower, and each append waits for the reply to a notice. Reads on the follower need the commit index,
//! so a notice is only held back while appends have been following closely.

use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::time::{Instant, timeout};

/// How long a commit notice is held back in case the next request makes it redundant.
pub(super) const HOLD_MAX: Duration = Duration::from_millis(2);

/// The number of consecutive commit notices that must each be followed by another request within the hold time before
/// notices start being held back.
const STREAK_MIN: u32 = 8;

/// Drops redundant commit notices from the requests to one follower. This is safe because the commit index never
/// decreases from one request to the next.
pub(super) fn coalesced<T>(
    requests: impl Stream<Item = T> + Unpin,
    is_notice: fn(&T) -> bool,
    hold: Duration,
) -> impl Stream<Item = T> {
    futures::stream::unfold((requests.fuse(), 0, false), move |(mut requests, mut streak, follows_notice)| async move {
        let idle_since = Instant::now();
        let mut request = requests.next().await?;
        if follows_notice {
            streak = if idle_since.elapsed() < hold { streak + 1 } else { 0 };
        }
        if streak >= STREAK_MIN && is_notice(&request) {
            (request, streak) = match timeout(hold, requests.next()).await {
                Ok(Some(newer)) => (newer, STREAK_MIN),
                Ok(None) | Err(_) => (request, 0),
            };
        }
        let follows_notice = is_notice(&request);
        Some((request, (requests, streak, follows_notice)))
    })
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, stream};

    use super::*;

    /// `a` is an append and `n` a notice. Nothing follows the last request.
    fn sent(requests: &str) -> impl Stream<Item = char> {
        let requests = stream::iter(requests.chars()).chain(stream::pending());
        coalesced(requests, |request| *request == 'n', Duration::from_millis(500))
    }

    #[tokio::test]
    async fn commit_notices_of_occasional_writes_are_sent_immediately() {
        assert_eq!(sent("anan").take(4).collect::<String>().now_or_never().as_deref(), Some("anan"));
    }

    #[tokio::test]
    async fn sustained_writes_send_every_append_and_the_last_commit_notice() {
        let expected = "an".repeat(8) + "aaaan";
        assert_eq!(sent(&"an".repeat(12)).take(expected.len()).collect::<String>().await, expected);
    }
}
