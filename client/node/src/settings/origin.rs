//! Gives the settings their first values, from the file and from the cluster, and keeps the file current.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use unum_proto::model::secrets::is_secret_value;
use unum_proto::thread;
use unum_sdk::Publisher;
use unum_sdk::config::InitialSettings;

use super::Settings;
use super::file::SettingsFile;
use crate::shared::Shared;

/// How long the file and the cluster's first values may each delay a push.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// Where a node's settings have their values from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingsOrigin {
    /// Neither the cluster nor a file has provided values yet, or the node has no settings.
    #[default]
    Defaults,
    /// The [file](crate::NodeBuilder::settings_file), whose values may be outdated.
    File,
    /// The cluster. This stays so during a later outage.
    Cluster,
    /// The cluster, but a secret was not encrypted for this node's key. `setting_errors` names it.
    Incomplete,
}

impl SettingsOrigin {
    pub(crate) fn is_cluster(self) -> bool {
        matches!(self, Self::Cluster | Self::Incomplete)
    }
}

impl Settings {
    pub(crate) async fn load_file(&self, file: &SettingsFile, shared: &Arc<Shared>) {
        let read = timeout(LOAD_TIMEOUT, on_thread(file, |file| file.read())).await;
        match read.unwrap_or_else(|late| Err(late.into())) {
            Ok(Some(mut values)) => {
                let known = self.0.iter().filter_map(|slot| values.remove_entry(&slot.key));
                self.change(known.map(|(key, value)| (key, Some(value))).collect(), shared).await;
                shared.set_settings_origin(SettingsOrigin::File);
            }
            Ok(None) => {}
            Err(error) => report(shared, Some(format!("cannot read {}: {error}", file.path.display()))),
        }
    }

    /// Applies the cluster's values, unless they equal `applied`. This needs no lease.
    pub(crate) async fn load(
        &self,
        publisher: &Publisher,
        applied: &mut Option<InitialSettings>,
        shared: &Arc<Shared>,
    ) {
        let load = async {
            let read = publisher.read_settings(self.0.iter().map(|slot| slot.key.clone()).collect()).await?;
            if applied.as_ref() != Some(&read) {
                self.apply_initial(&read, shared).await;
                *applied = Some(read);
            }
            Ok::<_, unum_sdk::Error>(())
        };
        // The subscription delivers the same values, and reports its own failures.
        match timeout(LOAD_TIMEOUT, load).await {
            Ok(Ok(())) => {}
            failure => tracing::debug!(?failure, "cannot load the settings before the first push"),
        }
    }

    async fn apply_initial(&self, InitialSettings { values, errors, .. }: &InitialSettings, shared: &Arc<Shared>) {
        let due = self.0.iter().filter(|slot| {
            values.contains_key(&slot.key) || (slot.may_be_changed() && !errors.contains_key(&slot.key))
        });
        self.change(due.map(|slot| (slot.key.clone(), values.get(&slot.key).cloned())).collect(), shared).await;
        for (key, error) in errors {
            shared.set_setting_error(key, Some(error));
        }
        shared.set_missing_secrets(errors.keys().cloned().collect());
        shared.set_settings_origin(SettingsOrigin::Cluster);
    }

    /// Saves the values after each message from the cluster. Never returns.
    pub(crate) async fn keep_saving(self, file: Option<SettingsFile>, shared: &Shared) {
        let Some(file) = file else { return std::future::pending().await };
        loop {
            shared.until_settings_received().await;
            // Another version of the program may accept a value that this one has rejected.
            let rejected = shared.status().setting_errors;
            let accepted = self.0.iter().filter(|slot| !rejected.contains_key(&slot.key));
            let changes = accepted.map(|slot| {
                let entry = slot.control.entry(&slot.key);
                let is_kept = entry.value != entry.default && !entry.is_secret();
                (entry.key, entry.value.filter(|value| is_kept && !is_secret_value(value)))
            });
            let changes = changes.collect();
            let saved = on_thread(&file, |file| file.update(changes)).await;
            report(shared, saved.err().map(|error| format!("cannot write {}: {error}", file.path.display())));
        }
    }
}

async fn on_thread<T: Send + 'static>(
    file: &SettingsFile,
    call: impl FnOnce(SettingsFile) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let file = file.clone();
    thread::spawn("unum-settings", move || call(file))?.await.map_err(io::Error::other)?
}

fn report(shared: &Shared, error: Option<String>) {
    let (before, after) = shared.update_status(|status| status.settings_file_error = error);
    match after.settings_file_error {
        same if same == before.settings_file_error => {}
        Some(error) => tracing::warn!(%error, "continuing without the settings file"),
        None => tracing::warn!("the settings file is current again"),
    }
}
