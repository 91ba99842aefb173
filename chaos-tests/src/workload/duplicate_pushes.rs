//! Duplicate push workload, which simulates a network that duplicates, delays and reorders requests.
//!
//! A push is sent to several replicas concurrently, and again after later pushes. These clients use the protocol
//! directly because the SDK resends only unanswered requests. After an acknowledged push, the registers are deltas.

use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom;
use tokio::task::JoinSet;
use tonic::transport::Endpoint;
use unum_client::{Certificates, Error, NodeDescription};
use unum_proto::model::{DeltaPush, PackedRows, Push, PushOutcome, RetryReason, SchemasSent, TableDelta};
use unum_proto::net::connector::{Secured, connect_lazy};
use unum_proto::wire::ingest_client::IngestClient;

use super::context::{Context, TIMEOUT, key, tables};
use crate::op_log::{Action, Operation, Outcome, Recorder};

/// This writer never restarts, so it has one epoch.
const EPOCH: u64 = 1;

/// One push in `LATE_ONE_IN` is resent after a delay of up to `LATE_MAX`.
const LATE_ONE_IN: u32 = 4;
const LATE_MAX: Duration = Duration::from_millis(300);

/// Maximum number of delayed duplicates in flight.
const LATE_COPIES_MAX: usize = 16;

/// Pushes increasing values for `node` until the workload stops.
pub(super) async fn run(
    addrs: Vec<String>,
    client_certificates: Option<Certificates>,
    node: u32,
    mut context: Context,
) {
    let mut late = JoinSet::new();
    let (mut value, mut base_revision) = (0, None);
    while context.next_iteration().await {
        value += 1;
        // Build the push once, so that duplicates are identical, including timestamps.
        let has_deltas = !context.is_new_cluster();
        let push = push(node, value, base_revision.filter(|_| has_deltas));
        let (client, client_certificates) = (context.client, client_certificates.clone());
        let duplicate = DuplicatePush { client, client_certificates, node, value, push };
        let mut order = addrs.clone();
        order.shuffle(&mut context.random);
        base_revision = duplicate.send_concurrently(&order, &context.recorder).await;
        if base_revision.is_none() {
            continue;
        }
        while late.try_join_next().is_some() {}
        if context.one_in(LATE_ONE_IN) && late.len() < LATE_COPIES_MAX {
            let (recorder, after) = (context.recorder.clone(), LATE_MAX.mul_f64(context.random.random()));
            late.spawn(async move {
                tokio::time::sleep(after).await;
                duplicate.resend(&order[0], &recorder).await;
            });
        }
    }
    late.join_all().await;
}

/// Builds the push of `value`. If `base_revision`, the revision of the previous value, is given, the registers are sent
/// as deltas against that value.
fn push(node: u32, value: u64, base_revision: Option<u64>) -> DeltaPush {
    let (mut full, mut deltas) = (tables(node, value), Vec::new());
    if let Some(revision) = base_revision {
        // The ledger stays a full snapshot, because `ALTER TABLE` can replace its base at any time.
        for (table, before) in full.drain(..2).zip(tables(node, value - 1)) {
            let (base, rows) = (PackedRows::from(before.rows), PackedRows::from(table.rows));
            deltas.push(TableDelta::between(&table.schema, (&base, revision), &rows, table.collected_at_us));
        }
    }
    let push = Push::new(NodeDescription::new(key(node)), EPOCH, value, full);
    push.and_then(|push| DeltaPush::new(push, deltas)).expect("a valid push")
}

#[derive(Debug)]
struct DuplicatePush {
    client: u32,
    client_certificates: Option<Certificates>,
    node: u32,
    value: u64,
    push: DeltaPush,
}

impl DuplicatePush {
    /// Sends the push to two replicas concurrently, and returns its revision if either acknowledges it. Records the
    /// attempt that is more likely to have taken effect as the write, and the other attempt as a duplicate.
    async fn send_concurrently(&self, addrs: &[String], recorder: &Recorder) -> Option<u64> {
        let begin_us = recorder.now_us();
        let other = addrs.get(1).unwrap_or(&addrs[0]);
        let (one, other) = tokio::join!(self.send(&addrs[0], recorder), self.send(other, recorder));
        // Without an acknowledgement, either replica may have applied the push. If one rejected it, the other does not
        // apply it.
        let known = |outcome: &Outcome| match outcome {
            Outcome::Done { .. } => 4,
            Outcome::Nonsense { .. } => 3,
            Outcome::Unknown { .. } => 2,
            Outcome::Refused { .. } => 1,
            Outcome::Failed { .. } => 0,
        };
        let (write, copy) = if known(&one) < known(&other) { (other, one) } else { (one, other) };
        let done = if let Outcome::Done { revision, .. } = write { Some(revision) } else { None };
        let Self { client, node, value, .. } = *self;
        recorder.add(Operation { client, begin_us, action: Action::Write { node, value, epoch: 1 }, outcome: write });
        recorder.add(Operation { client, begin_us, action: Action::Copy { node, value }, outcome: copy });
        done
    }

    /// Resends the push and records it as a duplicate.
    async fn resend(self, addr: &str, recorder: &Recorder) {
        let begin_us = recorder.now_us();
        let outcome = self.send(addr, recorder).await;
        let Self { client, node, value, .. } = self;
        recorder.add(Operation { client, begin_us, action: Action::Copy { node, value }, outcome });
    }

    async fn send(&self, addr: &str, recorder: &Recorder) -> Outcome {
        match tokio::time::timeout(TIMEOUT, self.send_to(addr)).await {
            Ok(Ok(PushOutcome::Accepted { revision, .. })) => Outcome::Done { end_us: recorder.now_us(), revision },
            Ok(Ok(PushOutcome::Refused { message })) => Outcome::Refused { end_us: recorder.now_us(), why: message },
            // Disaster recovery can lose the rows that the delta is based on.
            Ok(Ok(PushOutcome::RowsNeeded)) if !self.push.deltas.is_empty() => {
                Outcome::Failed { why: "the base of a delta is missing".to_owned() }
            }
            Ok(Ok(PushOutcome::RowsNeeded)) => {
                Outcome::Nonsense { what: "RowsNeeded for a push that included its rows".to_owned() }
            }
            Ok(Err(outcome)) => outcome,
            Err(_) => Outcome::Unknown { why: format!("{addr}: no answer within {} ms", TIMEOUT.as_millis()) },
        }
    }

    async fn send_to(&self, addr: &str) -> Result<PushOutcome, Outcome> {
        let failed = |why: String| Outcome::Failed { why };
        let unknown = |why: String| Outcome::Unknown { why };
        let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(|error| failed(error.to_string()))?;
        let secured = self.client_certificates.clone().map(|certificates| Secured { certificates, to: None });
        let mut client = IngestClient::new(connect_lazy(&endpoint, TIMEOUT, secured));
        let one = tokio_stream::once(SchemasSent::default().delta_push(&self.push));
        let replies = client.publish(one).await.map_err(|status| unknown(status.to_string()))?;
        let reply = replies.into_inner().message().await.map_err(|status| unknown(status.to_string()))?;
        let reply = reply.ok_or_else(|| unknown("the stream ended".to_owned()))?;
        let nonsense = |invalid| Outcome::Nonsense { what: Error::from(invalid).to_string() };
        let outcome = reply.into_result().map_err(nonsense)?;
        outcome.map_err(|retry| match retry.reason {
            RetryReason::OutcomeUnknown => unknown(retry.message),
            RetryReason::NotWritten | RetryReason::ResourceExhausted => failed(retry.message),
        })
    }
}
