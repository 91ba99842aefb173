//! A source's `config_file`, which holds the settings that the database cannot persist itself.

use std::collections::{BTreeMap, BTreeSet};

use unum_host::Program;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::Known;
use crate::config::file::{ConfigFile, Format};
use crate::sources::{Kind, Lasting, SourceSpec, Updated, is_redis_startup_setting};

#[derive(Debug)]
pub(super) struct DatabaseFile {
    file: ConfigFile,
    kind: Kind,
}

impl DatabaseFile {
    /// The file of a source, if it has one. A database's format does not depend on the file name.
    pub(super) fn of(spec: &SourceSpec, program: &Program) -> Option<Result<Self, String>> {
        let format = match spec.kind {
            Kind::Mysql => Some(Format::MySql),
            Kind::Postgres => Some(Format::PostgreSql),
            Kind::Redis => Some(Format::Redis),
            _ => None,
        };
        let file = ConfigFile::new(program, spec.config_file.clone()?, format);
        Some(file.map(|file| Self { file: file.adding(), kind: spec.kind }))
    }

    /// Runs the source's `update`, and then writes the settings that it did not persist.
    pub(super) async fn update(
        &mut self,
        updates: &[ConfigUpdate],
        known: &Known,
        update: impl Future<Output = Vec<Updated>>,
    ) -> Vec<Updated> {
        // `CONFIG REWRITE` replaces the values that wait for a restart with the running ones.
        let mut overwritten = self.startup_settings().await;
        let mut results = update.await;
        let after = self.startup_settings().await;
        overwritten.retain(|setting| {
            !after.contains(setting) && known.get(&setting.0).is_some_and(|(_, entry)| !entry.dynamic)
        });
        if !overwritten.is_empty() {
            match self.file.set_all(&overwritten).await {
                Ok((_, refused)) if refused.is_empty() => {}
                result => {
                    let error = result.map(|(_, refused)| refused);
                    tracing::warn!(?error, "cannot restore restart-only settings after CONFIG REWRITE; set them again");
                }
            }
        }
        let mut open: Vec<_> = updates.iter().zip(&mut results).collect();
        open.retain(|(_, result)| result.settled.lasting != Lasting::Kept && result.is_startup_option);
        let value = |update: &ConfigUpdate, result: &Updated| {
            result.details.canonical.clone().unwrap_or_else(|| update.request.value.clone())
        };
        let values: Vec<_> = open
            .iter()
            .filter(|(update, _)| !update.removes_override)
            .map(|(update, result)| (self.key(update), value(update, result)))
            .collect();
        let written = self.write(&values).await;
        for (update, result) in open {
            let key = self.key(update);
            let is_added = match &written {
                _ if update.removes_override => {
                    self.file.remove(&key).await.map(|()| false).map_err(ConfigOutcome::Failed)
                }
                Ok((existing, refused)) => {
                    refused.get(&key).cloned().map_or(Ok(!existing.contains(&folded(&key))), Err)
                }
                Err(outcome) => Err(outcome.clone()),
            };
            let running = known.get(&update.request.key).and_then(|(_, entry)| entry.value.as_ref());
            match (is_added, result.settled.lasting) {
                (Ok(is_added), lasting) => {
                    let is_applied = lasting == Lasting::Lost || running == Some(&value(update, result));
                    result.settled =
                        if is_applied { ConfigOutcome::Applied } else { ConfigOutcome::NeedsRestart }.into();
                    result.details.added_override = is_added;
                    result.details.warning.take_if(|_| update.removes_override);
                }
                (Err(outcome), Lasting::OnlyInFile) => *result = outcome.into(),
                // The value is in effect, and `cluster_sources` reports that a restart loses it.
                (Err(_), _) => tracing::warn!(key, "cannot write the setting to config_file"),
            }
        }
        results
    }

    /// Redis's restart-only settings in the file. An unreadable file has none; writing to it reports the error.
    async fn startup_settings(&mut self) -> Vec<(String, String)> {
        let entries = if self.kind == Kind::Redis { self.file.read().await.unwrap_or_default() } else { Vec::new() };
        let entries = entries.into_iter().filter(|entry| is_redis_startup_setting(&entry.key));
        entries.filter_map(|entry| Some((entry.key, entry.value?))).collect()
    }

    /// A setting's key in the file.
    fn key(&self, update: &ConfigUpdate) -> String {
        match self.kind {
            Kind::Mysql => format!("mysqld.{}", update.request.key),
            _ => update.request.key.clone(),
        }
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

/// MySQL's option files treat `-` and `_` alike.
fn folded(key: &str) -> String {
    key.replace('-', "_")
}
