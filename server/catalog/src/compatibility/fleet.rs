//! Simulated processes of a service, which follow the protocol as the SDKs do.

use std::collections::BTreeMap;

use unum_proto::model::config::IN_MEMORY_LABEL;
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, Evidence, Instance, Push, Registration};
use unum_proto::stored::change::Kind;

use super::config::proposal;
use super::recorder::{Recorder, node, table};
use crate::apply::past::{Retention, node_epoch};
use crate::change::{CatalogChange, Nodes};
use crate::settings::{Assignment, ConfigIntent, config_row};
use crate::{Command, LivenessChange, NodeStatus};

pub(super) const DEFAULT: &str = "0";

/// A version of the program. All but the first differ in their setting `k`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Usual,
    Renamed,
    Retyped,
    /// It rejects odd numbers.
    Strict,
}

impl Version {
    pub(super) fn keys(self) -> [&'static str; 2] {
        [if self == Self::Renamed { "renamed" } else { "k" }, "other"]
    }

    pub(super) fn accepts(self, key: &str, value: &str) -> bool {
        match (self, key) {
            (Self::Retyped, "k") => value == DEFAULT,
            (Self::Strict, "k") => value.parse::<u64>().unwrap() % 2 == 0,
            _ => self.keys().contains(&key),
        }
    }
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) id: String,
    pub(super) version: Version,
    /// The values other than the default.
    values: BTreeMap<String, String>,
    /// The keys that have returned to their default since this was last cleared.
    pub(super) resets: Vec<String>,
    /// The change of each key that was last reported.
    reported: BTreeMap<String, ChangeId>,
    instance: Instance,
}

impl Process {
    /// The process has pushed its defaults, and has not looked at its stream.
    pub(super) fn spawn(log: &mut Recorder, id: &str, version: Version) -> Self {
        let mut process = Self {
            id: id.to_owned(),
            version,
            values: BTreeMap::new(),
            resets: Vec::new(),
            reported: BTreeMap::new(),
            instance: Instance::new(log.state.revision.to_string(), Evidence::default()).unwrap(),
        };
        process.register(log);
        process
    }

    pub(super) fn start(log: &mut Recorder, id: &str, version: Version) -> Self {
        let mut process = Self::spawn(log, id, version);
        process.follow(log);
        process
    }

    pub(super) fn get(&self, key: &str) -> &str {
        self.values.get(key).map_or(DEFAULT, String::as_str)
    }

    pub(super) fn register(&mut self, log: &mut Recorder) {
        let registration =
            Registration { node: node(&self.id), instance: self.instance.clone(), take_over: true, after: None };
        log.apply(Command::Register { at_us: 0, registration });
        self.reported.clear();
        self.push(log);
    }

    pub(super) fn push(&self, log: &mut Recorder) {
        let row = |key: &str| {
            let data_type = if (self.version, key) == (Version::Retyped, "k") { "boolean" } else { "integer" };
            [key, self.get(key), data_type, DEFAULT].map(Into::into).into()
        };
        let config = table("config", &["key", "value", "type", "default_value"], self.version.keys().map(row).into());
        let mut push = Push { epoch: log.state.last_epoch(&node(&self.id)), ..log.next_push(&self.id, vec![config]) };
        push.node.labels.insert(IN_MEMORY_LABEL.into(), "true".into());
        log.send(push);
    }

    /// Acts on the stream until it has nothing new, and returns the reports.
    pub(super) fn follow(&mut self, log: &mut Recorder) -> Vec<ConfigReport> {
        if !log.state.is_there(&node(&self.id)) {
            self.register(log);
        }
        let mut all = Vec::new();
        loop {
            let before = self.values.clone();
            let reports = self.apply_message(log);
            self.resets.extend(before.keys().filter(|key| !self.values.contains_key(*key)).cloned());
            if before != self.values {
                self.push(log);
            }
            if reports.is_empty() {
                return all;
            }
            all.extend(reports.clone());
            assert!(all.len() < 1_000, "the stream does not settle: {reports:?}");
            log.apply(Command::ReportConfig { at_us: 0, node: node(&self.id), reports });
        }
    }

    fn apply_message(&mut self, log: &Recorder) -> Vec<ConfigReport> {
        let pending = log.state.requested_values(&node(&self.id), false);
        let listed = log.state.current_values(&node(&self.id));
        self.values.retain(|key, _| listed.iter().any(|value| value.key == *key));
        self.reported.retain(|key, _| listed.iter().any(|value| value.key == *key));
        let mut reports = Vec::new();
        for desired in listed {
            if self.reported.insert(desired.key.clone(), desired.change) == Some(desired.change)
                && !pending.contains(&desired)
            {
                continue;
            }
            let value = String::from(desired.value);
            let mut outcome = ConfigOutcome::Rejected("no".into());
            if self.version.accepts(&desired.key, &value) {
                self.values.insert(desired.key.clone(), value);
                outcome = ConfigOutcome::Applied;
            }
            reports.push(ConfigReport::new(desired.change, desired.key, outcome, desired.attempts + 1));
        }
        self.values.retain(|_, value| value != DEFAULT);
        reports
    }

    /// Stops with `remove_on_stop`.
    pub(super) fn leave(self, log: &mut Recorder) {
        log.apply(Command::RemoveOwnNode {
            at_us: 0,
            node: node(&self.id),
            epoch: log.state.last_epoch(&node(&self.id)),
        });
    }
}

pub(super) fn mark_down(log: &mut Recorder, id: &str) {
    let known = &log.state.nodes[&node(id)];
    let silence =
        LivenessChange { node: node(id), epoch: known.epoch, sequence: known.sequence, status: NodeStatus::Down };
    log.apply(Command::Silences { at_us: 0, silences: vec![silence] });
}

/// Removes an ephemeral node as the leader does.
pub(super) fn abandon(log: &mut Recorder, id: &str) {
    mark_down(log, id);
    match log.state.apply_rules().keeps_service_values() {
        true => log.statement(Kind::RemoveAbandoned(node_epoch(&node(id), log.state.nodes[&node(id)].epoch))),
        false => log.apply(Command::RemoveNode { at_us: 0, node: node(id) }),
    }
}

/// Deletes the records of the past as the leader does.
pub(super) fn prune(log: &mut Recorder, bytes_max: u64) {
    while let Some(prune) =
        log.state.expired_records(Retention { bytes_max, tombstone_age_max_us: i64::MAX }, log.now_us())
    {
        let hash = log.state.hash();
        log.statement(Kind::Prune(prune));
        assert_ne!(log.state.hash(), hash, "the leader would repeat this command forever");
    }
}

/// A `SET CONFIG` for one node or the whole type.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Set<'a> {
    pub(super) node: Option<&'a str>,
    pub(super) canaries: Option<u32>,
    pub(super) enforce: bool,
}

impl Set<'_> {
    /// Returns the change, unless it was refused.
    pub(super) fn run(self, log: &mut Recorder, key: &str, value: &str) -> Option<ChangeId> {
        let node_type = node("a").node_type;
        let mut nodes: Vec<_> = log.state.nodes_of_type(&node_type).cloned().collect();
        let is_idle = nodes.is_empty() && self.node.is_none();
        nodes.retain(|node| {
            self.node.is_none_or(|id| node.id.as_str() == id) && config_row(&log.state, node, key).is_some()
        });
        let assignment = match is_idle {
            true => Assignment::for_service(&node_type, key, value),
            false => Assignment { key: key.into(), value: value.into(), nodes },
        };
        let Self { canaries, enforce, .. } = self;
        let set = ConfigIntent::Set {
            assignments: vec![assignment],
            seen: log.state.config.version,
            canaries,
            if_revision: None,
            enforce,
        };
        log.apply(proposal(log, if self.node.is_some() { set } else { set.for_types() }));
        latest_change(log)
    }
}

/// The change that the last entry made, if it made one.
pub(super) fn latest_change(log: &Recorder) -> Option<ChangeId> {
    Some(log.state.revision.into()).filter(|id| log.state.config.changes.contains_key(id))
}

/// Resets a key of one node or the whole type, and returns whether that was accepted.
pub(super) fn reset(log: &mut Recorder, id: Option<&str>, key: &str) -> bool {
    let hash = log.state.hash();
    let nodes = id.map_or_else(|| Nodes::OfType("db".into()), |id| Nodes::Named(id.into()));
    log.change(CatalogChange::ForgetSetting { nodes, key: key.into() });
    log.state.hash() != hash
}
