//! Transactions on a node's `--config-file`. The file stands for the running values, because the program cannot be
//! asked.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_proto::model::ChangeId;
use unum_sdk::config::{
    ConfigEntry, ConfigOutcome, ConfigRequest, ConfigTransactions, ConfigUpdate, PushRequester, ReportDetails,
    SettingFacts, UnconfirmedChange,
};

use super::config::Setter;
use super::push_loop::Node;
use crate::config::file::ConfigFile;
use crate::config::{SettableKeys, hook};
use crate::source::adapter::{Adapter, Fault, Goal, Remarks, Snapshot, Target, Written};
use crate::source::setting::{Setting, Value};
use crate::transaction::Transactions;

/// The time limit of a transaction, besides that of its hooks.
const LIMIT: Duration = Duration::from_secs(30);

/// How often one transaction can run the hook: for a recovery, the change, and the passes of an undo.
const HOOKS_MAX: u32 = 8;

pub(super) fn with_facts(entry: ConfigEntry) -> (ConfigEntry, SettingFacts) {
    let mut facts = SettingFacts::default();
    (facts.persisted, facts.is_transactional) = (entry.value.clone(), true);
    (entry, facts)
}

/// Routes the node's `SET CONFIG` requests to the file at `path`, which `setter` edits.
pub(super) fn start(
    node: &mut Node,
    setter: Setter,
    path: &Path,
    keys: SettableKeys,
    pusher: PushRequester,
    state_dir: Option<&Path>,
) {
    // A relative path can name another file in the next process.
    let identity = std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string();
    let limit = LIMIT.saturating_add(setter.timeout.saturating_mul(HOOKS_MAX));
    let transactions = Transactions::open(state_dir, node.key(), &identity, limit, |_| false);
    let shared = Arc::new(Shared { setter, keys, pusher, transactions });
    node.transact_with(Handler(Arc::clone(&shared)));
    node.feed(async move { shared.transactions.keep_recovering(&shared.setter).await });
}

struct Shared {
    setter: Setter,
    keys: SettableKeys,
    pusher: PushRequester,
    transactions: Transactions,
}

struct Handler(Arc<Shared>);

impl ConfigTransactions for Handler {
    async fn apply(&self, updates: Vec<ConfigUpdate>) -> Vec<(ConfigOutcome, ReportDetails)> {
        let Shared { setter, keys, pusher, transactions } = &*self.0;
        let mut allowed = updates.clone();
        allowed.retain(|update| keys.refusal(&update.request.key).is_none());
        let mut results = transactions.apply(setter, &allowed).await.annotated().into_iter();
        // Push the new rows before reporting the outcome, so that a reader who sees "applied" also sees the new value.
        pusher.request_push().await;
        let mut reports = Vec::with_capacity(updates.len());
        for update in &updates {
            reports.extend(match keys.refusal(&update.request.key) {
                Some(refusal) => Some((refusal, ReportDetails::default())),
                None => results.next().map(|result| (result.settled.outcome, result.details)),
            });
        }
        reports
    }

    fn unconfirmed(&self) -> Vec<UnconfirmedChange> {
        self.0.transactions.unconfirmed()
    }

    async fn revert(&self, change: ChangeId) -> (ConfigOutcome, ReportDetails) {
        self.0.transactions.revert(&self.0.setter, change).await
    }

    async fn settle(&self, change: ChangeId) {
        self.0.transactions.settle(change).await;
    }
}

#[async_trait]
impl Target for Setter {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        let file = self.file.as_deref().ok_or("the node has no configuration file")?;
        Ok(Box::new(Editor { setter: self, file, defaults: BTreeMap::new() }))
    }
}

struct Editor<'a> {
    setter: &'a Setter,
    file: &'a Mutex<ConfigFile>,
    /// The values of commented-out settings.
    defaults: BTreeMap<String, String>,
}

impl Editor<'_> {
    /// Writes the recorded values, and returns the keys for which that failed.
    async fn write(&self, goals: &[Goal]) -> Remarks {
        let mut file = self.file.lock().await;
        let (mut remarks, mut values) = (Remarks::new(), Vec::new());
        for goal in goals {
            match goal.running() {
                Some(Value::Text(value)) => values.push((goal.key.clone(), value.clone())),
                Some(Value::Absent) => {
                    let removed = file.remove(&goal.key).await;
                    remarks.extend(removed.err().map(|why| (goal.key.clone(), ConfigOutcome::Failed(why))));
                }
                Some(Value::Unknown) | None => {}
            }
        }
        match file.set_all(&values).await {
            Ok((_, refused)) => remarks.extend(refused),
            Err(outcome) => remarks.extend(values.into_iter().map(|(key, _)| (key, outcome.clone()))),
        }
        remarks
    }
}

#[async_trait]
impl Adapter for Editor<'_> {
    /// Other keys are left out. Only their owner changes them, for example while a hook runs.
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault> {
        let entries = self.file.lock().await.read().await.map_err(Fault::Unreachable)?;
        let mut snapshot = Snapshot::default();
        for ConfigEntry { key, value, default, .. } in entries.into_iter().filter(|entry| keys.contains(&entry.key)) {
            self.defaults.extend(default.map(|default| (key.clone(), default)));
            snapshot.settings.insert(key, Setting { running: value.into(), ..Setting::default() });
        }
        Ok(snapshot)
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        let requests: Vec<_> = updates.iter().map(|update| update.request.clone()).collect();
        let outcomes = self.setter.set(&requests).await;
        Ok(outcomes.into_iter().map(|outcome| Written::Done(outcome.into())).collect())
    }

    /// Runs the hook even if the file has the recorded values, because an interrupted undo may not have.
    async fn restore(&mut self, change: ChangeId, attempt: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let mut remarks = self.write(goals).await;
        let Setter { commands, hook: Some(command), timeout, .. } = self.setter else { return Ok(remarks) };
        let (mut requests, mut old) = (Vec::new(), BTreeMap::new());
        for Goal { key, now, wanted, .. } in goals.iter().filter(|goal| !remarks.contains_key(&goal.key)) {
            let value = wanted.running.text().or(self.defaults.get(key).map(String::as_str)).unwrap_or_default();
            requests.push(ConfigRequest { change, key: key.clone(), value: value.to_owned(), attempt });
            old.extend(now.running.text().map(|value| (key.clone(), value.to_owned())));
        }
        let outcomes = hook::run(commands, command, &requests, &old, *timeout).await;
        for (request, outcome) in requests.into_iter().zip(outcomes) {
            let outcome = match outcome {
                ConfigOutcome::Rejected(why) => {
                    ConfigOutcome::Failed(format!("--on-config rejected the old value: {why}"))
                }
                outcome => outcome,
            };
            remarks.insert(request.key, outcome);
        }
        Ok(remarks)
    }

    async fn close(self: Box<Self>) {}
}
