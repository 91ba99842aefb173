//! `SET CONFIG` for a node's databases.
//!
//! Each key is set by the source that owns it, as a transaction if the source supports that (`database`). It is
//! reported as applied only after its new value is in the catalog.

mod database;
mod file;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use unum_proto::model::secrets::{is_secret, is_secret_value, redacted};
use unum_proto::stored_text;
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigRequest, ConfigUpdate, ReportDetails};

use self::database::{Database, Handler};
pub(super) use self::file::add_option_values;
use self::file::{DatabaseFile, running_values};
use super::cluster::Common;
use super::feed::Feeder;
use super::poll::Numbered;
use super::push_loop::Node;
use super::source::read;
use super::source_state::Shared;
use super::update::FeedUpdate;
use crate::config::SettableKeys;
use crate::source::{Facts, Persistence, TableSelection, Updated};
use crate::transaction::{Outcomes, deferred};

/// The base time limit for a source without transactions to apply the keys of a change. `SET_LIMIT_PER_4_KEYS` is added
/// for every four keys.
const SET_LIMIT: Duration = Duration::from_secs(30);
const SET_LIMIT_PER_4_KEYS: Duration = Duration::from_secs(1);

/// The sources and shared state needed to change a node's settings.
#[derive(Debug)]
pub(super) struct Settings {
    pub sources: Vec<Numbered>,
    pub shared: Shared,
    pub feeder: Feeder,
    /// The allowlist for `SET CONFIG`.
    pub keys: SettableKeys,
    /// Whether the node represents a cluster, and so uses its sources' cluster-wide settings.
    pub is_cluster: bool,
}

/// Sets the settings of one node.
struct Setter {
    of: Settings,
    /// The files that persist settings across database restarts, by source index.
    files: BTreeMap<usize, Arc<Mutex<DatabaseFile>>>,
    /// The sources that have an adapter, by index.
    databases: BTreeMap<usize, Arc<Database>>,
    /// The keys whose new values will not survive a restart, each with the cause if known, by source index.
    lost: Mutex<BTreeMap<usize, BTreeMap<String, Option<String>>>>,
}

/// The node's settings by key, each with the number of its source.
type Known = BTreeMap<String, (usize, ConfigEntry)>;

/// Fails if the source's `config_file` cannot be read or parsed.
pub(super) async fn check_file(source: &Numbered) -> Result<(), String> {
    match DatabaseFile::of(source, &source.program) {
        Some(file) => file?.check().await,
        None => Ok(()),
    }
}

/// Routes the node's `SET CONFIG` requests to its sources while this agent holds the lease.
pub(super) fn start(node: &mut Node, of: Settings, common: &Common) -> Result<(), String> {
    let (mut files, mut databases) = (BTreeMap::new(), BTreeMap::new());
    for source in &of.sources {
        let file = DatabaseFile::of(source, &common.program).transpose()?.map(|file| Arc::new(Mutex::new(file)));
        if source.source.target().is_some() && source.wanted.has("config") {
            let database = Arc::new(Database::new(source, file.clone(), common.state_dir.as_deref()));
            node.feed(Arc::clone(&database).keep_recovering());
            databases.insert(source.number, database);
        }
        files.extend(file.map(|file| (source.number, file)));
    }
    let setter = Arc::new(Setter { of, files, databases, lost: Mutex::default() });
    if !setter.databases.is_empty() {
        node.transact_with(Handler(setter));
        return Ok(());
    }
    let apply = move |updates: Vec<ConfigUpdate>| {
        let setter = Arc::clone(&setter);
        async move { setter.set(&updates).await }
    };
    node.set_with(move |publisher| publisher.on_config_updates(apply));
    Ok(())
}

/// Accepts a rejected value that is already in effect, unless the next start is known to replace it. The cluster sends
/// such a value only so that it is persisted.
fn accept_if_in_effect(update: &ConfigUpdate, result: &mut Updated, known: &Known, facts: &Facts) {
    let ConfigRequest { key, value, .. } = &update.request;
    let is_running = known.get(key).is_some_and(|(_, entry)| entry.value.as_ref() == Some(value) && !entry.is_secret());
    let stays = facts.get(key).is_some_and(|facts| facts.persisted.as_ref().is_none_or(|persisted| persisted == value));
    if let ConfigOutcome::Rejected(why) = &result.settled.outcome
        && is_running
        && stays
    {
        // The server has read a restart-only value from its files or its command line, and will do so again.
        let may_be_lost = known.get(key).is_some_and(|(_, entry)| entry.dynamic)
            && facts.get(key).is_some_and(|facts| facts.persisted.is_none());
        result.details.warning =
            may_be_lost.then(|| format!("the value is already in effect, but was not persisted: {why}"));
        result.settled = ConfigOutcome::Applied.into();
    }
}

fn has_secret(request: &ConfigRequest, known: &Known) -> bool {
    is_secret(&request.key)
        || is_secret_value(&request.value)
        || known.get(&request.key).is_some_and(|(_, entry)| entry.is_secret())
}

impl Setter {
    /// Sets the keys of one change and returns their outcomes in order. The outcomes contain no secrets.
    async fn set(&self, updates: &[ConfigUpdate]) -> Vec<(ConfigOutcome, ReportDetails)> {
        let mut known = self.of.shared.config().await;
        // After a start or an outage, a source may not have listed its settings yet.
        let mut silent: Option<Updated> = None;
        if updates.iter().any(|update| !known.contains_key(&update.request.key)) {
            for source in self.of.sources.iter().filter(|source| source.wanted.has("config")) {
                if let Err(why) = self.publish(source).await {
                    let why = format!("{}: {why}", source.name);
                    let waits = self.databases.contains_key(&source.number);
                    silent = silent.or(Some(if waits { deferred(why) } else { ConfigOutcome::Failed(why).into() }));
                }
            }
            known = self.of.shared.config().await;
        }
        let mut results: BTreeMap<String, Updated> = BTreeMap::new();
        let mut by_source: BTreeMap<usize, Vec<ConfigUpdate>> = BTreeMap::new();
        for update in updates {
            let key = &update.request.key;
            match (known.get(key), &silent) {
                (None, Some(result)) if self.of.keys.refusal(key).is_none() => {
                    results.insert(key.clone(), result.clone());
                }
                (entry, _) => match self.source_for(&update.request, entry).await {
                    Ok(source) => by_source.entry(source).or_default().push(update.clone()),
                    Err(outcome) => drop(results.insert(key.clone(), outcome.into())),
                },
            }
        }
        for (number, wanted) in by_source {
            let Some(source) = self.of.sources.iter().find(|source| source.number == number) else { continue };
            let set = self.set_at(source, &wanted, &known).await;
            let is_deferred = set.iter().all(|result| result.details.is_deferred);
            results.extend(wanted.into_iter().map(|update| update.request.key).zip(set));
            if !is_deferred && let Err(why) = self.publish(source).await {
                tracing::warn!(node = %source.node, source = source.name, why, "cannot read back the changed settings; they will be published after the next collection");
            }
        }
        let now = self.of.shared.config().await;
        for source in &self.of.sources {
            let facts = self.of.shared.facts(source.number).await;
            for update in updates {
                if let Some(result) = results.get_mut(&update.request.key) {
                    accept_if_in_effect(update, result, &now, &facts);
                }
            }
        }
        let has_secret = |request: &ConfigRequest| has_secret(request, &known);
        let requests = || updates.iter().map(|update| &update.request);
        let secrets = requests().filter(|request| has_secret(request)).map(|request| request.value.as_str());
        let secrets: Vec<&str> = secrets.collect();
        let report = |ConfigUpdate { request, .. }: &ConfigUpdate| {
            let nothing = || ConfigOutcome::Failed("no outcome was reported for this key".into()).into();
            let Updated { settled, mut details, .. } = results.remove(&request.key).unwrap_or_else(nothing);
            details
                .canonical
                .take_if(|canonical| has_secret(request) || is_secret_value(canonical) || *canonical == request.value);
            details.warning = details.warning.map(|warning| redacted(&warning, secrets.iter().copied()));
            (settled.outcome.map_why(|why| redacted(&why, secrets.iter().copied())), details)
        };
        updates.iter().map(report).collect()
    }

    /// Returns the index of the source that should apply `request`, or the final outcome if the request is not passed
    /// to any source.
    async fn source_for(
        &self,
        request: &ConfigRequest,
        known: Option<&(usize, ConfigEntry)>,
    ) -> Result<usize, ConfigOutcome> {
        let ConfigRequest { key, value, .. } = request;
        if let Some(refusal) = self.of.keys.refusal(key) {
            return Err(refusal);
        }
        let Some((number, ConfigEntry { data_type, .. })) = known else {
            return Err(ConfigOutcome::Rejected(format!(
                "no source of the node has the setting {key}; see SHOW CONFIG"
            )));
        };
        // Leave the validation of values to the database server.
        let is_database =
            self.of.sources.iter().any(|source| source.number == *number && source.engine.database().is_some());
        match data_type.check(value) {
            Err(remedy) if !is_database => {
                Err(ConfigOutcome::Rejected(format!("{key} is of type {data_type}; {remedy}")))
            }
            _ => Ok(*number),
        }
    }

    async fn set_at(&self, source: &Numbered, updates: &[ConfigUpdate], known: &Known) -> Vec<Updated> {
        // A TiDB server has the adapter of MySQL, but shares its variables with the other servers and publishes no
        // facts.
        let has_facts = !self.of.shared.facts(source.number).await.is_empty();
        let mut outcomes = match self.databases.get(&source.number).filter(|_| has_facts) {
            Some(database) => database.apply(updates).await,
            None => Outcomes::from(self.set_unrecorded(source, updates, known).await),
        };
        self.warn_of_restarts(source, updates, &mut outcomes.results, known).await;
        outcomes.annotated()
    }

    async fn set_unrecorded(&self, source: &Numbered, updates: &[ConfigUpdate], known: &Known) -> Vec<Updated> {
        let limit = SET_LIMIT + SET_LIMIT_PER_4_KEYS * (updates.len() / 4) as u32;
        let mut results = tokio::time::timeout(limit, source.source.update(updates)).await.unwrap_or_else(|_| {
            let why =
                format!("no answer within {}; check the value with SHOW CONFIG", humantime::format_duration(limit));
            vec![ConfigOutcome::Failed(why).into(); updates.len()]
        });
        if let Some(file) = self.files.get(&source.number) {
            let running = running_values(known.values().map(|(_, entry)| entry));
            file.lock().await.persist(updates, &mut results, &running).await;
        }
        results
    }

    /// Reports the values that a restart will lose, in their results and in the source's status.
    async fn warn_of_restarts(
        &self,
        source: &Numbered,
        updates: &[ConfigUpdate],
        results: &mut [Updated],
        known: &Known,
    ) {
        let mut lost = self.lost.lock().await;
        let lost = lost.entry(source.number).or_default();
        for (ConfigUpdate { request, removes_override, .. }, Updated { settled, details, .. }) in
            updates.iter().zip(results)
        {
            match (settled.lasting, &settled.outcome) {
                (Persistence::Lost, outcome) => {
                    let is_secret = has_secret(request, known);
                    let cause = details.warning.clone().filter(|_| *outcome == ConfigOutcome::Applied && !is_secret);
                    if *outcome == ConfigOutcome::Applied && !removes_override {
                        let why = cause.as_deref().unwrap_or(
                            "it is in no file that the database reads at startup; add it to one, or set config_file",
                        );
                        details.warning = Some(format!("the value {}: {why}", stored_text::LOST_AT_RESTART));
                    }
                    lost.insert(request.key.clone(), cause);
                }
                (_, ConfigOutcome::Applied) => drop(lost.remove(&request.key)),
                _ => {}
            }
        }
        let described = |(key, cause): (&String, &Option<String>)| match cause {
            Some(cause) => format!("{key} ({cause})"),
            None => key.clone(),
        };
        let keys = lost.iter().map(described).collect::<Vec<_>>().join(", ");
        let note = format!(
            "changes to {keys} will be lost when the database restarts; set this source's config_file to the file \
             that the database reads last, or edit the database's configuration"
        );
        self.of.shared.note(source.number, (!lost.is_empty()).then_some(note)).await;
    }

    /// Republishes the settings, so that a reader who sees "applied" also sees the new value.
    async fn publish(&self, source: &Numbered) -> Result<(), String> {
        let wanted = TableSelection::of(source.spec.kind, Some(&["config".to_owned()]))?;
        let reading = read(source, &wanted).await?;
        let config = if self.of.is_cluster { reading.cluster.and_then(|of| of.config) } else { reading.config };
        if let Some(entries) = config {
            self.of.shared.set_config(source, entries, reading.facts).await;
            let mut tables = vec![self.of.shared.config_table().await.map_err(|e| e.to_string())?];
            // After an outage, the next poll can be a minute away. Until then, a rollout's guard would take the old
            // failure for harm from the new value.
            tables.extend(self.of.shared.end_failure(source.number).await);
            self.of.feeder.push(FeedUpdate { tables, ..FeedUpdate::default() }).await;
        }
        Ok(())
    }
}
