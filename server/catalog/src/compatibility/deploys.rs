//! Recorded workloads that mix configuration statements with deploys, restarts and removals.
//!
//! The steps are pseudorandom, so that the log also has combinations that no other workload lists. Many are refused.

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, Push};
use xxhash_rust::xxh3::xxh3_64;

use super::access::{by, create, grant};
use super::config::{proposal, publish, set, step};
use super::recorder::{Recorder, Workload, node};
use super::transactions;
use crate::Command;
use crate::access::{Kind, Privilege, Scope};
use crate::change::{CatalogChange, Nodes};
use crate::settings::{Assignment, CHANGES_MAX, ConfigIntent, ConfigStep};

pub(super) const WORKLOADS: &[Workload] = &[|log| mix(log, &["a"]), |log| mix(log, &["a", "b", "c"])];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[old_enforced_change];

const STEPS: usize = 700;

/// The number of choices made so far.
pub(super) struct Choices(pub(super) u64);

impl Choices {
    pub(super) fn below(&mut self, count: usize) -> usize {
        self.0 += 1;
        (xxh3_64(&self.0.to_le_bytes()) % count as u64) as usize
    }

    pub(super) fn one_of<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }
}

fn mix(log: &mut Recorder, ids: &[&str]) {
    log.change(create(Kind::User, "ann"));
    log.change(grant(&[Privilege::Config(Scope::Node(node("a")))], "", "ann"));
    let choices = &mut Choices(0);
    for _ in 0..STEPS {
        let id = choices.one_of(ids);
        match choices.below(16) {
            0 => log.apply(Command::RemoveOwnNode { at_us: 0, node: node(id), epoch: log.state.last_epoch(&node(id)) }),
            1 => start(log, id, choices.one_of(&[["renamed", "1", "integer"], ["k", "true", "boolean"]])),
            2..=4 => start(log, id, ["k", "1", "integer"]),
            5 => answer(log, id, &ConfigOutcome::Rejected("range".into())),
            6..=9 => answer(log, id, &ConfigOutcome::Applied),
            10 => step(log, latest_change(log), choices.one_of(&[ConfigStep::Resume, ConfigStep::Cancel])),
            _ => {
                let command = statement(log, choices, ids);
                log.apply(if choices.below(4) == 0 { by("ann", command) } else { command });
            }
        }
    }
    let accepted = log.state.config.changes.len();
    assert!(accepted >= 30, "only {accepted} changes were accepted");
}

fn start(log: &mut Recorder, id: &str, setting: [&str; 3]) {
    log.send(Push { epoch: log.state.last_epoch(&node(id)) + 1, ..log.next_push(id, Vec::new()) });
    publish(log, id, &[setting]);
}

fn answer(log: &mut Recorder, id: &str, outcome: &ConfigOutcome) {
    for desired in log.state.current_values(&node(id)) {
        if *outcome == ConfigOutcome::Applied {
            publish(log, id, &[["k", &String::from(desired.value), "integer"]]);
        }
        let reports = vec![ConfigReport::new(desired.change, "k".into(), outcome.clone(), desired.attempts + 1)];
        log.apply(Command::ReportConfig { at_us: 0, node: node(id), reports });
    }
}

fn latest_change(log: &Recorder) -> ChangeId {
    log.state.config.changes.keys().max().copied().unwrap_or(0.into())
}

fn statement(log: &Recorder, choices: &mut Choices, ids: &[&str]) -> Command {
    let id = choices.one_of(ids);
    match choices.below(6) {
        0 => proposal(log, ConfigIntent::Rollback { of: latest_change(log) }),
        1 => {
            let nodes = choices.one_of(&[Nodes::Named(id.into()), Nodes::OfType("db".into()), Nodes::All]);
            log.keyed(CatalogChange::ForgetSetting { nodes, key: "k".into() })
        }
        2 => proposal(log, assignment(log, choices, &[id])),
        _ => proposal(log, assignment(log, choices, ids).for_types()),
    }
}

fn assignment(log: &Recorder, choices: &mut Choices, ids: &[&str]) -> ConfigIntent {
    let nodes = ids.iter().map(|id| node(id)).filter(|node| log.state.is_there(node)).collect();
    ConfigIntent::Set {
        assignments: vec![Assignment { key: "k".into(), value: choices.one_of(&["1", "2", "3"]).into(), nodes }],
        seen: log.state.config.version,
        canaries: choices.one_of(&[None, None, None, Some(1)]),
        if_revision: None,
        enforce: choices.below(3) == 0,
    }
}

/// A value is edited by hand after its change has left the list of recent changes.
fn old_enforced_change(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| publish(log, id, &[["k", "1", "integer"]]));
    let enforced = transactions::enforce(log, "a", "2");
    transactions::accept(log, "a", enforced, "2");
    for _ in 0..=CHANGES_MAX {
        set(log, &["b"], "k", "1");
    }
    transactions::publish(log, "a", "3", Some("3"));
}
