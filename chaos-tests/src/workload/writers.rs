//! Write workload: one node per writer, with simulated agent crashes and restarts.

use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use unum_client::{Client, Publisher};

use super::context::{Context, Endpoints, agent, failed, tables};
use super::ledger;
use crate::op_log::{Action, Operation, Outcome, Recorder};

/// The mean number of pushes before a simulated agent crash.
const PUSHES_OF_AN_EPOCH: u32 = 60;

/// The mean number of pushes in the first epoch. That epoch is shorter than the others, and its agent always keeps
/// pushing after it is superseded, so that even slow runs test fencing.
const PUSHES_OF_THE_FIRST_EPOCH: u32 = 6;

/// The number of pushes that a superseded agent makes. The last push follows the new agent's first acknowledgement, and
/// the earlier pushes race with the new agent.
const SUPERSEDED_PUSHES: u64 = 3;

/// One push in this many is cancelled, after `CANCEL_MAX` at most. The next delta then has a base that may be outdated.
const CANCELLED_ONE_IN: u32 = 30;
const CANCEL_MAX: Duration = Duration::from_millis(10);

/// One acknowledged push in this many is followed by `ALTER TABLE`.
const ALTERED_ONE_IN: u32 = 200;

/// Pushes increasing values for `node` until the workload stops.
pub(super) async fn run(endpoints: Endpoints, node: u32, dies: bool, mut context: Context) {
    let mut client = endpoints.client();
    let mut publisher = agent(&client, node);
    let (mut value, mut epoch, mut begins_epoch) = (0, 1, true);
    let mut superseded_agents = JoinSet::new();
    // Notifies the superseded agent of this epoch's first acknowledgement.
    let mut notify_superseded: Option<oneshot::Sender<()>> = None;
    while context.next_iteration().await {
        value += 1;
        let push = Push { client: context.client, node, value, epoch };
        let pushes = if epoch == 1 { PUSHES_OF_THE_FIRST_EPOCH } else { PUSHES_OF_AN_EPOCH };
        if context.is_new_cluster() {
            client = endpoints.client();
            // The new publisher gets the lease immediately, because it is in the same process.
            publisher = agent(&client, node);
            epoch += 1;
            (notify_superseded, begins_epoch) = (None, true);
            continue;
        }
        if dies && !begins_epoch && context.one_in(CANCELLED_ONE_IN) {
            let after = CANCEL_MAX.mul_f64(context.random.random());
            push.cancel(&mut publisher, after, &context.recorder).await;
            continue;
        }
        // Do not crash before the first acknowledgement: the agent may have no epoch yet, and could acquire the lease
        // after its successor.
        if begins_epoch || !dies || !context.one_in(pushes) {
            let acknowledged = push.send(&mut publisher, &context.recorder).await;
            begins_epoch &= !acknowledged;
            if acknowledged && let Some(superseded) = notify_superseded.take() {
                // Sending fails only if the task panicked, which joining it reports.
                let _ = superseded.send(());
            }
            if acknowledged && dies && context.one_in(ALTERED_ONE_IN) {
                alter_table(&client, &context).await;
            }
            continue;
        }
        let mut old = std::mem::replace(&mut publisher, agent(&client, node));
        (epoch, begins_epoch) = (epoch + 1, true);
        if epoch > 2 && context.one_in(2) {
            // Crash with a push in flight, leaving its outcome unknown.
            push.cancel(&mut old, Duration::from_micros(500), &context.recorder).await;
        } else {
            // The superseded agent keeps pushing, with values reserved for it.
            let (first, replaced) = oneshot::channel();
            notify_superseded = Some(first);
            let superseded = Arc::clone(&context.recorder);
            superseded_agents.spawn(async move { push.send_as_superseded(old, replaced, &superseded).await });
            value += SUPERSEDED_PUSHES;
        }
    }
    // Unblock the superseded agents and wait for them to record their operations.
    drop(notify_superseded);
    superseded_agents.join_all().await;
}

/// Changes the ledger's schema. The operation is recorded only if it fails, and the checker treats any rejection as a
/// violation.
async fn alter_table(client: &Client, context: &Context) {
    let begin_us = context.recorder.now_us();
    if let Err(error) = ledger::drop_column(client).await {
        let outcome = match failed(&context.recorder, &error) {
            Outcome::Unknown { why } => Outcome::Failed { why },
            outcome => outcome,
        };
        context.recorder.add(Operation {
            client: context.client,
            begin_us,
            action: Action::Look { newest: 0 },
            outcome,
        });
    }
}

#[derive(Debug, Clone, Copy)]
struct Push {
    client: u32,
    node: u32,
    value: u64,
    epoch: u32,
}

impl Push {
    fn record(self, recorder: &Recorder, begin_us: u64, outcome: Outcome) {
        let Self { client, node, value, epoch } = self;
        recorder.add(Operation { client, begin_us, action: Action::Write { node, value, epoch }, outcome });
    }

    /// Sends and records the push. Returns whether it was acknowledged.
    async fn send(self, publisher: &mut Publisher, recorder: &Recorder) -> bool {
        let begin_us = recorder.now_us();
        let outcome = match publisher.push(tables(self.node, self.value)).await {
            Ok(ack) => Outcome::Done { end_us: recorder.now_us(), revision: ack.revision },
            Err(error) => failed(recorder, &error),
        };
        let acknowledged = matches!(outcome, Outcome::Done { .. });
        self.record(recorder, begin_us, outcome);
        acknowledged
    }

    /// Sends and records the push, but cancels it if there is no response within `soon`.
    async fn cancel(self, publisher: &mut Publisher, soon: Duration, recorder: &Recorder) {
        let begin_us = recorder.now_us();
        let outcome = match tokio::time::timeout(soon, publisher.push(tables(self.node, self.value))).await {
            Ok(Ok(ack)) => Outcome::Done { end_us: recorder.now_us(), revision: ack.revision },
            Ok(Err(error)) => failed(recorder, &error),
            Err(_) => Outcome::Unknown { why: "the push was cancelled".into() },
        };
        self.record(recorder, begin_us, outcome);
    }

    async fn send_as_superseded(
        mut self,
        mut publisher: Publisher,
        replaced: oneshot::Receiver<()>,
        recorder: &Recorder,
    ) {
        for _ in 1..SUPERSEDED_PUSHES {
            self.send(&mut publisher, recorder).await;
            self.value += 1;
        }
        if replaced.await.is_ok() {
            self.send(&mut publisher, recorder).await;
        }
    }
}
