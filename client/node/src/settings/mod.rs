//! A node's settings: their `config` table, and the delivery of `SET CONFIG` changes to them.
//!
//! `setting` has the program's handle, and `value` the types that it can hold.

mod setting;
mod value;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use unum_proto::model::ConfigValue;
use unum_proto::model::config::{check_key, check_value};
use unum_proto::model::secrets::{is_secret_value, redacted};
use unum_sdk::config::{ConfigOutcome, ConfigRequest, ConfigType, Subscription, config_table};
use unum_sdk::{Invalid, Publisher, TableSnapshot};

use self::setting::Control;
pub use self::setting::Setting;
pub use self::value::SettingValue;
use crate::panics::lock;
use crate::shared::Shared;

/// How long a change waits for a setting's validator and callback before it is reported as failed.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(2);

/// A key and its new value. `None` restores the default.
type Change = (String, Option<String>);

#[derive(Clone, Default)]
pub(crate) struct Settings(Vec<Arc<Slot>>);

impl Settings {
    pub(crate) fn add<T: Send + Sync + 'static>(&mut self, key: &str, setting: Setting<T>) {
        self.0.push(Arc::new(Slot { key: key.to_owned(), control: setting.into_control(), mailbox: Mutex::default() }));
    }

    pub(crate) fn check(&self) -> Result<(), Invalid> {
        for (position, slot) in self.0.iter().enumerate() {
            slot.check()?;
            if self.0[..position].iter().any(|earlier| earlier.key == slot.key) {
                let what = format!("setting {} is registered twice", slot.key);
                return Err(Invalid::new(what, "give each setting its own key"));
            }
        }
        Ok(())
    }

    /// The `config` table, unless there are no settings.
    pub(crate) fn table(&self) -> Result<Option<TableSnapshot>, Invalid> {
        let entries = self.0.iter().map(|slot| slot.control.entry(&slot.key));
        (!self.0.is_empty()).then(|| config_table(entries)).transpose()
    }

    /// Subscribes to changes, unless there are no settings.
    pub(crate) fn subscribe(&self, publisher: &Publisher, shared: &Arc<Shared>) -> Option<Subscription> {
        let (settings, node) = (self.clone(), Arc::clone(shared));
        let apply = move |requests: Vec<ConfigRequest>| {
            let changes = requests.into_iter().map(|request| (request.key, Some(request.value))).collect();
            settings.clone().change(changes, Arc::clone(&node))
        };
        let (settings, node) = (self.clone(), Arc::clone(shared));
        let reset = move |keys: Vec<String>| {
            let changes = keys.into_iter().map(|key| (key, None)).collect();
            settings.clone().change(changes, Arc::clone(&node)).map(drop)
        };
        (!self.0.is_empty()).then(|| publisher.on_config_in_memory(apply, reset))
    }

    async fn change(self, changes: Vec<Change>, shared: Arc<Shared>) -> Vec<ConfigOutcome> {
        let mut outcomes = Vec::with_capacity(changes.len());
        for (key, value) in changes {
            let is_reset = value.is_none();
            let outcome = match self.slot(&key) {
                Some(slot) => slot.set(value).await,
                None => ConfigOutcome::Rejected("the program has no such setting".into()),
            };
            // The subscription logs and reports the outcomes of other changes.
            if is_reset && let ConfigOutcome::Failed(error) = &outcome {
                tracing::warn!(%key, %error, "cannot reset a setting");
            }
            outcomes.push(outcome);
        }
        // Push first, so that a client that sees the outcome also sees the value. A failure is in the node's status.
        let _ = shared.request_push().await;
        outcomes
    }

    fn slot(&self, key: &str) -> Option<Arc<Slot>> {
        self.0.iter().find(|slot| slot.key == key).cloned()
    }
}

/// A registered setting. At most one thread runs its validator and callback.
struct Slot {
    key: String,
    control: Arc<dyn Control>,
    mailbox: Mutex<Mailbox>,
}

#[derive(Default)]
struct Mailbox {
    /// The latest change that has not started. After a hung callback, the setting thus still reaches its desired value.
    next: Option<(Option<String>, oneshot::Sender<ConfigOutcome>)>,
    is_running: bool,
}

impl Slot {
    fn check(&self) -> Result<(), Invalid> {
        let (key, entry) = (&self.key, self.control.entry(&self.key));
        check_key(key)?;
        if let ConfigType::Enum(choices) = &entry.data_type {
            // The cluster parses the choices out of the published type.
            let published: ConfigType = entry.data_type.to_string().parse()?;
            if let Some(choice) = choices.iter().find(|choice| published.check(choice).is_err()) {
                let remedy = "avoid commas, surrounding spaces and upper case outside ASCII";
                return Err(Invalid::new(format!("setting {key} has the invalid choice {choice:?}"), remedy));
            }
        }
        let default = entry.default.unwrap_or_default();
        let invalid = |remedy: String| Invalid::new(format!("the default of setting {key} is invalid"), remedy);
        entry.data_type.check(&default).map_err(invalid)?;
        check_value(key, &ConfigValue::Plain(default))
    }

    async fn set(self: Arc<Self>, value: Option<String>) -> ConfigOutcome {
        let (reply, outcome) = oneshot::channel();
        let was_running = {
            let mut mailbox = lock(&self.mailbox);
            mailbox.next = Some((value, reply));
            std::mem::replace(&mut mailbox.is_running, true)
        };
        if !was_running {
            spawn_blocking(move || self.work());
        }
        match timeout(CALLBACK_TIMEOUT, outcome).await {
            Ok(Ok(outcome)) => outcome,
            _ => ConfigOutcome::Failed(format!(
                "the validator or callback has not returned within {CALLBACK_TIMEOUT:?}; the change continues later"
            )),
        }
    }

    fn work(&self) {
        while let Some((value, reply)) = self.take_next() {
            let outcome = self.control.set(value.as_deref());
            let is_secret = self.control.entry(&self.key).is_secret();
            let secret = value.as_deref().filter(|value| is_secret || is_secret_value(value));
            // A late outcome has no receiver. The next push shows the value.
            let _ = reply.send(outcome.map_why(|why| redacted(&why, secret)));
        }
    }

    fn take_next(&self) -> Option<(Option<String>, oneshot::Sender<ConfigOutcome>)> {
        let mut mailbox = lock(&self.mailbox);
        mailbox.is_running = mailbox.next.is_some();
        mailbox.next.take()
    }
}
