//! The records of one database or file, and the file in the state directory that holds them.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use unum_host::shared_file::look;
use unum_proto::model::ChangeId;
use unum_proto::{io_error, owner_only};
use unum_sdk::config::{ConfigUpdate, UnconfirmedChange};
use unum_sdk::{NodeKey, state_directory};

use super::record::{Record, State};
use crate::source::setting::Value;

/// The number of records that are kept, besides unfinished and unconfirmed ones.
const RECORDS_MAX: usize = 100;

const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// Oldest first. A change has one record, and a second one while an attempt is writing.
    pub records: Vec<Record>,
    pub unconfirmed: Vec<Unconfirmed>,
    /// The last change that was interrupted, and how often in a row.
    pub interruptions: Option<(ChangeId, u32)>,
    /// The cluster of the current update.
    #[serde(skip)]
    cluster: Option<String>,
}

/// The stored form of an [`UnconfirmedChange`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Unconfirmed {
    pub change: ChangeId,
    pub keys: Vec<String>,
    attempt: u32,
    confirm_within: Duration,
    pub is_expired: bool,
}

impl Journal {
    /// The index of a change's finished record.
    pub(super) fn position(&self, change: ChangeId) -> Option<usize> {
        self.records.iter().position(|record| record.change == change && record.state != State::Writing)
    }

    pub(super) fn record(&self, change: ChangeId) -> Option<&Record> {
        self.records.get(self.position(change)?)
    }

    /// Drops another cluster's finished records of the IDs that `update` uses for its own changes. The others stay,
    /// because a cluster that was restored from a backup can roll them back.
    pub(super) fn drop_foreign(&mut self, update: &ConfigUpdate) {
        self.cluster = update.cluster.map(|id| id.to_string());
        let reused = [Some(update.request.change), update.undoes.filter(|_| update.may_be_unapplied)];
        self.records.retain(|record| {
            let is_foreign = record.cluster.as_ref().zip(self.cluster.as_ref()).is_some_and(|(own, now)| own != now);
            !is_foreign || record.is_open() || !reused.contains(&Some(record.change))
        });
    }

    pub(super) fn first_open(&self) -> Option<usize> {
        self.records.iter().position(Record::is_open)
    }

    /// Whether `update` is a rollback for which the records suffice, so that the cluster's value is not needed.
    pub(super) fn can_undo(&self, update: &ConfigUpdate) -> bool {
        let key = &update.request.key;
        update.undoes.is_some_and(|of| match self.record(of).filter(|record| record.keys.contains(key)) {
            Some(record) => record.before.get(key).is_none_or(|setting| setting.running != Value::Unknown),
            None => update.may_be_unapplied,
        })
    }

    /// Whether `update` rolls back a value that is not in effect here. That needs no connection.
    pub(super) fn has_nothing_to_undo(&self, update: &ConfigUpdate) -> bool {
        let record = update.undoes.and_then(|of| self.record(of));
        self.first_open().is_none()
            && self.can_undo(update)
            && self.record(update.request.change).is_none()
            && record.is_none_or(|record| !record.before.contains_key(&update.request.key))
    }

    /// Adds the record of a new attempt, and returns its index.
    pub(super) fn begin(&mut self, mut record: Record, confirm_within: Option<Duration>) -> usize {
        let (change, mut keys, mut attempt) = (record.change, record.keys.clone(), record.attempt);
        if let Some(earlier) = self.unconfirmed.iter().find(|earlier| earlier.change == change) {
            keys.extend(earlier.keys.iter().filter(|key| !record.keys.contains(key)).cloned());
            attempt = attempt.max(earlier.attempt);
        }
        self.settle(change);
        if let Some(confirm_within) = confirm_within {
            self.unconfirmed.push(Unconfirmed { change, keys, attempt, confirm_within, is_expired: false });
        }
        record.cluster.clone_from(&self.cluster);
        self.records.push(record);
        self.records.len() - 1
    }

    /// Ends the attempt at index `at`, which invalidates all indexes.
    pub(super) fn commit(&mut self, at: usize, state: State) {
        let mut record = self.records.remove(at);
        record.state = state;
        if let Some(earlier) = self.position(record.change) {
            record.absorb(self.records.remove(earlier));
        }
        self.records.push(record);
        self.prune();
    }

    /// Drops the oldest records beyond the limit, which invalidates all indexes.
    pub(super) fn prune(&mut self) {
        let mut excess = self.records.len().saturating_sub(RECORDS_MAX);
        self.records.retain(|record| {
            let is_needed = record.is_open() || self.unconfirmed.iter().any(|one| one.change == record.change);
            let is_dropped = excess > 0 && !is_needed;
            excess -= usize::from(is_dropped);
            !is_dropped
        });
    }

    /// Stops listing a change as unconfirmed, and returns whether it was listed.
    pub(super) fn settle(&mut self, change: ChangeId) -> bool {
        let count = self.unconfirmed.len();
        self.unconfirmed.retain(|one| one.change != change);
        self.unconfirmed.len() < count
    }

    /// Stops listing the keys of a change that had no effect.
    pub(super) fn settle_unapplied(&mut self, change: ChangeId) {
        let before = self.record(change).map(|record| record.before.clone()).unwrap_or_default();
        for one in self.unconfirmed.iter_mut().filter(|one| one.change == change && !one.is_expired) {
            one.keys.retain(|key| before.contains_key(key));
        }
        self.unconfirmed.retain(|one| !one.keys.is_empty());
    }

    pub(super) fn listed(&self) -> Vec<UnconfirmedChange> {
        let listed = |one: &Unconfirmed| {
            let mut change = UnconfirmedChange::new(one.change, one.keys.clone(), one.attempt, one.confirm_within);
            change.is_expired = one.is_expired;
            change
        };
        self.unconfirmed.iter().map(listed).collect()
    }

    /// The stored form, without the values for which `is_secret(key, value)` holds.
    pub(super) fn encode(&self, is_secret: impl Fn(&str, &str) -> bool) -> Result<Vec<u8>, String> {
        let mut journal = self.clone();
        for Record { before, after, goal, .. } in &mut journal.records {
            for (key, setting) in [Some(before), after.as_mut(), goal.as_mut()].into_iter().flatten().flatten() {
                for value in [&mut setting.running, &mut setting.entry, &mut setting.line] {
                    if value.text().is_some_and(|text| is_secret(key, text)) {
                        *value = Value::Unknown;
                    }
                }
            }
        }
        serde_json::to_vec(&journal).map_err(|error| error.to_string())
    }
}

/// Durable storage for an encoded journal.
#[async_trait]
pub(super) trait Disk: Send + Sync {
    /// Replaces the contents atomically.
    async fn save(&self, bytes: Vec<u8>) -> Result<(), String>;
}

pub(super) struct JournalFile(PathBuf);

impl JournalFile {
    /// The name depends on `identity`, so that records are never applied to another server or file.
    pub(super) fn new(state_dir: Option<&Path>, node: &NodeKey, identity: &str) -> Self {
        let hash: String = Sha256::digest(identity).iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        let name = format!("agent-{}-{}-{hash}.changes", node.node_type, node.id);
        Self(state_dir.map_or_else(state_directory, Path::to_owned).join(name))
    }

    /// Blocks, like the instance file next to it. An unreadable file counts as empty, so that the agent still starts.
    pub(super) fn load(&self) -> Journal {
        if !self.0.exists() {
            return Journal::default();
        }
        let contents = look(&self.0, FILE_BYTES_MAX);
        let journal = contents.and_then(|read| serde_json::from_slice(&read.bytes).map_err(|error| error.to_string()));
        journal.unwrap_or_else(|why| {
            tracing::error!(file = %self.0.display(), why, "cannot read the records of configuration changes; their rollbacks will be unverified");
            Journal::default()
        })
    }
}

#[async_trait]
impl Disk for JournalFile {
    async fn save(&self, bytes: Vec<u8>) -> Result<(), String> {
        let path = self.0.clone();
        let saved = tokio::task::spawn_blocking(move || replace(&path, &bytes)).await;
        let saved = saved.map_err(|error| error.to_string())?;
        saved.map_err(|error| format!("{}: {}", self.0.display(), io_error::explain(&error)))
    }
}

fn replace(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    owner_only::create_dir_all(directory)?;
    let new = path.with_extension("new");
    let mut file = owner_only::open_options()?.write(true).create(true).truncate(true).open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    std::fs::File::open(directory)?.sync_all()
}
