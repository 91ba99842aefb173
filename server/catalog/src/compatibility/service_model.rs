//! Seeded histories of statements, deploys, crashes, pauses and removals, checked against a list of the statements.
//!
//! `UNUM_HISTORIES` sets their number, and `UNUM_SEED` the first seed.

use std::collections::{BTreeMap, BTreeSet};

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, FeatureLevel};
use unum_proto::stored::Prune;
use unum_proto::stored::change::Kind;

use super::config::{roll_back, step};
use super::deploys::Choices;
use super::fleet::{self, DEFAULT, Process, Set, Version};
use super::recorder::{Recorder, Workload, node};
use crate::settings::{ConfigStep, TargetState, config_row};
use crate::{Command, NodeStatus};

pub(super) const WORKLOADS: &[Workload] =
    &[|log| History::run(log, 0, 400).unwrap(), |log| History::run(log, 1, 400).unwrap()];

const IDS: [&str; 3] = ["a", "b", "c"];
const STEPS: usize = 40;

/// A `SET CONFIG` that is still in force.
#[derive(Debug)]
struct Statement {
    change: ChangeId,
    key: &'static str,
    value: String,
    is_own: bool,
    /// The nodes that it is meant for, unless that is all of them.
    only_for: Option<&'static str>,
    /// The nodes that have yet to answer. It is dropped if the last one rejects it, and none has accepted it.
    awaited: BTreeSet<&'static str>,
    is_accepted: bool,
}

#[derive(Debug, Default)]
struct Model(Vec<Statement>);

impl Model {
    fn value(&self, process: &Process, key: &str) -> &str {
        let applies = |one: &&Statement| {
            one.key == key && one.only_for.is_none_or(|id| id == process.id) && process.version.accepts(key, &one.value)
        };
        self.0.iter().rfind(applies).map_or(DEFAULT, |one| &one.value)
    }

    fn report(&mut self, id: &str, report: &ConfigReport) {
        self.replace_pending(id, &report.key, report.change);
        self.0.retain_mut(|one| {
            if one.change != report.change {
                return true;
            }
            one.is_accepted |= report.outcome == ConfigOutcome::Applied;
            let was_last = one.awaited.remove(id) && one.awaited.is_empty();
            one.is_accepted || !was_last
        });
    }

    /// A statement has replaced what was pending on a node.
    fn replace_pending(&mut self, id: &str, key: &str, by: ChangeId) {
        for one in self
            .0
            .iter_mut()
            .filter(|one| one.change < by)
            .filter(|one| one.key == key && one.only_for.is_none_or(|own| own == id))
        {
            if one.awaited.remove(id) && one.only_for.is_some() {
                one.only_for = Some("nobody");
            }
        }
    }

    fn remove(&mut self, id: &str, keeps_own_values: bool) {
        self.0.retain_mut(|one| {
            one.awaited.remove(id);
            keeps_own_values || !one.is_own || one.only_for != Some(id)
        });
    }
}

struct History<'a> {
    log: &'a mut Recorder,
    choices: Choices,
    model: Model,
    /// A process is paused between the steps that let it run.
    processes: BTreeMap<&'static str, Process>,
    /// Pruning ends the fallback to old values, so a history has either that or strict versions.
    prunes: bool,
    /// The last statement, if it can be rolled back.
    last: Option<ChangeId>,
    /// The steps so far, for the message of a failure.
    trace: Vec<String>,
}

impl History<'_> {
    fn run(log: &mut Recorder, seed: u64, steps: usize) -> Result<(), String> {
        let mut history = History {
            log,
            choices: Choices(seed << 32),
            model: Model::default(),
            processes: BTreeMap::new(),
            prunes: seed.is_multiple_of(2),
            last: None,
            trace: Vec::new(),
        };
        history.play(steps).map_err(|why| format!("{why}\n{}", history.trace.join("\n")))
    }

    fn play(&mut self, steps: usize) -> Result<(), String> {
        IDS.into_iter().try_for_each(|id| self.deploy(id, Version::Usual))?;
        (0..steps).try_for_each(|_| self.step())?;
        IDS.into_iter().try_for_each(|id| self.wake(id))?;
        IDS.into_iter().try_for_each(|id| self.deploy(id, Version::Usual))
    }

    fn step(&mut self) -> Result<(), String> {
        let id = self.choices.one_of(&IDS);
        let key = self.choices.one_of(&["k", "k", "k", "other"]);
        let scope = self.choices.one_of(&[None, None, Some(id)]);
        let odd = if self.prunes { Version::Usual } else { Version::Strict };
        let version = self.choices.one_of(&[Version::Usual, Version::Usual, Version::Renamed, Version::Retyped, odd]);
        let is_there = self.log.state.is_there(&node(id));
        let action = self.choices.below(28);
        self.trace.push(format!("after {}: action {action} {id} {key} {scope:?} {version:?}", self.log.state.revision));
        match action {
            0..=6 => self.set(scope, key),
            7 => self.reset(scope, key),
            8 | 9 => self.roll_back(),
            10 => self.resume(),
            11..=13 => self.deploy(id, version)?,
            14 => IDS.into_iter().try_for_each(|id| self.deploy(id, version))?,
            15 => drop(self.processes.remove(id)),
            // The process crashes before it has read its stream.
            16 => {
                self.processes.remove(id);
                Process::spawn(self.log, id, version);
            }
            17 if is_there => fleet::mark_down(self.log, id),
            18 if is_there => {
                fleet::abandon(self.log, id);
                self.model.remove(id, true);
            }
            19 => self.drop_node(id),
            20 => {
                self.processes.clear();
                IDS.into_iter().for_each(|id| self.drop_node(id));
            }
            21 => self.log.restore(),
            22 if self.prunes => {
                let changes = self.log.state.config.changes.keys().map(|id| u64::from(*id)).collect();
                self.log.statement(Kind::Prune(Prune { changes, ..Prune::default() }));
            }
            23..=25 => IDS.into_iter().try_for_each(|id| self.wake(id))?,
            _ => self.wake(id)?,
        }
        Ok(())
    }

    fn set(&mut self, scope: Option<&'static str>, key: &'static str) {
        let has_key =
            |id: &&str| scope.is_none_or(|own| own == *id) && config_row(&self.log.state, &node(id), key).is_some();
        let awaited: BTreeSet<_> = IDS.into_iter().filter(has_key).collect();
        let canary = awaited.first().copied().filter(|_| awaited.len() > 1 && self.choices.below(6) == 0);
        let set = Set { node: scope, canaries: canary.map(|_| 1), enforce: self.choices.below(3) == 0 };
        let value = self.log.state.revision.to_string();
        let Some(change) = set.run(self.log, key, &value) else { return };
        awaited.iter().for_each(|id| self.model.replace_pending(id, key, change));
        let only_for = scope.or(canary);
        self.model.0.push(Statement {
            change,
            key,
            value,
            is_own: scope.is_some(),
            only_for,
            awaited,
            is_accepted: false,
        });
        self.last = Some(change);
    }

    fn reset(&mut self, scope: Option<&'static str>, key: &'static str) {
        // The nodes that a canary holds back would still get its value.
        self.resume();
        if fleet::reset(self.log, scope, key) {
            scope.into_iter().for_each(|id| self.model.replace_pending(id, key, self.log.state.revision.into()));
            self.model.0.retain(|one| one.key != key || (scope.is_some() && !(one.is_own && one.only_for == scope)));
            self.last = None;
        }
    }

    fn roll_back(&mut self) {
        let Some(change) = self.last.take() else { return };
        roll_back(self.log, change);
        if fleet::latest_change(self.log).is_some() {
            self.model.0.retain(|one| one.change != change);
        }
    }

    fn resume(&mut self) {
        for canary in self.model.0.iter_mut().filter(|one| !one.is_own && one.only_for.is_some()) {
            step(self.log, canary.change, ConfigStep::Resume);
            if self.log.state.config.changes.contains_key(&canary.change) {
                canary.only_for = None;
            }
        }
    }

    fn drop_node(&mut self, id: &str) {
        if self.log.state.is_there(&node(id)) {
            self.log.apply(Command::RemoveNode { at_us: 0, node: node(id) });
            self.model.remove(id, false);
        }
    }

    fn deploy(&mut self, id: &'static str, version: Version) -> Result<(), String> {
        let initial = self.log.state.initial_values(&node(id), version.keys().into());
        let process = Process::spawn(self.log, id, version);
        for key in version.keys().into_iter().filter(|_| version == Version::Usual) {
            let value = initial.iter().find(|one| one.key == key).and_then(|one| one.value.plain()).unwrap_or(DEFAULT);
            if value != self.model.value(&process, key) {
                return Err(format!("{id} starts with {key} = {value}: {:?}", self.model));
            }
        }
        self.processes.insert(id, process);
        self.wake(id)
    }

    fn wake(&mut self, id: &str) -> Result<(), String> {
        let Some(process) = self.processes.get_mut(id) else { return Ok(()) };
        if self.log.state.nodes[&node(id)].status == NodeStatus::Down {
            process.push(self.log);
        }
        process.follow(self.log).iter().for_each(|report| self.model.report(id, report));
        for key in process.version.keys() {
            let expected = self.model.value(process, key);
            if process.get(key) != expected || (expected != DEFAULT && process.resets.iter().any(|reset| reset == key))
            {
                return Err(format!("{key} should be {expected}: {process:?} {:?}", self.model));
            }
        }
        process.resets.clear();
        let state = &self.log.state;
        let open = state.config.open_targets().iter().filter(|(setting, _)| setting.node == node(id));
        for (setting, change) in open.filter(|_| state.apply_rules().keeps_service_values()) {
            if state.target(*change, setting).unwrap().state == TargetState::Pending {
                return Err(format!("change {change} would wait forever for {setting:?}: {:?}", self.model));
            }
        }
        Ok(())
    }
}

fn run_at(level: FeatureLevel, seed: u64) -> Result<(), String> {
    History::run(&mut Recorder::unrecorded(level), seed, STEPS)
}

#[test]
fn every_process_ends_with_the_values_of_the_model() {
    let number = |name, default: u64| std::env::var(name).map_or(default, |number| number.parse().unwrap());
    let first = number("UNUM_SEED", 0);
    let seeds = first..first + number("UNUM_HISTORIES", 500);
    let failures = seeds.filter_map(|seed| Some(format!("seed {seed}: {}", run_at(FeatureLevel::V5, seed).err()?)));
    let failures: Vec<_> = failures.take(5).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// In these histories, a canary's value is pruned beneath newer ones, which are then rolled back or rejected.
#[test]
fn value_of_a_canary_outlasts_pruning() {
    for seed in [51_564, 71_554, 71_626, 88_050, 97_914] {
        assert_eq!(run_at(FeatureLevel::V5, seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn rules_of_level_4_lose_values() {
    let failed = (0..50).filter(|seed| run_at(FeatureLevel::V4, *seed).is_err()).count();
    assert!(failed >= 10, "only {failed} histories failed");
}
