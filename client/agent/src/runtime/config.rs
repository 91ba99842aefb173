//! Configuration of the agent's node: reads its keys and applies changes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;
use tokio::sync::Mutex;
use unum_host::Program;
use unum_proto::model::limits::PUSH_BYTES_MAX;
use unum_proto::model::secrets::{is_secret, is_secret_value, redacted};
use unum_sdk::config::{
    CONFIG_TABLE, ConfigEntry, ConfigOutcome, ConfigRequest, ConfigType, PushRequest, PushRequests, SettingFacts,
    config_table, config_table_with_facts, push_requests,
};
use unum_sdk::config::{ConfigUpdate, ReportDetails};
use unum_sdk::{Error, Invalid, TableSnapshot};

use super::config_file;
use super::feed::Feeder;
use super::push_loop::Node;
use super::update::FeedUpdate;
use crate::config::command::Commands;
use crate::config::file::{Changed, ConfigFile, Format};
use crate::config::{SettableKeys, hook};

/// The size above which `config` is published without its facts. A push must also have room for its other contents.
const WITH_FACTS_BYTES_MAX: usize = PUSH_BYTES_MAX / 4 * 3;

/// The `config` table with its facts, unless they would make it too large for one push.
pub(super) fn table_with_facts(settings: Vec<(ConfigEntry, SettingFacts)>) -> Result<TableSnapshot, Invalid> {
    let table = config_table_with_facts(settings.iter().cloned())?;
    match table.rows.iter().map(TableSnapshot::row_wire_bytes_at_most).sum::<usize>() <= WITH_FACTS_BYTES_MAX {
        true => Ok(table),
        false => config_table(settings.into_iter().map(|(entry, _)| entry)),
    }
}

/// The flags for a node's configuration.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// Configuration file of the node. The agent publishes its settings, and SET CONFIG edits it in place.
    #[arg(long, value_name = "PATH", conflicts_with = "config_from")]
    config_file: Option<PathBuf>,
    /// Format of --config-file: toml, yaml, ini, mysql, postgresql, systemd, redis, ssh or nginx. Default: detected
    /// from the file name.
    #[arg(long, requires = "config_file")]
    config_format: Option<Format>,
    /// Command that prints the node's configuration, run at every interval. It must print key=value lines, or NDJSON
    /// objects with the fields key, value, type, default_value, dynamic, secret and description.
    #[arg(long, value_name = "COMMAND")]
    config_from: Option<String>,
    /// Command that applies a setting or reloads the edited file. It receives the key and value in UNUM_CONFIG_KEY and
    /// UNUM_CONFIG_VALUE, and as JSON on standard input. Exit codes: 0 applied, 2 rejected, 3 restart required, any
    /// other failed.
    #[arg(long, value_name = "COMMAND")]
    on_config: Option<String>,
    /// Timeout for the --config-from and --on-config commands.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = humantime::parse_duration)]
    config_timeout: Duration,
    /// Comma-separated allowlist of keys that SET CONFIG may change on this node, regardless of the user's privileges.
    /// * is a wildcard.
    #[arg(long, value_name = "KEYS")]
    config_keys: Option<SettableKeys>,
}

impl ConfigArgs {
    /// The keys that `--config-keys` allows.
    pub fn keys(&self) -> SettableKeys {
        self.config_keys.clone().unwrap_or_default()
    }

    /// Whether any flag describes the settings of a node.
    pub fn is_given(&self) -> bool {
        self.config_file.is_some()
            || self.config_from.is_some()
            || self.on_config.is_some()
            || self.config_keys.is_some()
    }
}

/// A source of configuration entries.
#[derive(Debug, Clone)]
enum Source {
    File(Arc<Mutex<ConfigFile>>),
    Command(String),
}

/// Publishes the configuration when it changes, and applies `SET CONFIG` requests.
#[derive(Debug)]
struct AgentConfig {
    source: Source,
    timeout: Duration,
    commands: Commands,
    known: KnownEntries,
    /// The table in the last acknowledged push, even if the cluster rejected that table.
    published: Option<TableSnapshot>,
    asked: PushRequests,
}

/// Publishes the node's configuration, if one is specified, every interval and after each change. Invalid arguments
/// fail at startup.
pub fn start(
    args: ConfigArgs,
    program: &Program,
    every: Duration,
    state_dir: Option<&Path>,
    node: &mut Node,
) -> Result<(), Error> {
    if let Some(config) = AgentConfig::new(args, program, state_dir, node)? {
        let feeder = node.feeder();
        node.feed(config.feed(every, feeder));
    }
    Ok(())
}

impl AgentConfig {
    /// Returns `None` if no configuration source is specified.
    fn new(
        args: ConfigArgs,
        program: &Program,
        state_dir: Option<&Path>,
        node: &mut Node,
    ) -> Result<Option<Self>, Error> {
        let ConfigArgs { config_file, config_format, config_from, on_config, config_timeout: timeout, config_keys } =
            args;
        if config_keys.is_some() && config_file.is_none() && config_from.is_none() {
            tracing::warn!(
                "--config-keys is ignored because the node has no settings; add --config-file or --config-from"
            );
        }
        let keys = config_keys.unwrap_or_default();
        let path = config_file.clone();
        let source = match (config_file, config_from) {
            (Some(path), _) => {
                let file = ConfigFile::new(program, path, config_format).map_err(Error::Refused)?;
                Source::File(Arc::new(Mutex::new(file)))
            }
            (None, Some(command)) => Source::Command(command),
            (None, None) if on_config.is_some() => {
                let why = "--on-config requires --config-file or --config-from";
                return Err(Error::Refused(why.into()));
            }
            (None, None) => return Ok(None),
        };
        let (ask, asked) = push_requests();
        let file = match &source {
            Source::File(file) => Some(file.clone()),
            Source::Command(_) => None,
        };
        let commands = Commands::default();
        let known = KnownEntries::default();
        let setter = Setter { commands: commands.clone(), file, hook: on_config, timeout, known: known.clone() };
        if let Some(path) = path {
            config_file::start(node, setter, &path, keys, ask, state_dir);
            return Ok(Some(Self { source, timeout, commands, known, published: None, asked }));
        }
        let apply = move |updates: Vec<ConfigUpdate>| {
            let requests = updates.into_iter().map(|update| update.request).collect();
            let (setter, ask, keys) = (setter.clone(), ask.clone(), keys.clone());
            async move {
                let outcomes = keys.set(requests, async |settable| setter.set(&settable).await).await;
                // Push the new rows before reporting the outcome, so that a reader who sees "applied" also sees the new
                // value.
                ask.request_push().await;
                outcomes.into_iter().map(|outcome| (outcome, ReportDetails::default())).collect()
            }
        };
        node.set_with(move |publisher| publisher.on_config_updates(apply));
        Ok(Some(Self { source, timeout, commands, known, published: None, asked }))
    }

    async fn feed(mut self, every: Duration, feeder: Feeder) {
        let mut rounds = feeder.rounds(every);
        loop {
            let asked = tokio::select! {
                () = rounds.next() => None,
                asked = self.asked.next() => Some(asked),
            };
            match self.read().await {
                Ok(table) if self.published.as_ref().is_some_and(|published| published.rows == table.rows) => {
                    rounds.push(FeedUpdate { unchanged: vec![table], ..FeedUpdate::default() }).await;
                }
                Ok(table) => {
                    if rounds.push(FeedUpdate { tables: vec![table.clone()], ..FeedUpdate::default() }).await {
                        self.published = Some(table);
                    }
                }
                Err(why) => {
                    rounds
                        .push(FeedUpdate { failed: vec![(CONFIG_TABLE.to_owned(), why)], ..FeedUpdate::default() })
                        .await;
                }
            }
            asked.into_iter().for_each(PushRequest::done);
        }
    }

    /// Reads the configuration. On error, the published version stays in place.
    async fn read(&mut self) -> Result<TableSnapshot, String> {
        let entries = match &self.source {
            Source::File(file) => file.lock().await.read().await,
            Source::Command(command) => list(&self.commands, command, self.timeout).await,
        };
        let mut entries = entries?;
        mark_named_secrets(&mut entries);
        self.known.set(&entries).await;
        let table = match &self.source {
            Source::File(_) => table_with_facts(entries.into_iter().map(config_file::with_facts).collect()),
            Source::Command(_) => config_table(entries),
        };
        table.map_err(|e| e.to_string())
    }
}

/// Marks each `X.value` as secret if `X.name` is the name of one, as in a list of environment variables.
fn mark_named_secrets(entries: &mut [ConfigEntry]) {
    let value_key = |entry: &ConfigEntry| {
        let pair = entry.key.strip_suffix(".name").or_else(|| entry.key.strip_suffix(".key"))?;
        is_secret(entry.value.as_deref()?).then(|| format!("{pair}.value"))
    };
    let secrets: BTreeSet<String> = entries.iter().filter_map(value_key).collect();
    for entry in entries {
        entry.secret |= secrets.contains(&entry.key);
    }
}

/// The most recently read entries, by key.
#[derive(Debug, Clone, Default)]
struct KnownEntries(Arc<Mutex<BTreeMap<String, ConfigEntry>>>);

impl KnownEntries {
    async fn set(&self, entries: &[ConfigEntry]) {
        *self.0.lock().await = entries.iter().map(|entry| (entry.key.clone(), entry.clone())).collect();
    }
}

/// Applies `SET CONFIG` requests through the file and the hook.
#[derive(Debug, Clone)]
pub(super) struct Setter {
    pub commands: Commands,
    pub file: Option<Arc<Mutex<ConfigFile>>>,
    pub hook: Option<String>,
    pub timeout: Duration,
    known: KnownEntries,
}

impl Setter {
    /// Applies one change. Returns the outcomes in request order, with secrets redacted.
    pub(super) async fn set(&self, requests: &[ConfigRequest]) -> Vec<ConfigOutcome> {
        let known = self.known.0.lock().await.clone();
        let secrets: Vec<String> = {
            let is_secret = |request: &&ConfigRequest| {
                let marked = known.get(&request.key).is_some_and(ConfigEntry::is_secret);
                marked || is_secret(&request.key) || is_secret_value(&request.value)
            };
            let old = known.values().filter(|entry| entry.is_secret()).filter_map(|entry| entry.value.clone());
            old.chain(requests.iter().filter(is_secret).map(|request| request.value.clone())).collect()
        };
        let outcomes = self.set_known(requests, known).await;
        let redacted = |why: String| redacted(&why, secrets.iter().map(String::as_str));
        outcomes.into_iter().map(|outcome| outcome.map_why(redacted)).collect()
    }

    async fn set_known(&self, requests: &[ConfigRequest], known: BTreeMap<String, ConfigEntry>) -> Vec<ConfigOutcome> {
        let mut outcomes: BTreeMap<String, ConfigOutcome> = BTreeMap::new();
        // Reject values of the wrong type before they reach the file or the hook.
        for ConfigRequest { key, value, .. } in requests {
            if let Some(ConfigEntry { data_type, .. }) = known.get(key)
                && let Err(remedy) = data_type.check(value)
            {
                let why = format!("{key} is of type {data_type}; {remedy}");
                outcomes.insert(key.clone(), ConfigOutcome::Rejected(why));
            }
        }
        let changed = match &self.file {
            Some(file) => {
                let open = requests.iter().filter(|request| !outcomes.contains_key(&request.key));
                let values: Vec<_> = open.map(|request| (request.key.clone(), request.value.clone())).collect();
                match file.lock().await.set_all(&values).await {
                    Ok((changed, refused)) => {
                        outcomes.extend(refused);
                        Some((file, changed))
                    }
                    Err(outcome) => return vec![outcome; requests.len()],
                }
            }
            None => None,
        };
        let open: Vec<_> = requests.iter().filter(|request| !outcomes.contains_key(&request.key)).cloned().collect();
        let old = known.into_iter().filter_map(|(key, entry)| Some((key, entry.value?))).collect();
        let of_open = match (&self.hook, &changed) {
            (Some(hook), _) => hook::run(&self.commands, hook, &open, &old, self.timeout).await,
            (None, Some(_)) => vec![ConfigOutcome::Applied; open.len()],
            (None, None) => {
                let why = "the agent cannot apply settings; start it with --on-config";
                vec![ConfigOutcome::Rejected(why.into()); open.len()]
            }
        };
        outcomes.extend(open.iter().map(|request| request.key.clone()).zip(of_open));
        if let Some((file, changed)) = changed {
            take_back(file, changed, &open, &mut outcomes).await;
        }
        let nothing = || ConfigOutcome::Failed("no outcome was reported for this key".into());
        requests.iter().map(|request| outcomes.get(&request.key).cloned().unwrap_or_else(nothing)).collect()
    }
}

/// Reverts failed and rejected keys in the file, so that they do not take effect at the next restart.
async fn take_back(
    file: &Mutex<ConfigFile>,
    changed: Changed,
    set: &[ConfigRequest],
    outcomes: &mut BTreeMap<String, ConfigOutcome>,
) {
    let is_back = |key: &str| matches!(outcomes.get(key), Some(ConfigOutcome::Failed(_) | ConfigOutcome::Rejected(_)));
    let back: Vec<&str> = set.iter().map(|request| request.key.as_str()).filter(|key| is_back(key)).collect();
    if back.is_empty() {
        return;
    }
    if let Err(error) = file.lock().await.take_back(changed, &back).await {
        for key in back {
            if let Some(ConfigOutcome::Failed(why) | ConfigOutcome::Rejected(why)) = outcomes.remove(key) {
                let why = format!("{why}; the file still contains the new value because the rollback failed: {error}");
                outcomes.insert(key.to_owned(), ConfigOutcome::Failed(why));
            }
        }
    }
}

/// Output limit for the `--config-from` command.
const LISTED_BYTES_MAX: usize = 1024 * 1024;

/// Runs a command and parses its output as configuration entries.
async fn list(commands: &Commands, command: &str, timeout: Duration) -> Result<Vec<ConfigEntry>, String> {
    let to_error = |why: String| format!("--config-from: {}", redacted(&why, []));
    let ended = commands.run(command, &[], Vec::new(), LISTED_BYTES_MAX, timeout).await.map_err(to_error)?;
    let output = ended.output_of_success().map_err(to_error)?;
    if output.len() > LISTED_BYTES_MAX {
        return Err(to_error(format!("output exceeds {LISTED_BYTES_MAX} bytes; list fewer keys")));
    }
    let text = unum_proto::text::decode(&output).map_err(|invalid| to_error(invalid.to_string()))?;
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    // Report only the line number, because the line may contain a secret.
    lines.map(|(at, line)| parse(line.trim()).map_err(|e| to_error(format!("line {}: {e}", at + 1)))).collect()
}

/// One line of the command's NDJSON output.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Listed {
    key: String,
    value: serde_json::Value,
    #[serde(default, rename = "type")]
    data_type: String,
    default_value: Option<String>,
    dynamic: Option<bool>,
    #[serde(default)]
    secret: bool,
    #[serde(default)]
    description: String,
}

fn parse(line: &str) -> Result<ConfigEntry, String> {
    if !line.starts_with('{') {
        let (key, value) =
            line.split_once('=').ok_or("expected key=value or a JSON object; print only settings, one per line")?;
        return Ok(ConfigEntry::new(key.trim(), value.trim(), ConfigType::Text));
    }
    let Listed { key, value, data_type, default_value, dynamic, secret, description } = serde_json::from_str(line)
        .map_err(|e| format!(r#"{e}; print one setting per line, as key=value or {{"key": "NAME", "value": 1}}"#))?;
    let value = match value {
        serde_json::Value::Null => None,
        serde_json::Value::String(text) => Some(text),
        other => Some(other.to_string()),
    };
    let data_type = data_type.parse().map_err(|e: Invalid| e.to_string())?;
    let dynamic = dynamic.unwrap_or(true);
    Ok(ConfigEntry { key, value, data_type, default: default_value, dynamic, secret, description })
}
