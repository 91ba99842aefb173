//! Uploads: pushes of one table by a client that keeps no epoch or sequence number.
//!
//! The replica acts as the publisher. It registers a new epoch, which fences all earlier attempts, and only then decides
//! from the node's recent keys whether one of them was applied.

mod keys;

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;
use unum_catalog::State;
use unum_proto::model::limits::TTL_MS_MAX;
use unum_proto::model::{
    Evidence, Instance, Invalid, NodeDescription, NodeKey, NotRegistered, Principal, Push, PushOutcome, Registration,
    RetryReason, Row, StoredTable, TableName, TableSnapshot,
};
use unum_raft::ProposeError;

use self::keys::RecentKeys;
pub use self::keys::{KEYS_LABEL, Key};
pub use self::keys::{check_keys_label, keys_label_examples};
use super::IngestService;
use super::quota::Limits;
use super::registration::PublisherService;

/// All uploads share one instance ID, so that a retry never waits for the lease of a failed attempt.
const INSTANCE: &str = "http";

/// Timeout for each step of an upload: a read barrier, or sending one part including retries.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

type Boxed<T> = Box<dyn Iterator<Item = T> + Send + Sync>;

/// A validated table, as pushes that lack only their epoch. Each is built when it is sent.
pub struct Upload {
    node: NodeKey,
    parts: Boxed<Push>,
    part_count: u64,
    pub key: Option<Key>,
    /// A revision that the client saw before its first attempt.
    pub since_revision: Option<u64>,
    pub take_over: bool,
}

impl Upload {
    /// Creates an upload of `table` with `rows` added. It builds and drops every part once, so that an invalid row is
    /// rejected before anything is written.
    pub fn new(
        node: NodeDescription,
        table: Option<TableSnapshot>,
        rows: impl Iterator<Item = Row> + Clone + Send + Sync + 'static,
    ) -> Result<Self, Invalid> {
        let empty = Push { whole: true, ..Push::new(node, 1, 1, Vec::new())? };
        let build = || -> Result<Boxed<Push>, Invalid> {
            let empty = empty.clone();
            let Some(table) = table.clone() else { return Ok(Box::new(std::iter::once(empty))) };
            let parts = unum_sdk::split_rows(table, rows.clone())?.zip(1_u64..);
            Ok(Box::new(parts.map(move |(part, sequence)| Push { sequence, tables: vec![part], ..empty.clone() })))
        };
        let mut part_count = 0;
        for push in build()? {
            push.check()?;
            push.check_size()?;
            part_count += 1;
        }
        let parts = build()?;
        Ok(Self { node: empty.node.key, parts, part_count, key: None, since_revision: None, take_over: false })
    }

    fn recent_keys(&self, state: &State) -> RecentKeys {
        state.nodes.get(&self.node).map(|node| RecentKeys::of(node)).unwrap_or_default()
    }

    /// The receipt of an earlier attempt, if one was applied.
    fn earlier_receipt(&self, state: &State) -> Result<Option<Receipt>, UploadError> {
        let (Some(key), Some(node)) = (self.key, state.nodes.get(&self.node)) else { return Ok(None) };
        let recent = RecentKeys::of(node);
        if recent.contains(key) {
            return Ok(Some(Receipt { revision: node.revision, is_duplicate: true, notes: Vec::new() }));
        }
        match self.since_revision.is_some_and(|since| since < recent.complete_since) {
            true => Err(UploadError::KeysForgotten { revision: state.revision }),
            false => Ok(None),
        }
    }
}

#[derive(Debug, Default)]
pub struct Receipt {
    /// Reads at this revision or later include the upload.
    pub revision: u64,
    pub is_duplicate: bool,
    pub notes: Vec<String>,
}

/// Why an upload failed. Except with `OutcomeUnknown`, the attempt changed no rows.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error("{0}")]
    Denied(String),
    #[error("{0}")]
    Rejected(String),
    #[error("{0}. To replace a live publisher, pass take_over=true")]
    LeaseHeld(String),
    #[error(
        "the node's idempotency keys do not go back to since_revision; if no earlier attempt can have been applied, \
         retry with since_revision={revision}"
    )]
    KeysForgotten { revision: u64 },
    #[error("{0}; retry the request")]
    Unavailable(String),
    #[error("{0}; retry the request")]
    Overloaded(String),
    #[error("the push may have been applied: {0}; retry with the same Idempotency-Key")]
    OutcomeUnknown(String),
}

impl UploadError {
    fn preempted(node: &NodeKey) -> Self {
        Self::Unavailable(format!("another push of node {node} started at the same time"))
    }
}

impl From<ProposeError> for UploadError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Denied(_) => Self::Denied(error.to_string()),
            ProposeError::Refused(why) => Self::Rejected(why),
            // The unknown outcome concerns only a lease request, so no rows have changed.
            ProposeError::OutcomeUnknown(why) => Self::Unavailable(why),
            ProposeError::NotLeader { .. } | ProposeError::Unavailable(_) => Self::Unavailable(error.to_string()),
        }
    }
}

#[derive(Debug)]
pub struct UploadService {
    ingest: IngestService,
    publishers: PublisherService,
    /// Serializes uploads by node, because concurrent ones would fence each other. Nodes do not share locks, so a long
    /// upload delays no other node.
    locks: parking_lot::Mutex<HashMap<NodeKey, Weak<Mutex<()>>>>,
}

impl UploadService {
    pub fn new(ingest: IngestService) -> Self {
        let publishers = PublisherService::new(ingest.group.clone(), ingest.limits());
        Self { ingest, publishers, locks: parking_lot::Mutex::default() }
    }

    fn lock_of(&self, node: &NodeKey) -> Arc<Mutex<()>> {
        let mut locks = self.locks.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(node).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(node.clone(), Arc::downgrade(&lock));
        lock
    }

    pub fn limits(&self) -> Limits {
        Limits::clone(&self.ingest.limits.get())
    }

    pub async fn authorize(&self, who: &Principal, node: &NodeKey) -> Result<(), UploadError> {
        Ok(self.publishers.permit(who, node).await?)
    }

    pub async fn stored_table(&self, node: &NodeKey, table: &TableName) -> Result<StoredTable, UploadError> {
        Ok(self.ingest.stored_table(node, table).await?)
    }

    /// Returns once the rows are committed. Safe to cancel.
    pub async fn run(&self, who: &Principal, address: &str, upload: Upload) -> Result<Receipt, UploadError> {
        self.authorize(who, &upload.node).await?;
        let _turn = self.lock_of(&upload.node).lock_owned().await;
        // Check for a duplicate before acquiring an epoch too, so that a late retry does not fence a newer publisher.
        let last_epoch = {
            let state = self.state().await?;
            if let Some(receipt) = upload.earlier_receipt(&state)? {
                return Ok(receipt);
            }
            state.last_epoch(&upload.node)
        };
        let epoch = self.new_epoch(&upload, address, last_epoch).await?;
        let (mut recent, started_at) = {
            let state = self.state().await?;
            if let Some(receipt) = upload.earlier_receipt(&state)? {
                return Ok(receipt);
            }
            (upload.recent_keys(&state), state.revision)
        };
        let mut receipt = Receipt::default();
        for mut push in upload.parts {
            push.epoch = epoch;
            if upload.part_count > 1 && push.node.ttl_ms < TTL_MS_MAX {
                push.node.labels.insert(NodeDescription::SINGLE_PUSH_LABEL.to_owned(), "true".to_owned());
            }
            if let Some(key) = upload.key.filter(|_| push.sequence == upload.part_count) {
                recent.add(key, started_at);
            }
            if upload.key.is_some() || !recent.is_empty() {
                push.node.labels.insert(KEYS_LABEL.to_owned(), recent.to_string());
            }
            let (revision, notes) = self.send(who, address, push).await?;
            receipt.revision = revision;
            receipt.notes.extend(notes);
        }
        receipt.notes.sort();
        receipt.notes.dedup();
        Ok(receipt)
    }

    async fn state(&self) -> Result<Arc<State>, UploadError> {
        let state = self.ingest.group.read_barrier(Instant::now() + STEP_TIMEOUT).await;
        state.map_err(|error| UploadError::Unavailable(error.to_string()))
    }

    async fn new_epoch(&self, upload: &Upload, address: &str, last_epoch: u64) -> Result<u64, UploadError> {
        let Upload { node, take_over, .. } = upload;
        let instance = Instance::new(INSTANCE, Evidence { ip: address.to_owned(), ..Evidence::default() });
        let instance = instance.map_err(|invalid| UploadError::Rejected(invalid.to_string()))?;
        let registration =
            Registration { node: node.clone(), instance, take_over: *take_over, after: Some(last_epoch) };
        let epoch = self.publishers.register(registration).await?.map_err(|refusal| match refusal {
            NotRegistered::Held(why) => UploadError::LeaseHeld(why),
            NotRegistered::Late(_) => UploadError::preempted(node),
        })?;
        // An epoch stays valid until the next registration. Releasing after the push instead would lock other publishers
        // out for a whole TTL if this replica failed in between.
        self.publishers.release(node.clone(), epoch).await?;
        Ok(epoch)
    }

    /// Sends one part, retrying within `STEP_TIMEOUT` while it is known not to have been written. Returns its revision
    /// and notes.
    async fn send(&self, who: &Principal, address: &str, push: Push) -> Result<(u64, Vec<String>), UploadError> {
        let (node, deadline) = (&push.node.key, Instant::now() + STEP_TIMEOUT);
        loop {
            let retry = match self.ingest.push_as(who, Ok(push.clone().into()), address).await? {
                Ok(PushOutcome::Accepted { revision, notes, .. }) => return Ok((revision, notes)),
                Ok(PushOutcome::Refused { message }) => {
                    let is_fenced = self.state().await?.last_epoch(node) != push.epoch;
                    return Err(if is_fenced { UploadError::preempted(node) } else { UploadError::Rejected(message) });
                }
                Ok(PushOutcome::RowsNeeded) => return Err(UploadError::Unavailable("the rows were not stored".into())),
                Err(retry) => retry,
            };
            if retry.reason == RetryReason::OutcomeUnknown {
                return Err(UploadError::OutcomeUnknown(retry.message));
            }
            let next = Instant::now() + Duration::from_millis(retry.retry_after_ms.into());
            if next > deadline {
                return Err(match retry.reason {
                    RetryReason::ResourceExhausted => UploadError::Overloaded(retry.message),
                    _ => UploadError::Unavailable(retry.message),
                });
            }
            tokio::time::sleep_until(next).await;
        }
    }
}
