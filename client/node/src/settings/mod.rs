//! A node's settings: their `config` table, and the delivery of `SET CONFIG` changes to them.
//!
//! `setting` has the program's handle, and `value` the types that it can hold. `origin` loads the first values.

mod file;
mod origin;
mod setting;
mod value;

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::oneshot;
use tokio::time::timeout;
use unum_proto::model::ConfigValue;
use unum_proto::model::config::{check_key, check_value};
use unum_proto::model::secrets::{is_secret_value, redacted};
use unum_proto::thread;
use unum_sdk::config::{ConfigOutcome, ConfigRequest, ConfigType, Subscription, config_table};
use unum_sdk::{Invalid, Publisher, TableSnapshot};

pub(crate) use self::file::SettingsFile;
pub use self::origin::SettingsOrigin;
use self::setting::Control;
pub use self::setting::Setting;
pub use self::value::SettingValue;
use crate::panics::lock;
use crate::shared::{Shared, Urgency};

/// How long a change waits for a setting's validator and callback before it is reported as failed.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// A key and its new value. `None` restores the default.
type Change = (String, Option<String>);

#[derive(Clone, Default)]
pub(crate) struct Settings(Vec<Arc<Slot>>);

impl Settings {
    pub(crate) fn add<T: Send + Sync + 'static>(&mut self, key: &str, setting: Setting<T>) {
        self.0.push(Arc::new(Slot {
            key: key.to_owned(),
            control: setting.into_control(),
            mailbox: Mutex::default(),
            newest: AtomicU64::default(),
        }));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn check(&self) -> Result<(), Invalid> {
        for (position, slot) in self.0.iter().enumerate() {
            slot.check()?;
            let is_same = |earlier: &Arc<Slot>| earlier.key == slot.key || Arc::ptr_eq(&earlier.control, &slot.control);
            if self.0[..position].iter().any(is_same) {
                let what = format!("setting {} is registered twice", slot.key);
                return Err(Invalid::new(what, "use one key for each `Setting`"));
            }
        }
        Ok(())
    }

    /// The `config` table, unless there are no settings.
    pub(crate) fn table(&self) -> Result<Option<TableSnapshot>, Invalid> {
        let entries = self.0.iter().map(|slot| slot.control.entry(&slot.key));
        (!self.is_empty()).then(|| config_table(entries)).transpose()
    }

    /// Subscribes to changes, unless there are no settings.
    pub(crate) fn subscribe(&self, publisher: &Publisher, shared: &Arc<Shared>) -> Option<Subscription> {
        let (settings, node) = (self.clone(), Arc::clone(shared));
        let apply = move |requests: Vec<ConfigRequest>| {
            for ConfigRequest { key, change, .. } in &requests {
                // An error stands while the node falls back to older values.
                let is_newest =
                    |slot: Arc<Slot>| slot.newest.fetch_max((*change).into(), Ordering::Relaxed) <= u64::from(*change);
                if settings.slot(key).is_some_and(is_newest) {
                    node.set_setting_error(key, None);
                }
            }
            let changes = requests.into_iter().map(|request| (request.key, Some(request.value))).collect();
            settings.clone().change_and_push(changes, Arc::clone(&node))
        };
        let (settings, node) = (self.clone(), Arc::clone(shared));
        let reset = move |keys: Vec<String>| {
            let changes = keys.into_iter().map(|key| (key, None)).collect();
            settings.clone().change_and_push(changes, Arc::clone(&node)).map(drop)
        };
        let changed = self.0.iter().filter(|slot| slot.may_be_changed()).map(|slot| slot.key.clone()).collect();
        let node = Arc::clone(shared);
        let on_applied = move || node.set_settings_origin(SettingsOrigin::Cluster);
        (!self.is_empty()).then(|| publisher.subscribe_for_node(changed, apply, reset, on_applied))
    }

    /// Starts the changes for which the OS has refused a thread. Their outcomes count as late.
    pub(crate) fn resume(&self, shared: &Arc<Shared>) {
        for slot in &self.0 {
            // The change has already been reported as failed.
            if let Err(error) = slot.start(shared) {
                tracing::debug!(key = %slot.key, %error, "still cannot change a setting");
            }
        }
    }

    async fn change_and_push(self, changes: Vec<Change>, shared: Arc<Shared>) -> Vec<ConfigOutcome> {
        let outcomes = self.change(changes, &shared).await;
        // Push first, so that a client that sees the outcome also sees the value. A failure is in the node's status.
        let _ = shared.request_push(Urgency::Batched).await;
        outcomes
    }

    /// Applies `changes` as a set. A rejected value is tried again after another was accepted, because its validator may
    /// depend on that one.
    async fn change(&self, changes: Vec<Change>, shared: &Arc<Shared>) -> Vec<ConfigOutcome> {
        let mut outcomes = vec![ConfigOutcome::Rejected("the program has no such setting".into()); changes.len()];
        let mut due: VecDeque<usize> = (0..changes.len()).collect();
        let mut rejected = Vec::new();
        while let Some(at) = due.pop_front() {
            let (key, value) = &changes[at];
            let Some(slot) = self.slot(key) else { continue };
            outcomes[at] = slot.set(value.clone(), Arc::clone(shared)).await;
            match outcomes[at] {
                ConfigOutcome::Rejected(_) => rejected.push(at),
                ConfigOutcome::Applied => due.extend(rejected.drain(..)),
                ConfigOutcome::Failed(_) | ConfigOutcome::NeedsRestart => {}
            }
        }
        for ((key, _), outcome) in changes.iter().zip(&outcomes) {
            if let ConfigOutcome::Rejected(error) | ConfigOutcome::Failed(error) = outcome {
                shared.set_setting_error(key, Some(error));
            }
        }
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
    /// The highest change ID that the setting has received.
    newest: AtomicU64,
}

#[derive(Default)]
struct Mailbox {
    /// The latest change that has not started. After a hung callback, the setting thus still reaches its desired value.
    next: Option<(Option<String>, oneshot::Sender<ConfigOutcome>)>,
    is_running: bool,
    /// The last change and its outcome, if that came too late to be reported.
    late: Option<(Option<String>, ConfigOutcome)>,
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

    fn may_be_changed(&self) -> bool {
        let is_changing = {
            let mailbox = lock(&self.mailbox);
            mailbox.is_running || mailbox.next.is_some()
        };
        let entry = self.control.entry(&self.key);
        is_changing || entry.value != entry.default
    }

    async fn set(self: Arc<Self>, value: Option<String>, shared: Arc<Shared>) -> ConfigOutcome {
        let (reply, mut outcome) = oneshot::channel();
        {
            let mut mailbox = lock(&self.mailbox);
            if let Some((_, late)) = mailbox.late.take().filter(|(late_value, _)| *late_value == value) {
                return late;
            }
            mailbox.next = Some((value, reply));
        }
        if let Err(error) = self.start(&shared) {
            return ConfigOutcome::Failed(error.to_string());
        }
        let returned = timeout(CALLBACK_TIMEOUT, &mut outcome).await;
        // After this, an outcome has either arrived or counts as late.
        outcome.close();
        returned.map_or_else(|_| outcome.try_recv().ok(), Result::ok).unwrap_or_else(|| {
            ConfigOutcome::Failed(format!("the validator or callback has not returned within {CALLBACK_TIMEOUT:?}"))
        })
    }

    /// Starts a thread if a change is waiting for one.
    fn start(self: &Arc<Self>, shared: &Arc<Shared>) -> io::Result<()> {
        let mut mailbox = lock(&self.mailbox);
        if mailbox.next.is_some() && !mailbox.is_running {
            let (slot, shared) = (Arc::clone(self), Arc::clone(shared));
            drop(thread::spawn("unum-setting", move || slot.work(&shared))?);
            mailbox.is_running = true;
        }
        Ok(())
    }

    fn work(&self, shared: &Shared) {
        let mut late = None;
        loop {
            let mut mailbox = lock(&self.mailbox);
            let Some((value, reply)) = mailbox.next.take() else {
                let is_late = late.is_some();
                (mailbox.is_running, mailbox.late) = (false, late);
                drop(mailbox);
                if is_late {
                    shared.request_resubscription();
                }
                return;
            };
            drop(mailbox);
            let outcome = self.control.set(value.as_deref());
            let is_secret = self.control.entry(&self.key).is_secret();
            let secret = value.as_deref().filter(|value| is_secret || is_secret_value(value));
            let outcome = outcome.map_why(|why| redacted(&why, secret));
            late = reply.send(outcome).err().map(|outcome| (value, outcome));
        }
    }
}
