//! Runs the pushes of one stream concurrently if they are for different nodes, and replies in the order of the pushes.
//!
//! A push waits for the reply to its node's previous one, because two batches in flight could swap them.

use std::collections::VecDeque;
use std::task::Poll;

use futures::stream::FuturesOrdered;
use futures::{Stream, StreamExt};
use unum_proto::model::NodeKey;

/// Maximum pushes in progress per stream. At this limit or at `BYTES_MAX`, further pushes wait in the stream's
/// flow-control window.
const PUSHES_MAX: usize = 64;
const BYTES_MAX: usize = 128 * 1024;

/// A received push that has not been started.
pub(super) struct Received<T> {
    /// `None` if the push is invalid.
    pub node: Option<NodeKey>,
    /// Its size after decompression.
    pub bytes: usize,
    pub push: T,
}

/// Calls `start` for each push, and yields the results.
pub(super) fn replies<T, F: Future>(
    pushes: impl Stream<Item = Received<T>> + Unpin,
    mut start: impl FnMut(T) -> F,
) -> impl Stream<Item = F::Output> {
    let (mut pushes, mut next) = (pushes.fuse(), None);
    let mut running = FuturesOrdered::new();
    let (mut started, mut started_bytes) = (VecDeque::<(Option<NodeKey>, usize)>::new(), 0);
    futures::stream::poll_fn(move |context| {
        loop {
            if let Poll::Ready(Some(reply)) = running.poll_next_unpin(context) {
                started_bytes -= started.pop_front().map_or(0, |(_, bytes)| bytes);
                return Poll::Ready(Some(reply));
            }
            let before = started.len();
            while started.len() < PUSHES_MAX && started_bytes < BYTES_MAX {
                if next.is_none()
                    && let Poll::Ready(received) = pushes.poll_next_unpin(context)
                {
                    next = received;
                }
                let may_start = |next: &mut Received<T>| started.iter().all(|(node, _)| *node != next.node);
                let Some(Received { node, bytes, push }) = next.take_if(may_start) else { break };
                started.push_back((node, bytes));
                started_bytes += bytes;
                running.push_back(start(push));
            }
            if started.len() == before {
                return if before == 0 && pushes.is_done() { Poll::Ready(None) } else { Poll::Pending };
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures::FutureExt;
    use futures::channel::oneshot;

    use super::*;

    #[test]
    fn only_pushes_of_different_nodes_overlap_and_replies_keep_their_order() {
        for (case, nodes, bytes, waves) in [
            ("one node", vec![1, 1, 1], 10, vec![1, 1, 1]),
            ("a node repeats", vec![1, 2, 3, 2, 4], 10, vec![3, 2]),
            ("many pushes", (0..100).collect(), 10, vec![64, 36]),
            ("large pushes", vec![1, 2, 3], 100_000, vec![2, 1]),
        ] {
            let node = |number: &i32| NodeKey::parse("db", &number.to_string()).ok();
            let pushes = nodes.iter().map(node).enumerate().map(|(push, node)| Received { node, bytes, push });
            let started = RefCell::new(Vec::new());
            let mut replies = std::pin::pin!(replies(futures::stream::iter(pushes), |push| {
                let (finish, finished) = oneshot::channel::<()>();
                started.borrow_mut().push(finish);
                finished.map(move |_| push)
            }));
            let mut expected = 0..;
            for wave in waves {
                assert_eq!(replies.next().now_or_never(), None, "{case}");
                assert_eq!(started.borrow().len(), wave, "{case}");
                started.take().into_iter().rev().for_each(drop);
                for push in expected.by_ref().take(wave) {
                    assert_eq!(replies.next().now_or_never(), Some(Some(push)), "{case}");
                }
            }
            assert_eq!(replies.next().now_or_never(), Some(None), "{case}");
        }
    }
}
