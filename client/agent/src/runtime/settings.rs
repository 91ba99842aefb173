//! `SET CONFIG` for a node's databases.
//!
//! Each key is set by the source that owns it. It is reported as applied only after its new value is in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use unum_host::Program;
use unum_proto::model::secrets::{is_secret, is_secret_value, redacted};
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigRequest, config_table};

use super::feed::{Feeder, News};
use super::push_loop::Node;
use super::source::{Numbered, Shared, read};
use crate::config::SettableKeys;
use crate::config::file::{ConfigFile, Format};
use crate::sources::{Kind, Lasting, Settled, Wanted};

/// How long one source may take to set the keys of a change.
const SET_LIMIT: Duration = Duration::from_secs(30);

/// Whose settings they are, and who sets them.
#[derive(Debug)]
pub struct Settings {
    pub sources: Vec<Numbered>,
    pub shared: Shared,
    pub feeder: Feeder,
    /// The only ones that may be set.
    pub keys: SettableKeys,
    /// Whether the node is a cluster, and has what its sources say of that.
    pub is_cluster: bool,
}

/// Sets the settings of one node.
#[derive(Debug)]
struct Setter {
    of: Settings,
    /// Files that keep what a source loses with a restart, by the source's number.
    files: BTreeMap<usize, Mutex<ConfigFile>>,
    /// What sources lose with a restart, by their numbers.
    lost: Mutex<BTreeMap<usize, BTreeSet<String>>>,
}

/// What SQL wants of the node is set by its sources, as long as the name is this agent's.
pub fn start(node: &mut Node, of: Settings, program: &Program) -> Result<(), String> {
    let file = |source: &Numbered| {
        let path = source.spec.config_file.clone()?;
        // Whatever its name is.
        let format = match source.spec.kind {
            Kind::Mysql => Some(Format::MySql),
            Kind::Postgres => Some(Format::PostgreSql),
            Kind::Redis => Some(Format::Redis),
            _ => None,
        };
        Some(ConfigFile::new(program, path, format).map(|file| (source.number, Mutex::new(file.adding()))))
    };
    let files = of.sources.iter().filter_map(file).collect::<Result<_, _>>()?;
    let setter = Arc::new(Setter { of, files, lost: Mutex::default() });
    let apply = move |requests: Vec<ConfigRequest>| {
        let setter = Arc::clone(&setter);
        async move { setter.of.keys.set(requests, async |settable| setter.set(&settable).await).await }
    };
    node.set_with(move |publisher| publisher.on_config_changes(apply));
    Ok(())
}

impl Setter {
    /// Sets the keys of one change, and says what came of each, in their order. No secret is in what it says.
    async fn set(&self, requests: &[ConfigRequest]) -> Vec<ConfigOutcome> {
        let mut known = self.of.shared.config().await;
        // After a start, or where a source was away, nobody has said yet what there is.
        let mut silent = None;
        if requests.iter().any(|request| !known.contains_key(&request.key)) {
            for source in self.of.sources.iter().filter(|source| source.wanted.has("config")) {
                silent = silent.or(self.publish(source).await.err().map(|why| format!("{}: {why}", source.name)));
            }
            known = self.of.shared.config().await;
        }
        let mut outcomes: BTreeMap<&str, ConfigOutcome> = BTreeMap::new();
        let mut by_source: BTreeMap<usize, Vec<ConfigRequest>> = BTreeMap::new();
        for request in requests {
            let key = request.key.as_str();
            match known.get(key) {
                None => {
                    let outcome = match &silent {
                        Some(why) => ConfigOutcome::Failed(why.clone()),
                        None => ConfigOutcome::Rejected(format!("no source of the node has the setting {key}")),
                    };
                    outcomes.insert(key, outcome);
                }
                Some((_, ConfigEntry { data_type, .. })) if data_type.check(&request.value).is_err() => {
                    let remedy = data_type.check(&request.value).err().unwrap_or_default();
                    outcomes.insert(key, ConfigOutcome::Rejected(format!("{key} is of type {data_type}; {remedy}")));
                }
                Some((source, _)) => by_source.entry(*source).or_default().push(request.clone()),
            }
        }
        for (number, wanted) in by_source {
            let Some(source) = self.of.sources.iter().find(|source| source.number == number) else { continue };
            let set = self.set_at(source, &wanted).await;
            let keys = requests.iter().filter(|request| wanted.iter().any(|of| of.key == request.key));
            outcomes.extend(keys.map(|request| request.key.as_str()).zip(set));
            if let Err(why) = self.publish(source).await {
                tracing::warn!(node = %source.node, source = source.name, why, "cannot read back the changed settings; they will be published after the next collection");
            }
        }
        let secrets: Vec<&str> = requests
            .iter()
            .filter(|request| is_secret(&request.key) || is_secret_value(&request.value))
            .map(|request| request.value.as_str())
            .collect();
        let nothing = || ConfigOutcome::Failed("no outcome was reported for this key".into());
        let outcome = |request: &ConfigRequest| outcomes.remove(request.key.as_str()).unwrap_or_else(nothing);
        let outcomes: Vec<_> = requests.iter().map(outcome).collect();
        outcomes.into_iter().map(|outcome| outcome.map_why(|why| redacted(&why, secrets.iter().copied()))).collect()
    }

    async fn set_at(&self, source: &Numbered, requests: &[ConfigRequest]) -> Vec<ConfigOutcome> {
        let mut settled = match tokio::time::timeout(SET_LIMIT, source.source.set(requests)).await {
            Ok(settled) => settled,
            Err(_) => {
                let why = format!("no answer within {}", humantime::format_duration(SET_LIMIT));
                return vec![ConfigOutcome::Failed(why); requests.len()];
            }
        };
        let for_file: Vec<usize> =
            (0..requests.len().min(settled.len())).filter(|at| settled[*at].lasting != Lasting::Kept).collect();
        if let Some(file) = self.files.get(&source.number).filter(|_| !for_file.is_empty()) {
            let name = |at: usize| in_file(source.spec.kind, &requests[at].key);
            let values: Vec<_> = for_file.iter().map(|at| (name(*at), requests[*at].value.clone())).collect();
            let written = file.lock().await.set_all(&values).await;
            for at in for_file {
                let refused = match &written {
                    Ok((_, refused)) => refused.get(&name(at)).cloned(),
                    Err(outcome) => Some(outcome.clone()),
                };
                settled[at] = in_file_too(settled[at].clone(), refused);
            }
        }
        let mut lost = self.lost.lock().await;
        let lost = lost.entry(source.number).or_default();
        for (request, settled) in requests.iter().zip(&settled) {
            match settled.lasting {
                Lasting::Lost => drop(lost.insert(request.key.clone())),
                _ => drop(lost.remove(&request.key)),
            }
        }
        let keys = lost.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        let note = format!(
            "changes to {keys} will be lost when the database restarts; set config_file for this source, or edit the \
         database's configuration file"
        );
        self.of.shared.note(source.number, (!lost.is_empty()).then_some(note)).await;
        settled.into_iter().map(|settled| settled.outcome).collect()
    }

    /// Who reads that a key is applied reads its new value, too.
    async fn publish(&self, source: &Numbered) -> Result<(), String> {
        let wanted = Wanted::of(source.spec.kind, Some(&["config".to_owned()]))?;
        let reading = read(source, &wanted).await?;
        let config = if self.of.is_cluster { reading.cluster.and_then(|of| of.config) } else { reading.config };
        if let Some(entries) = config {
            self.of.shared.set_config(source.number, entries).await;
            let merged = self.of.shared.config().await.into_values().map(|(_, entry)| entry);
            self.of
                .feeder
                .push(News { tables: vec![config_table(merged).map_err(|e| e.to_string())?], ..News::default() })
                .await;
        }
        Ok(())
    }
}

/// What came of a key that was written to the source's file, too; or was not, and why.
fn in_file_too(settled: Settled, refused: Option<ConfigOutcome>) -> Settled {
    match (settled.lasting, refused) {
        (Lasting::OnlyInFile, None) => ConfigOutcome::NeedsRestart.into(),
        (Lasting::OnlyInFile, Some(refused)) => refused.into(),
        (_, None) => settled.outcome.into(),
        (_, Some(_)) => settled,
    }
}

/// The key as the source's file has it: servers of MySQL read a section of their own.
fn in_file(kind: Kind, key: &str) -> String {
    match kind {
        Kind::Mysql => format!("mysqld.{key}"),
        _ => key.to_owned(),
    }
}
