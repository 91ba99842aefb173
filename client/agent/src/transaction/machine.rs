//! The entry points of the state machine. Each first finishes what an earlier call or process has left open.

use std::collections::BTreeMap;

use tokio::sync::watch;
use unum_proto::model::ChangeId;
use unum_proto::model::secrets::{is_secret, is_secret_value};
use unum_sdk::config::{ConfigOutcome, ConfigUpdate, UnconfirmedChange};

use super::journal::{Disk, Journal};
use super::record::State;
use super::stop_point::stop_if_planted;
use super::undo::Undone;
use crate::source::Updated;
use crate::source::adapter::{Adapter, Target};

/// The number of keys or problems that one message lists.
const LISTED_MAX: usize = 5;

/// The results of a change, by key.
pub(super) type Results = BTreeMap<String, Updated>;

/// Selects the keys that are secret besides the detected ones.
type IsMasked = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// The target stopped answering. The journal has what is needed to continue.
pub(super) struct Unreachable(pub String);

pub(super) struct Machine {
    pub journal: Journal,
    /// The unconfirmed changes, as of the last save.
    pub unconfirmed: watch::Sender<Vec<UnconfirmedChange>>,
    disk: Option<Box<dyn Disk>>,
    is_masked: IsMasked,
    /// What the current call has to say about all of its keys.
    notes: Vec<String>,
    /// Whether the current call lacks a check or an exact record.
    is_unverified: bool,
}

/// The results of a change in request order, and the warnings that concern all of its keys.
pub(crate) struct Outcomes {
    pub results: Vec<Updated>,
    notes: Vec<String>,
}

impl From<Vec<Updated>> for Outcomes {
    fn from(results: Vec<Updated>) -> Self {
        Self { results, notes: Vec::new() }
    }
}

impl Outcomes {
    /// The results, with the notes appended to the warnings of the successful ones.
    pub(crate) fn annotated(mut self) -> Vec<Updated> {
        for result in self.results.iter_mut().filter(|result| is_success(result)) {
            let parts = result.details.warning.take().into_iter().chain(self.notes.iter().cloned());
            result.details.warning = parts.reduce(|first, second| format!("{first}; {second}"));
        }
        self.results
    }
}

pub(super) fn is_success(result: &Updated) -> bool {
    matches!(result.settled.outcome, ConfigOutcome::Applied | ConfigOutcome::NeedsRestart)
}

/// The result for a value that stays pending.
pub(crate) fn deferred(why: String) -> Updated {
    let mut result = Updated::from(ConfigOutcome::Failed(why));
    result.details.is_deferred = true;
    result
}

pub(super) fn keys_of(updates: &[ConfigUpdate]) -> Vec<String> {
    updates.iter().map(|update| update.request.key.clone()).collect()
}

pub(super) fn attempt_of(updates: &[ConfigUpdate]) -> u32 {
    updates.iter().map(|update| update.request.attempt).max().unwrap_or(0)
}

/// Joins the first few items.
pub(super) fn listed(items: &[String], separator: &str) -> String {
    let first = items[..items.len().min(LISTED_MAX)].join(separator);
    if items.len() > LISTED_MAX { format!("{first} and {} more", items.len() - LISTED_MAX) } else { first }
}

impl Machine {
    pub(super) fn new(journal: Journal, disk: Option<Box<dyn Disk>>, is_masked: IsMasked) -> Self {
        let unconfirmed = watch::Sender::new(journal.listed());
        Self { unconfirmed, journal, disk, is_masked, notes: Vec::new(), is_unverified: false }
    }

    /// Applies or rolls back the settings of one change.
    pub(super) async fn apply(&mut self, target: &dyn Target, updates: &[ConfigUpdate]) -> Outcomes {
        self.notes.clear();
        self.is_unverified = false;
        updates.iter().for_each(|update| self.journal.drop_foreign(update));
        let mut results = match self.results(target, updates).await {
            Ok(results) => results,
            Err(Unreachable(why)) => return vec![deferred(why); updates.len()].into(),
        };
        if let Some(of) = updates.first().and_then(|update| update.undoes) {
            self.settle(of).await;
        }
        stop_if_planted("unreported");
        for result in results.values_mut() {
            // The guard needs to know that a failure is no outage.
            result.details.is_verified &=
                !self.is_unverified || matches!(result.settled.outcome, ConfigOutcome::Failed(_));
        }
        let result = |update: &ConfigUpdate| {
            let nothing = || ConfigOutcome::Failed("no outcome was reported for this key".into()).into();
            results.remove(&update.request.key).unwrap_or_else(nothing)
        };
        Outcomes { results: updates.iter().map(result).collect(), notes: std::mem::take(&mut self.notes) }
    }

    async fn results(&mut self, target: &dyn Target, updates: &[ConfigUpdate]) -> Result<Results, Unreachable> {
        if updates.iter().all(|update| self.journal.has_nothing_to_undo(update)) {
            return Ok(Undone::default().results(updates));
        }
        let mut adapter = target.connect().await.map_err(Unreachable)?;
        let results = self.run(&mut *adapter, updates).await;
        adapter.unchecked().into_iter().for_each(|what| self.note_unchecked(what));
        adapter.close().await;
        results
    }

    async fn run(&mut self, adapter: &mut dyn Adapter, updates: &[ConfigUpdate]) -> Result<Results, Unreachable> {
        self.finish_open(adapter).await?;
        let (undos, changes): (Vec<_>, Vec<_>) = updates.iter().cloned().partition(|one| self.journal.can_undo(one));
        let unrecorded = changes.first().and_then(|update| update.undoes);
        let mut results = self.roll_back(adapter, &undos).await?;
        for (key, mut result) in self.change(adapter, changes).await? {
            result.details.is_verified = true;
            results.insert(key, result);
        }
        if let Some(of) = unrecorded {
            self.note_unchecked(&format!("the state before change {of} (no record of it)"));
        }
        Ok(results)
    }

    /// Undoes an unconfirmed change, and keeps listing it as expired.
    pub(super) async fn revert(&mut self, target: &dyn Target, change: ChangeId) -> Updated {
        let Some(listed) = self.journal.unconfirmed.iter_mut().find(|one| one.change == change) else {
            return ConfigOutcome::Applied.into();
        };
        if !std::mem::replace(&mut listed.is_expired, true) {
            self.save().await;
            stop_if_planted("expired");
        }
        let mut adapter = match target.connect().await {
            Ok(adapter) => adapter,
            Err(why) => return deferred(why),
        };
        let undone = self.undo_all(&mut *adapter, change).await;
        adapter.close().await;
        undone.map_or_else(|Unreachable(why)| deferred(why), |undone| undone.result(None))
    }

    async fn undo_all(&mut self, adapter: &mut dyn Adapter, change: ChangeId) -> Result<Undone, Unreachable> {
        self.finish_open(adapter).await?;
        let Some(at) = self.journal.position(change) else { return Ok(Undone::default()) };
        let keys = self.journal.records[at].keys.clone();
        let undone = self.undo(adapter, at, &keys, &[]).await?;
        self.save().await;
        stop_if_planted("undone");
        Ok(undone)
    }

    pub(super) async fn settle(&mut self, change: ChangeId) {
        if self.journal.settle(change) {
            self.save().await;
        }
    }

    /// Finishes what is open, if the target answers.
    pub(super) async fn recover(&mut self, target: &dyn Target) {
        if self.journal.first_open().is_none() {
            return;
        }
        let finished = match target.connect().await {
            Ok(mut adapter) => {
                let finished = self.finish_open(&mut *adapter).await;
                adapter.close().await;
                finished
            }
            Err(why) => Err(Unreachable(why)),
        };
        if let Err(Unreachable(why)) = finished {
            // The source's poll reports the outage.
            tracing::debug!(why, "cannot finish an interrupted configuration change yet");
        }
    }

    /// Undoes an interrupted attempt, because its checks may not have run, and completes an interrupted undo.
    async fn finish_open(&mut self, adapter: &mut dyn Adapter) -> Result<(), Unreachable> {
        while let Some(at) = self.journal.first_open() {
            let record = &self.journal.records[at];
            let (change, is_attempt, keys) = (record.change, record.state == State::Writing, record.keys.clone());
            let undone = self.undo(adapter, at, &keys, &[]).await?;
            tracing::warn!(%change, outcome = ?undone.result(None).settled.outcome, "undid an interrupted configuration change");
            if is_attempt {
                self.journal.interruptions = Some((change, self.interruptions(change) + 1));
                self.journal.commit(at, undone.state());
            }
            self.save().await;
        }
        Ok(())
    }

    pub(super) fn interruptions(&self, change: ChangeId) -> u32 {
        self.journal.interruptions.filter(|(last, _)| *last == change).map_or(0, |(_, count)| count)
    }

    /// Without a writable state directory, the change goes ahead with the record in memory.
    pub(super) async fn save(&mut self) {
        self.unconfirmed.send_replace(self.journal.listed());
        let Some(disk) = &self.disk else { return };
        let encoded = self.journal.encode(|key, value| self.is_secret(key, value));
        let saved = match encoded {
            Ok(bytes) => disk.save(bytes).await,
            Err(why) => Err(why),
        };
        if let Err(why) = saved {
            tracing::warn!(why, "cannot store the record of a configuration change; pass a writable --state-dir");
            self.is_unverified = true;
        }
    }

    pub(super) fn is_secret(&self, key: &str, value: &str) -> bool {
        !value.is_empty() && (is_secret(key) || (self.is_masked)(key) || is_secret_value(value))
    }

    pub(super) fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// This is no warning, because it would come with every harmless change, and strict drivers fail on warnings.
    pub(super) fn note_unchecked(&mut self, what: &str) {
        tracing::warn!(what, "cannot verify a configuration change");
        self.is_unverified = true;
    }
}
