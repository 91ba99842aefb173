//! Node removal workload: nodes push once, are removed and register again with a new epoch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use unum_client::{Change, Error};

use super::context::{Context, Endpoints, agent, failed, key, tables};
use crate::op_log::{Action, Operation, Outcome};

/// Maximum pause before or after a removal.
const REST_MAX: Duration = Duration::from_millis(2500);

/// Alternately pushes and removes the node `nodes[number]`. Switches to a new node after an unknown outcome.
pub(super) async fn run(endpoints: Endpoints, nodes: Arc<[AtomicU32]>, number: usize, mut context: Context) {
    let (mut client, mut epochs) = (endpoints.client(), 0);
    while context.next_iteration().await {
        if context.is_new_cluster() {
            client = endpoints.client();
        }
        let node = nodes[number].load(Ordering::SeqCst);
        epochs += 1;
        let begin_us = context.recorder.now_us();
        let pushed = agent(&client, node).push(tables(node, epochs)).await;
        let action = Action::Write { node, value: epochs, epoch: epochs as u32 };
        let mut known = context.record_operation(begin_us, action, pushed.map(|ack| ack.revision));
        // Allow time for a read, or for a replica to be partitioned and miss the removal.
        context.maybe_sleep(REST_MAX).await;
        let next_iteration = context.next_iteration().await;
        if known && next_iteration {
            let begin_us = context.recorder.now_us();
            let removed = client.change(Change::RemoveNode { node: key(node) }).await;
            known = context.record_operation(begin_us, Action::Remove { node }, removed.map(|_| 0));
        }
        if known {
            // Allow time for a replica to miss the node's whole lifetime, and for a reader to find leftover rows.
            context.maybe_sleep(REST_MAX).await;
        }
        if !known {
            nodes[number].fetch_add(nodes.len() as u32, Ordering::SeqCst);
        }
    }
}

impl Context {
    /// Records an operation. Returns `false` if its outcome is unknown.
    fn record_operation(&self, begin_us: u64, action: Action, done: Result<u64, Error>) -> bool {
        let outcome = match done {
            Ok(revision) => Outcome::Done { end_us: self.recorder.now_us(), revision },
            Err(error) => failed(&self.recorder, &error),
        };
        let known = !matches!(outcome, Outcome::Unknown { .. } | Outcome::Nonsense { .. });
        self.recorder.add(Operation { client: self.client, begin_us, action, outcome });
        known
    }
}
