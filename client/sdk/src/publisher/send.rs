//! Sending a set of tables: as references and deltas where possible, in parts if large, and in full if the catalog
//! asks.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use unum_proto::model::limits::TTL_MS_MAX;
use unum_proto::model::{DeltaPush, NodeDescription, Push, PushOutcome, TableName, TableRefusal, TableSnapshot};

use super::bases::{Fallback, Plan};
use super::{Ack, Publisher, parts};
use crate::attempt::{Attempt, Time};
use crate::retry::Repeat;
use crate::transport::{Endpoint, Endpoints, PublishStream, no_answer};
use crate::{Error, retry};

/// The message that makes a set of tables visible.
#[derive(Debug, Clone)]
pub(super) struct Prepared {
    message: DeltaPush,
    plan: Plan,
    /// The caller's tables, kept for resending in full. Empty unless the message has deltas or unchanged tables.
    fallback: Vec<Fallback>,
    /// Tables that earlier messages made visible, with their revisions.
    sent_before: Vec<(TableName, u64)>,
}

impl Publisher {
    /// Pushes tables. If `whole` is set, the rejection of a table rejects all.
    pub(super) async fn send(&mut self, tables: Vec<TableSnapshot>, whole: bool) -> Result<Ack, Error> {
        let (prepared, deadline) = self.prepare(tables, whole).await?;
        self.unsettled = None;
        self.finish(prepared, deadline).await
    }

    /// Uploads all but the last part of large tables, and returns the last message and its deadline.
    async fn prepare(&mut self, tables: Vec<TableSnapshot>, whole: bool) -> Result<(Arc<Prepared>, Instant), Error> {
        let mut deadline = Instant::now() + self.timeout;
        // Register before planning, because registration clears the delta bases.
        let epoch = match self.epoch {
            Some(epoch) => epoch,
            // Rare steps are boxed, because every push copies this future.
            None => Box::pin(self.register_until(deadline)).await?,
        };
        let (plan, tables) = self.bases.plan(tables);
        let fallback = if plan.has_references() { tables.clone() } else { Vec::new() };
        let in_full = tables.into_iter().filter(|table| matches!(table, Fallback::Full(_))).map(Into::into).collect();
        let parts::Pushes { before, last, mut refused } = parts::of(in_full, plan.delta_bytes());
        if let (true, Some(refusal)) = (whole, refused.first()) {
            return Err(Error::Refused(format!("table {}: {}", refusal.table, refusal.why)));
        }
        let is_refused = |refused: &[TableRefusal], table: &TableSnapshot| {
            refused.iter().any(|refusal| refusal.table == table.schema.name.as_str())
        };
        let (mut sent_before, mut has_notes) = (Vec::new(), false);
        for part in before {
            if is_refused(&refused, &part) {
                continue;
            }
            let (name, is_visible) = (part.schema.name.clone(), part.placement.is_visible());
            let mut message = DeltaPush::from(self.message(epoch, vec![part], (&refused, &plan), whole)?);
            message.is_urgent = self.is_urgent;
            self.unsettled = None;
            let ack = Box::pin(self.send_until(&message, deadline)).await?.ok_or_else(rows_requested_again)?;
            deadline = Instant::now() + self.timeout;
            has_notes |= !ack.notes.is_empty();
            sent_before.extend(is_visible.then(|| (name.clone(), ack.revision)));
            // Keep only this table's refusal, because the reply also echoes the refusals listed in the request.
            refused.extend(ack.refused.into_iter().filter(|refusal| refusal.table == name.as_str()));
        }
        let last = last.into_iter().filter(|table| !is_refused(&refused, table)).collect();
        let mut push = self.message(epoch, last, (&refused, &plan), whole)?;
        push.unchanged.clone_from(&plan.unchanged);
        push.check_unchanged()?;
        let mut message = DeltaPush::new(push, plan.deltas.clone())?;
        message.is_urgent = self.is_urgent;
        let plan = if has_notes { plan.without_bases() } else { plan };
        Ok((Arc::new(Prepared { message, plan, fallback, sent_before }), deadline))
    }

    /// Creates the push with the next sequence number.
    fn message(
        &mut self,
        epoch: u64,
        tables: Vec<TableSnapshot>,
        (refused, plan): (&[TableRefusal], &Plan),
        whole: bool,
    ) -> Result<Push, Error> {
        self.sequence += 1;
        if self.is_single_push && self.sequence > 1 && self.node.ttl_ms < TTL_MS_MAX {
            self.set_label(NodeDescription::SINGLE_PUSH_LABEL, "true".to_owned());
        }
        let push = if whole {
            Push { whole, ..Push::new(self.node.clone(), epoch, self.sequence, tables)? }
        } else {
            let is_known = |name: &str| {
                let pushed = tables.iter().map(|table| table.schema.name.as_str());
                pushed.chain(refused.iter().map(|refusal| refusal.table.as_str())).any(|known| known == name)
                    || plan.refers_to(name)
            };
            let left_out = self.left_out.iter().filter(|refusal| !is_known(&refusal.table));
            let left_out: Vec<_> = refused.iter().chain(left_out).cloned().map(Err).collect();
            let tables = left_out.into_iter().chain(tables.into_iter().map(Ok)).collect();
            Push::without_refused(self.node.clone(), epoch, self.sequence, tables)?
        };
        push.check_size()?;
        Ok(push)
    }

    /// Sends the final message of a push. If the catalog lacks the base rows that the message refers to, resends all
    /// tables in full.
    pub(super) async fn finish(&mut self, mut prepared: Arc<Prepared>, mut deadline: Instant) -> Result<Ack, Error> {
        loop {
            let sent = self.send_until(&prepared.message, deadline).await;
            self.unsettled = matches!(sent, Err(Error::OutcomeUnknown { .. })).then(|| Arc::clone(&prepared));
            let (sent, answered) = (sent?, Arc::unwrap_or_clone(prepared));
            match sent {
                Some(ack) => return Ok(self.acknowledged(answered, ack)),
                None if answered.plan.has_references() => self.bases.rejected(),
                None => return Err(rows_requested_again()),
            }
            let tables = answered.fallback.into_iter().map(Into::into).collect();
            (prepared, deadline) = Box::pin(self.prepare(tables, answered.message.push.whole)).await?;
        }
    }

    fn acknowledged(&mut self, prepared: Prepared, ack: Ack) -> Ack {
        let Prepared { message, plan, sent_before, .. } = prepared;
        // Rows that the server adjusted are sent in full each time, so that the warning is repeated.
        let plan = if ack.notes.is_empty() { plan } else { plan.without_bases() };
        self.bases.acknowledged(plan, &message.push.tables, ack.revision, &ack.refused);
        sent_before.iter().for_each(|(table, revision)| self.bases.stored_at(table, *revision));
        ack
    }

    /// Sends `message`, retrying until it is accepted or rejected or `deadline` passes. Returns `None` if the catalog
    /// lacks the base rows that the message refers to.
    pub(super) async fn send_until(&mut self, message: &DeltaPush, deadline: Instant) -> Result<Option<Ack>, Error> {
        let (stream, endpoints) = (&self.stream, &self.endpoints);
        let attempt = |endpoint: Endpoint, Time { share: time, .. }: Time| async move {
            let mut stream = stream.lock().await;
            match send(&mut stream, endpoints, &endpoint, message, time).await? {
                PushOutcome::Accepted { revision, duplicate, refused, notes } => {
                    Ok(Some(Ack { revision, duplicate, refused, notes }))
                }
                PushOutcome::RowsNeeded => Ok(None),
                PushOutcome::Refused { message } => Err(Attempt::Final(Error::Refused(message))),
            }
        };
        let time = deadline.saturating_duration_since(Instant::now());
        let sent = retry::with_backoff(&self.endpoints, time, Repeat::Idempotent, &mut self.backoff, attempt).await;
        self.draw_pace();
        if let Some(stream) = self.stream.get_mut() {
            self.has_lost_lease |= std::mem::take(&mut stream.has_lost_lease);
        }
        if let Ok(Some(Ack { revision, notes, .. })) = &sent {
            self.session.observe(*revision);
            self.contact.send_replace(Some(Instant::now()));
            if self.noted != *notes {
                notes.iter().for_each(|note| tracing::warn!(node = %self.node.key, "{note}"));
                self.noted.clone_from(notes);
            }
        }
        sent
    }
}

fn rows_requested_again() -> Error {
    Error::Protocol("the replica requested rows that were already sent".to_owned())
}

/// Sends over the open stream, or opens one to the endpoint. The stream is kept only after a reply, so that neither a
/// failure nor a cancelled call leaves a reply for the next push.
async fn send(
    stream: &mut Option<PublishStream>,
    endpoints: &Endpoints,
    endpoint: &Endpoint,
    push: &DeltaPush,
    time: Duration,
) -> Result<PushOutcome, Attempt> {
    let deadline = Instant::now() + time;
    let late = || no_answer(endpoint, time);
    let usable = stream.take().filter(|open| open.endpoint.addr == endpoint.addr);
    let usable = usable.and_then(PublishStream::still_open);
    let mut open = match usable {
        Some(open) => open,
        None => timeout_at(deadline, Box::pin(PublishStream::open(endpoint)))
            .await
            .map_err(|_| Attempt::Retry(late()))??,
    };
    let outcome = timeout_at(deadline, open.push(push, endpoints)).await.map_err(|_| Attempt::Unknown(late()))??;
    *stream = Some(open);
    Ok(outcome)
}
