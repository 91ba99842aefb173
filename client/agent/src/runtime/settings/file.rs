//! A source's `config_file`, which holds the settings that the database cannot persist itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use unum_host::Program;
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigUpdate};

use crate::config::file::{ConfigFile, Format, redis_name};
use crate::config::option_files::{OptionFiles, Placement, Server};
use crate::readers::context::Context;
use crate::readers::settings::spelled_like;
use crate::runtime::poll::Numbered;
use crate::source::adapter::{Goal, Remarks};
use crate::source::setting::{Settings, Value};
use crate::source::{Facts, Persistence, Updated};

/// The running values of a source's settings.
pub(super) type Running = BTreeMap<String, String>;

/// The option files of a MySQL server, or why they were not read.
type Options = Result<OptionFiles, &'static str>;

#[derive(Debug)]
pub(super) struct DatabaseFile {
    file: ConfigFile,
    path: PathBuf,
    format: Option<Format>,
    context: Context,
}

/// A database's format does not depend on the file name.
fn format_of(source: &Numbered) -> Option<Format> {
    source.engine.database().map(|database| database.conventions().config_format)
}

/// The options that a MySQL server reads at startup.
async fn option_files(context: &Context, path: &Path, running: &Running) -> Options {
    let (running, path) = (running.clone(), path.to_owned());
    let read = context.read_files(move || OptionFiles::read(Server::running_with(&running), &path));
    read.await.ok_or("reading the server's option files did not finish; check their file system")
}

pub(super) fn running_values<'a>(entries: impl IntoIterator<Item = &'a ConfigEntry>) -> Running {
    entries.into_iter().map(|entry| (entry.key.clone(), entry.value.clone().unwrap_or_default())).collect()
}

/// Adds the values of a MySQL source's option files to the facts that have no persisted value, if it has a
/// `config_file`.
pub(in crate::runtime) async fn add_option_values(source: &Numbered, entries: &[ConfigEntry], facts: &mut Facts) {
    let Some(path) = &source.spec.config_file else { return };
    if format_of(source) != Some(Format::MySql) || facts.is_empty() {
        return;
    }
    let running = running_values(entries);
    match option_files(&source.context, path, &running).await {
        Ok(files) => {
            for (name, value) in files.values() {
                if let Some((facts, running)) = facts.get_mut(&name).zip(running.get(&name)) {
                    facts.persisted.get_or_insert_with(|| spelled_like(running, &value));
                }
            }
        }
        Err(why) => tracing::debug!(why, "publishing the settings without their persisted values"),
    }
}

impl DatabaseFile {
    /// The file of a source, if it has one.
    pub(super) fn of(source: &Numbered, program: &Program) -> Option<Result<Self, String>> {
        let format = format_of(source);
        let path = source.spec.config_file.clone()?;
        let file = ConfigFile::new(program, path.clone(), format);
        Some(file.map(|file| Self { file: file.adding(), path, format, context: source.context.clone() }))
    }

    pub(super) async fn check(mut self) -> Result<(), String> {
        self.file.read().await.map(drop)
    }

    /// Writes the settings that the source did not persist, and updates their results.
    pub(super) async fn persist(&mut self, updates: &[ConfigUpdate], results: &mut [Updated], running: &Running) {
        let mut open: Vec<_> = updates.iter().zip(results).collect();
        open.retain(|(_, result)| result.settled.lasting != Persistence::Kept && result.is_startup_option);
        if open.is_empty() {
            return;
        }
        let option_files = self.option_files(running).await;
        let is_ignored = matches!(&option_files, Some(Ok(files)) if files.is_ignored);
        let value = |update: &ConfigUpdate, result: &Updated| {
            result.details.canonical.clone().unwrap_or_else(|| update.request.value.clone())
        };
        let values: Vec<_> = open
            .iter()
            .filter_map(|(update, result)| match self.placement(option_files.as_ref(), &update.request.key) {
                Placement::Key(key) if !update.removes_override => Some((key, value(update, result))),
                _ => None,
            })
            .collect();
        let written = self.write(&values).await;
        for (update, result) in open {
            let (name, value) = (&update.request.key, value(update, result));
            let is_added = match (self.placement(option_files.as_ref(), name), &written) {
                (Placement::Lines, _) if update.removes_override => {
                    self.set_lines(option_files.as_ref(), name, &[]).await.map(|_| false).map_err(ConfigOutcome::Failed)
                }
                _ if update.removes_override => self.remove(name).await.map(|()| false).map_err(ConfigOutcome::Failed),
                (Placement::Key(key), Ok((existing, refused))) => {
                    refused.get(&key).cloned().map_or(Ok(!existing.contains(&folded(&key))), Err)
                }
                (Placement::Key(_), Err(outcome)) => Err(outcome.clone()),
                (Placement::End, _) => {
                    self.file.append_server_option(name, &value).await.map(|()| true).map_err(ConfigOutcome::Failed)
                }
                (Placement::Lines, _) => {
                    let lines = self.format.and_then(|format| format.lines_for(name, &value)).unwrap_or_default();
                    self.set_lines(option_files.as_ref(), name, &lines).await.map_err(ConfigOutcome::Failed)
                }
                (Placement::Overridden(why), _) => Err(ConfigOutcome::Rejected(why)),
            };
            match (is_added, result.settled.lasting) {
                (Ok(is_added), lasting) => {
                    let is_applied = lasting == Persistence::Lost || running.get(name) == Some(&value);
                    // The source has explained why it could not persist or validate a value that it is running with.
                    result.details.warning.take_if(|_| is_applied);
                    result.settled =
                        if is_applied { ConfigOutcome::Applied } else { ConfigOutcome::NeedsRestart }.into();
                    if is_ignored && !update.removes_override {
                        result.settled.lasting = Persistence::Lost;
                    }
                    result.details.added_override = is_added;
                    if let (None, Some(Ok(files))) = (&result.details.warning, &option_files) {
                        result.details.warning = files.possible_override();
                    }
                    result.details.warning.take_if(|_| update.removes_override);
                }
                (Err(outcome), Persistence::OnlyInFile) => *result = outcome.into(),
                // The value is in effect but was not persisted. Keep the error as a warning, so that `cluster_sources`
                // reports why a restart will lose the value.
                (Err(outcome), _) => {
                    if let ConfigOutcome::Rejected(why) | ConfigOutcome::Failed(why) = outcome {
                        result.details.warning = Some(why);
                    }
                }
            }
        }
    }

    /// Writes the side effects that the option files contradict. The server derives the others again when it starts.
    /// MySQL has its own entries for `keys`, but checks the files' values against each other, so their lines follow.
    pub(super) async fn persist_effects(&mut self, keys: &[String], effects: &[String], running: &Running) {
        let option_files = self.option_files(running).await;
        let Some(Ok(files)) = &option_files else { return };
        let written = files.values();
        let contradicted = |name: &String| {
            let (value, written) = running.get(name).zip(written.get(name))?;
            (spelled_like(value, written) != *value).then(|| (name.clone(), value))
        };
        let mut due: Vec<_> = effects.iter().filter_map(contradicted).collect();
        if !due.is_empty() {
            due.extend(keys.iter().filter_map(contradicted));
        }
        for (name, value) in due {
            // The test of the next start reports what comes of a failure.
            if let Err(why) = self.put(option_files.as_ref(), &name, &Value::Text(value.clone())).await {
                tracing::warn!(name, ?why, "cannot persist the side effect of a change");
            }
        }
    }

    /// Adds the file's lines for `keys`, and on MySQL their values at the next start.
    pub(super) async fn add_lines(&mut self, keys: &[String], settings: &mut Settings, running: &Running) {
        let option_files = self.option_files(running).await;
        let entries = self.file.read().await;
        let values = option_files.iter().flatten().flat_map(OptionFiles::values).collect::<BTreeMap<_, _>>();
        for key in keys {
            let Some(setting) = settings.get_mut(key) else { continue };
            setting.line = match (&entries, self.placement(option_files.as_ref(), key)) {
                (Err(_), _) => Value::Unknown,
                (Ok(entries), Placement::Key(name)) => line(self.format, entries, &name),
                (Ok(_), Placement::Lines) => match self.file.lines(key, groups(option_files.as_ref())).await {
                    Ok(lines) => (!lines.is_empty()).then(|| lines.join("\n")).into(),
                    Err(_) => Value::Unknown,
                },
                (Ok(_), _) if matches!(option_files, Some(Err(_))) => Value::Unknown,
                (Ok(_), Placement::End | Placement::Overridden(_)) => Value::Absent,
            };
            if setting.entry == Value::Absent
                && let Some((value, running)) = values.get(key).zip(running.get(key))
            {
                setting.persisted = Some(spelled_like(running, value));
            }
        }
    }

    /// Writes or removes the lines that differ from the recorded ones. `CONFIG REWRITE` may just have changed them.
    pub(super) async fn restore(&mut self, goals: &[Goal], running: &Running, remarks: &mut Remarks) {
        let mut now = Settings::new();
        for goal in goals {
            now.extend((goal.wanted.line != Value::Unknown).then(|| (goal.key.clone(), goal.now.clone())));
        }
        let keys = Vec::from_iter(now.keys().cloned());
        self.add_lines(&keys, &mut now, running).await;
        let option_files = self.option_files(running).await;
        for Goal { key, wanted, .. } in goals {
            if now.get(key).is_none_or(|now| now.line == wanted.line || now.line == Value::Unknown) {
                continue;
            }
            let restored = self.put(option_files.as_ref(), key, &wanted.line).await;
            if let Err(ConfigOutcome::Rejected(why) | ConfigOutcome::Failed(why)) = restored {
                remarks.insert(key.clone(), ConfigOutcome::Rejected(why));
            }
        }
    }

    /// Writes or removes the line of one setting.
    async fn put(&mut self, option_files: Option<&Options>, key: &str, line: &Value) -> Result<(), ConfigOutcome> {
        let written = match (line, self.placement(option_files, key)) {
            (Value::Unknown, _) => Ok(()),
            (_, Placement::Lines) => {
                let lines = Vec::from_iter(line.text().unwrap_or_default().lines().map(str::to_owned));
                self.set_lines(option_files, key, &lines).await.map(drop)
            }
            (Value::Absent, _) => self.remove(key).await,
            (Value::Text(value), Placement::Key(name)) => return self.file.set(&name, value).await.map(drop),
            (Value::Text(value), Placement::End) => self.file.append_server_option(key, value).await,
            (Value::Text(_), Placement::Overridden(why)) => Err(why),
        };
        written.map_err(ConfigOutcome::Rejected)
    }

    /// Replaces the lines of a setting whose lines add up. Returns whether it had none.
    async fn set_lines(&mut self, option_files: Option<&Options>, key: &str, lines: &[String]) -> Result<bool, String> {
        let is_added = self.file.lines(key, groups(option_files)).await?.is_empty();
        self.file.set_lines(key, lines, groups(option_files)).await.map(|()| is_added)
    }

    fn placement(&self, option_files: Option<&Options>, name: &str) -> Placement {
        match option_files {
            None if self.format.is_some_and(|format| format.adds_up(name)) => Placement::Lines,
            None => Placement::Key(name.to_owned()),
            Some(Ok(files)) => files.placement(name),
            Some(Err(why)) => Placement::Overridden((*why).to_owned()),
        }
    }

    /// Removes the line that [`Self::persist`] has added for a setting.
    async fn remove(&mut self, name: &str) -> Result<(), String> {
        if self.format == Some(Format::MySql) {
            return self.file.remove(&format!("mysqld.{name}")).await;
        }
        // `CONFIG REWRITE` renames the line of an alias.
        for entry in self.file.read().await?.iter().filter(|entry| redis_name(&entry.key) == redis_name(name)) {
            self.file.remove(&entry.key).await?;
        }
        Ok(())
    }

    /// `None` unless the file has MySQL's format.
    async fn option_files(&mut self, running: &Running) -> Option<Options> {
        if self.format != Some(Format::MySql) {
            return None;
        }
        Some(option_files(&self.context, &self.path, running).await)
    }

    /// Writes values in one step. Returns the [`folded`] keys that the file set before, and the refusals by key.
    async fn write(
        &mut self,
        values: &[(String, String)],
    ) -> Result<(BTreeSet<String>, BTreeMap<String, ConfigOutcome>), ConfigOutcome> {
        if values.is_empty() {
            return Ok(Default::default());
        }
        let entries = self.file.read().await.map_err(ConfigOutcome::Failed)?;
        let existing = entries.iter().filter(|entry| entry.value.is_some()).map(|entry| folded(&entry.key)).collect();
        Ok((existing, self.file.set_all(values).await?.1))
    }
}

/// Selects the groups that a MySQL server reads.
fn groups(option_files: Option<&Options>) -> impl Fn(&str) -> bool {
    move |group| matches!(option_files, Some(Ok(files)) if files.reads_group(group))
}

/// The value of the line `name`. A directive that is repeated by mistake is not edited.
fn line(format: Option<Format>, entries: &[ConfigEntry], name: &str) -> Value {
    if entries.iter().any(|entry| entry.key.strip_suffix("[0]") == Some(name)) {
        return Value::Unknown;
    }
    let find = |spelled: fn(&str) -> String| {
        let name = spelled(name);
        entries.iter().filter(|entry| spelled(&entry.key) == name).find_map(|entry| entry.value.clone())
    };
    // `CONFIG REWRITE` renames the line of an alias.
    find(folded).or_else(|| find(redis_name).filter(|_| format == Some(Format::Redis))).into()
}

/// MySQL's option files treat `-` and `_` alike.
fn folded(key: &str) -> String {
    key.replace('-', "_")
}
