//! One result of a feed, with its changes since the previous one, and the batches that were encoded from it.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::Schema;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use unum_sdk::multiset::{keys, nullable};

use super::delta::{self, Delta};
use super::encoding::{Content, Encoding, Form, Pieces, Summary};
use super::quota::Reservation;
use super::{Error, inline_if_small, token};

/// The limit on replaced versions that slow clients are still reading.
const RETIRED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Any follower that waits for a batch drives its encoding, so a stalled one blocks no other.
pub(super) type SharedBatch = Shared<BoxFuture<'static, Result<Arc<EncodedBatch>, Error>>>;

#[derive(Debug)]
pub(super) struct Version {
    pub(super) rows: RecordBatch,
    /// Identifies the columns, the rows and their order.
    pub(super) hash: u128,
    pub(super) summary: Summary,
    /// The previous version's hash, and the changes since.
    changes: Option<(u128, Delta)>,
    encoded: Mutex<Vec<((&'static str, Form), SharedBatch)>>,
    pub(super) memory: Reservation,
}

#[derive(Debug)]
pub(super) struct EncodedBatch {
    pub(super) pieces: Pieces,
    pub(super) start_of_last: Vec<u8>,
    memory: Reservation,
}

impl Version {
    /// Returns `previous` itself if nothing differs. `admit` reserves the memory of a feed's first version.
    pub(super) fn after(
        previous: Option<Arc<Self>>,
        (schema, batches): (&Schema, &[RecordBatch]),
        summary: Summary,
        admit: &dyn Fn(usize) -> Result<Reservation, Error>,
    ) -> Result<Arc<Self>, Error> {
        // Copy the rows, because they may be slices of a whole table's columns.
        let all = Delta::adding(concat_batches(&nullable(schema), batches)?);
        let rows = delta::take(&all.rows, &all.added)?;
        let keys = keys(&rows)?;
        let hash = token::hash(&rows, &keys);
        let changes = match &previous {
            Some(previous) if previous.hash == hash && previous.reports(&summary) => return Ok(Arc::clone(previous)),
            Some(previous) if previous.rows.schema_ref() == rows.schema_ref() => {
                Some((previous.hash, Delta::between(&previous.rows, &rows, &keys)?))
            }
            _ => None,
        };
        let delta_bytes = changes.as_ref().map_or(0, |(_, delta)| delta.rows.get_array_memory_size());
        let bytes = rows.get_array_memory_size() + delta_bytes;
        let memory = previous.map_or_else(|| admit(bytes), |previous| previous.memory.another(bytes))?;
        Ok(Arc::new(Self { rows, hash, summary, changes, encoded: Mutex::default(), memory }))
    }

    fn reports(&self, other: &Summary) -> bool {
        let nodes = |summary: &Summary| (summary.header.nodes_up, summary.header.nodes_total);
        nodes(&self.summary) == nodes(other) && self.summary.footer.warnings == other.footer.warnings
    }

    /// The batch for a client that holds the result with this hash.
    pub(super) fn form_for(&self, held: Option<u128>) -> Form {
        match &self.changes {
            _ if held == Some(self.hash) => Form::Progress,
            Some((base, _)) if held == Some(*base) => Form::Changes,
            _ => Form::Snapshot,
        }
    }

    pub(super) fn batch(self: &Arc<Self>, encoding: &'static Encoding, form: Form) -> SharedBatch {
        let key = (encoding.name, form);
        let mut encoded = self.encoded.lock();
        if let Some((_, batch)) = encoded.iter().find(|(known, _)| *known == key) {
            return batch.clone();
        }
        let version = Arc::downgrade(self);
        let encode = move || version.upgrade().ok_or(Error::Overtaken)?.encode(encoding, form);
        let batch = inline_if_small(self.memory.amount, encode).boxed().shared();
        encoded.push((key, batch.clone()));
        batch
    }

    fn encode(&self, encoding: &Encoding, form: Form) -> Result<Arc<EncodedBatch>, Error> {
        let delta = match (form, &self.changes) {
            (Form::Snapshot, _) => Delta::adding(self.rows.clone()),
            (Form::Changes, Some((_, delta))) => delta.clone(),
            _ => Delta::adding(self.rows.slice(0, 0)),
        };
        let mut pieces = Pieces::default();
        let start_of_last = (encoding.encode)(&Content { form, delta, summary: &self.summary }, &mut pieces)?;
        let memory = self.memory.another(pieces.bytes + start_of_last.capacity())?;
        Ok(Arc::new(EncodedBatch { pieces, start_of_last, memory }))
    }

    fn bytes(&self) -> usize {
        let encoded = self.encoded.lock();
        let batches = encoded.iter().filter_map(|(_, batch)| batch.peek()?.as_ref().ok());
        self.memory.amount + batches.map(|batch| batch.memory.amount).sum::<usize>()
    }
}

/// Keeps replaced versions, oldest first, while followers are sending them. Followers have only weak references.
#[derive(Debug, Default)]
pub(super) struct Retired(VecDeque<Arc<Version>>);

impl Retired {
    pub(super) fn add(&mut self, version: Arc<Version>) {
        if is_in_use(&version) {
            self.0.push_back(version);
            self.prune();
        }
    }

    pub(super) fn prune(&mut self) {
        self.0.retain(is_in_use);
        let mut bytes: usize = self.0.iter().map(|version| version.bytes()).sum();
        while bytes > RETIRED_BYTES_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            bytes = bytes.saturating_sub(oldest.bytes());
        }
    }
}

/// The order matters: a follower takes its weak reference before it drops its strong one.
fn is_in_use(version: &Arc<Version>) -> bool {
    Arc::strong_count(version) > 1 || Arc::weak_count(version) > 0
}
