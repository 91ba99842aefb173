//! A database and a disk in memory. Either the agent or the database can crash at any step.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use tokio::sync::Notify;
use unum_proto::model::ChangeId;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use crate::source::Updated;
use crate::source::adapter::{Adapter, Fault, Goal, Remarks, Snapshot, Target, Written};
use crate::source::setting::{Setting, Value};
use crate::transaction::journal::Disk;

pub(super) type Values = BTreeMap<String, String>;

/// Each setting has one of the behaviors that real servers have shown.
const DEFAULTS: [(&str, &str); 10] = [
    // Starts with an entry, and runs with another value.
    ("sync", "1"),
    ("plain", "1"),
    // Also switches `read_only` on, but not off.
    ("super_read_only", "off"),
    ("read_only", "off"),
    // Refuses new logins.
    ("locked", "off"),
    // Makes the server complain in its log.
    ("ssl", "off"),
    // Makes reading the settings fail.
    ("unreadable", "off"),
    // Is clamped to two digits.
    ("size", "1"),
    // Needs a restart.
    ("static", "1"),
    ("password", "hush"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    Agent,
    Database,
}

#[derive(Debug, Default)]
pub(super) struct World {
    pub running: Values,
    pub entries: Values,
    pub is_up: bool,
    pub starts: i64,
    pub evicted_keys: u64,
    pub pending_edits: Vec<String>,
    pub standing_complaints: Vec<String>,
    /// Keys that the account may no longer write.
    pub denied: Vec<String>,
    pub disk: Vec<u8>,
    pub steps: usize,
    pub crashes: BTreeMap<usize, Crash>,
}

/// The values of a server that starts with these entries.
pub(super) fn started_with(entries: &Values) -> Values {
    let mut world = World::default();
    world.running.extend(DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned())));
    entries.iter().for_each(|(key, value)| world.run_with(key, value));
    world.running
}

impl World {
    pub(super) fn restart(&mut self) {
        (self.running, self.is_up) = (started_with(&self.entries), true);
        self.starts += 1;
    }

    pub(super) fn run_with(&mut self, key: &str, value: &str) {
        let value = if key == "size" && value.len() > 2 { "99" } else { value };
        self.running.insert(key.to_owned(), value.to_owned());
        if (key, value) == ("super_read_only", "on") {
            self.running.insert("read_only".into(), "on".into());
        }
    }

    pub(super) fn accepts_logins(&self) -> bool {
        self.is_up && self.running["locked"] == "off"
    }
}

#[derive(Clone)]
pub(super) struct Server {
    world: Arc<Mutex<World>>,
    pub agent_crashed: Arc<Notify>,
}

impl Server {
    pub(super) fn new() -> Self {
        let mut world = World { entries: [("sync".into(), "7".into())].into(), ..World::default() };
        world.restart();
        world.run_with("sync", "0");
        Self { world: Arc::new(Mutex::new(world)), agent_crashed: Arc::default() }
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// A point at which a crash can strike. A crashed agent never continues.
    pub(super) async fn step(&self) {
        let crash = {
            let mut world = self.world();
            let step = world.steps;
            world.steps += 1;
            let crash = world.crashes.remove(&step);
            world.is_up &= crash != Some(Crash::Database);
            crash
        };
        if crash == Some(Crash::Agent) {
            self.agent_crashed.notify_one();
            std::future::pending::<()>().await;
        }
    }
}

#[async_trait]
impl Disk for Server {
    async fn save(&self, bytes: Vec<u8>) -> Result<(), String> {
        self.step().await;
        self.world().disk = bytes;
        self.step().await;
        Ok(())
    }
}

#[async_trait]
impl Target for Server {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        self.step().await;
        if !self.world().accepts_logins() {
            return Err("connection refused".into());
        }
        Ok(Box::new(Connection(self)))
    }
}

/// Tests restart a database only between calls, so a connection is alive while its server is up.
struct Connection<'a>(&'a Server);

impl Connection<'_> {
    /// Runs one statement. Its reply can be lost.
    async fn run<T: Send>(&self, statement: impl FnOnce(&mut World) -> T + Send) -> Result<T, Fault> {
        let lost = || Fault::Unreachable("connection lost".into());
        self.0.step().await;
        let result = {
            let mut world = self.0.world();
            if world.is_up { Some(statement(&mut world)) } else { None }
        };
        self.0.step().await;
        let is_up = self.0.world().is_up;
        result.filter(|_| is_up).ok_or_else(lost)
    }

    async fn set_running(&self, key: &str, value: &str) -> Result<String, Fault> {
        let statement = move |world: &mut World| {
            world.run_with(key, value);
            world.running[key].clone()
        };
        self.run(statement).await
    }

    async fn set_entry(&self, key: &str, value: Option<&str>) -> Result<(), Fault> {
        let statement = move |world: &mut World| {
            world.entries.remove(key);
            world.entries.extend(value.map(|value| (key.to_owned(), value.to_owned())));
        };
        self.run(statement).await
    }

    fn is_denied(&self, key: &str) -> bool {
        self.0.world().denied.iter().any(|denied| denied == key)
    }
}

fn snapshot(world: &mut World) -> Result<Snapshot, Fault> {
    if world.running["unreadable"] == "on" {
        return Err(Fault::Refused("out of temporary space".into()));
    }
    let mut snapshot = Snapshot {
        pending_edits: world.pending_edits.clone(),
        started_at_us: Some(world.starts * 60_000_000),
        evicted_keys: Some(world.evicted_keys),
        ..Snapshot::default()
    };
    for (key, value) in &world.running {
        let entry = world.entries.get(key).cloned();
        let setting = Setting {
            running: Value::Text(value.clone()),
            entry: entry.clone().into(),
            line: Value::Absent,
            is_static: key == "static",
            persisted: entry,
        };
        snapshot.settings.insert(key.clone(), setting);
    }
    Ok(snapshot)
}

#[async_trait]
impl Adapter for Connection<'_> {
    async fn read(&mut self, _: &[String]) -> Result<Snapshot, Fault> {
        self.run(snapshot).await?
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        let mut results = Vec::new();
        for ConfigUpdate { request, .. } in updates {
            let outcome = if self.is_denied(&request.key) {
                ConfigOutcome::Rejected("permission denied".into())
            } else if request.key == "static" {
                ConfigOutcome::NeedsRestart
            } else {
                let actual = self.set_running(&request.key, &request.value).await?;
                if actual != request.value {
                    results.push(Written::adjusted(&actual));
                    continue;
                }
                ConfigOutcome::Applied
            };
            results.push(Written::Done(outcome.into()));
        }
        Ok(results)
    }

    async fn log_in(&mut self) -> Result<(), String> {
        self.0.connect().await.map(drop)
    }

    async fn complaints(&mut self) -> Vec<String> {
        let world = self.0.world();
        let own = (world.running["ssl"] == "on").then(|| "could not load the certificate".to_owned());
        world.standing_complaints.iter().cloned().chain(own).collect()
    }

    async fn persist(&mut self, updates: &[ConfigUpdate], results: &mut [Updated]) -> Result<(), Fault> {
        for (ConfigUpdate { request, .. }, result) in updates.iter().zip(results) {
            if !matches!(result.settled.outcome, ConfigOutcome::Rejected(_)) {
                self.set_entry(&request.key, Some(request.value.as_str())).await?;
            }
        }
        Ok(())
    }

    async fn restore(&mut self, _: ChangeId, _: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let mut remarks = Remarks::new();
        for goal in goals {
            if self.is_denied(&goal.key) {
                remarks.insert(goal.key.clone(), ConfigOutcome::Rejected("permission denied".into()));
                continue;
            }
            if let Some(entry) = goal.entry() {
                self.set_entry(&goal.key, entry.text()).await?;
            }
            if let Some(Value::Text(value)) = goal.running() {
                self.set_running(&goal.key, value).await?;
            }
        }
        Ok(remarks)
    }

    async fn close(self: Box<Self>) {}
}
