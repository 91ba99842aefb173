//! The transactions of a database source: its adapter combined with its `config_file`, and the handler for the SDK.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_proto::model::ChangeId;
use unum_sdk::config::{ConfigOutcome, ConfigTransactions, ConfigUpdate, ReportDetails, UnconfirmedChange};

use super::Setter;
use super::file::{DatabaseFile, Running};
use crate::runtime::poll::Numbered;
use crate::source::adapter::{Adapter, Changed, Fault, Goal, NextStart, Remarks, Snapshot, Target, Written};
use crate::source::setting::Settings;
use crate::source::{Source, Updated};
use crate::transaction::{Outcomes, Transactions};

/// The base time limit for a change with its checks and, if necessary, its undo.
const LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Database {
    source: Arc<dyn Source>,
    file: Option<Arc<Mutex<DatabaseFile>>>,
    transactions: Transactions,
}

impl Database {
    pub(super) fn new(source: &Numbered, file: Option<Arc<Mutex<DatabaseFile>>>, state_dir: Option<&Path>) -> Self {
        let (identity, masked) =
            (format!("{} {}", source.name, source.spec.address()), source.spec.mask_settings.clone());
        let persists_settings = source.engine.database().is_some_and(|own| own.conventions().persists_settings);
        Self {
            source: Arc::clone(&source.source),
            file: file.filter(|_| !persists_settings),
            transactions: Transactions::open(state_dir, &source.node, &identity, LIMIT, move |key| masked.has(key)),
        }
    }

    pub(super) async fn apply(&self, updates: &[ConfigUpdate]) -> Outcomes {
        self.transactions.apply(self, updates).await
    }

    pub(super) async fn keep_recovering(self: Arc<Self>) {
        self.transactions.keep_recovering(&*self).await;
    }

    fn lists(&self, change: ChangeId) -> bool {
        self.transactions.unconfirmed().iter().any(|listed| listed.change == change)
    }
}

#[async_trait]
impl Target for Database {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        let server = self.source.target().ok_or("the source cannot change settings")?.connect().await?;
        let Some(file) = &self.file else { return Ok(server) };
        Ok(Box::new(WithFile { server, file, running: Running::new(), effects: Vec::new() }))
    }
}

/// Keeps in `config_file` what the server cannot persist.
struct WithFile<'a> {
    server: Box<dyn Adapter + 'a>,
    file: &'a Mutex<DatabaseFile>,
    /// As of the last read.
    running: Running,
    /// The settings that have changed along with the requested ones.
    effects: Vec<String>,
}

#[async_trait]
impl Adapter for WithFile<'_> {
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault> {
        let mut snapshot = self.server.read(keys).await?;
        self.running.clear();
        for (key, setting) in &snapshot.settings {
            self.running.insert(key.clone(), setting.running.text().unwrap_or_default().to_owned());
        }
        self.file.lock().await.add_lines(keys, &mut snapshot.settings, &self.running).await;
        Ok(snapshot)
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        self.server.set(updates).await
    }

    async fn log_in(&mut self) -> Result<(), String> {
        self.server.log_in().await
    }

    async fn complaints(&mut self) -> Vec<String> {
        self.server.complaints().await
    }

    async fn persist(&mut self, updates: &[ConfigUpdate], results: &mut [Updated]) -> Result<(), Fault> {
        self.server.persist(updates, results).await?;
        let mut file = self.file.lock().await;
        file.persist(updates, results, &self.running).await;
        let kept = updates.iter().zip(results).filter(|(_, result)| result.settled == ConfigOutcome::Applied.into());
        let keys: Vec<String> = kept.map(|(update, _)| update.request.key.clone()).collect();
        if !keys.is_empty() && !self.effects.is_empty() {
            file.persist_effects(&keys, &self.effects, &self.running).await;
        }
        Ok(())
    }

    fn persists_effects(&self) -> bool {
        self.server.persists_effects()
    }

    async fn persist_effects(&mut self, effects: &Settings) -> Result<(), Fault> {
        self.effects = effects.keys().cloned().collect();
        self.server.persist_effects(effects).await
    }

    async fn test_start(&mut self, changes: &[Changed]) -> NextStart {
        self.server.test_start(changes).await
    }

    async fn restore(&mut self, change: ChangeId, attempt: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let mut remarks = self.server.restore(change, attempt, goals).await?;
        // The place of a line depends on the server's version and command line.
        if !self.running.is_empty() {
            self.file.lock().await.restore(goals, &self.running, &mut remarks).await;
        }
        Ok(remarks)
    }

    fn unchecked(&self) -> Vec<&'static str> {
        self.server.unchecked()
    }

    async fn close(self: Box<Self>) {
        let WithFile { server, .. } = *self;
        server.close().await;
    }
}

/// The configuration handler of a node with databases. One change can have keys of several of them.
pub(super) struct Handler(pub Arc<Setter>);

impl ConfigTransactions for Handler {
    async fn apply(&self, updates: Vec<ConfigUpdate>) -> Vec<(ConfigOutcome, ReportDetails)> {
        self.0.set(&updates).await
    }

    fn unconfirmed(&self) -> Vec<UnconfirmedChange> {
        let mut merged: Vec<UnconfirmedChange> = Vec::new();
        for mut listed in self.0.databases.values().flat_map(|database| database.transactions.unconfirmed()) {
            match merged.iter_mut().find(|other| other.change == listed.change) {
                Some(other) => {
                    other.keys.append(&mut listed.keys);
                    other.attempt = other.attempt.max(listed.attempt);
                    other.is_expired |= listed.is_expired;
                }
                None => merged.push(listed),
            }
        }
        merged
    }

    async fn revert(&self, change: ChangeId) -> (ConfigOutcome, ReportDetails) {
        let mut results = Vec::new();
        for database in self.0.databases.values() {
            if database.lists(change) {
                results.push(database.transactions.revert(&**database, change).await);
            }
        }
        let worst = results.into_iter().max_by_key(|(outcome, details)| {
            (details.is_deferred, matches!(outcome, ConfigOutcome::Failed(_)), details.warning.is_some())
        });
        worst.unwrap_or_else(|| (ConfigOutcome::Applied, ReportDetails::default()))
    }

    async fn settle(&self, change: ChangeId) {
        for database in self.0.databases.values() {
            database.transactions.settle(change).await;
        }
    }
}
