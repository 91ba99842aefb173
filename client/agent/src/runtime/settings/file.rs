//! A source's `config_file`, which holds the settings that the database cannot persist itself.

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
        for (update, result) in updates.iter().zip(&mut results) {
            if result.settled.lasting == Lasting::Kept {
                continue;
            }
            let value = result.details.canonical.as_ref().unwrap_or(&update.request.value);
            let is_running =
                known.get(&update.request.key).is_some_and(|(_, entry)| entry.value.as_ref() == Some(value));
            let written = self.write(update, value).await;
            match (written, result.settled.lasting) {
                (Ok(is_added), lasting) => {
                    let is_applied = lasting == Lasting::Lost || is_running;
                    result.settled =
                        if is_applied { ConfigOutcome::Applied } else { ConfigOutcome::NeedsRestart }.into();
                    result.details.added_override = is_added;
                    result.details.warning.take_if(|_| update.removes_override);
                }
                (Err(outcome), Lasting::OnlyInFile) => *result = outcome.into(),
                // The value is in effect, and `cluster_sources` reports that a restart loses it.
                (Err(_), _) => tracing::warn!(key = update.request.key, "cannot write the setting to config_file"),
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

    /// Writes or removes a setting. Returns whether this added it to the file.
    async fn write(&mut self, update: &ConfigUpdate, value: &str) -> Result<bool, ConfigOutcome> {
        let key = match self.kind {
            Kind::Mysql => format!("mysqld.{}", update.request.key),
            _ => update.request.key.clone(),
        };
        if update.removes_override {
            return self.file.remove(&key).await.map(|()| false).map_err(ConfigOutcome::Failed);
        }
        let is_new = self.file.value(&key).await.map_err(ConfigOutcome::Failed)?.is_none();
        self.file.set(&key, value).await.map(|_| is_new)
    }
}
