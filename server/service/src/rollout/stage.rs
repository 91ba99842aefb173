//! The nodes of a rollout as of its current stage.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use unum_catalog::settings::{Setting, Target, TargetState};
use unum_catalog::tables::pushed_rows;
use unum_catalog::{NodeStatus, State};
use unum_common::clock;
use unum_proto::model::{ChangeId, ConfigOutcome, NodeKey};
use unum_proto::stored::{Rollout, RolloutStage};

use super::batch::Timeline;
use super::controls::{self, Controls};
use super::plan::{Class, Role};
use super::verdict::Pool;

/// The state of a changed node's stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    Current,
    Passed,
    /// A user has accepted the doubts about the node, so only harm counts.
    Forced,
}

/// A node that runs with a new value. Subjects sort by class, and then those of the current stage first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject {
    pub(super) class: Class,
    pub(super) standing: Standing,
    pub(super) node: NodeKey,
}

pub(super) struct Stage<'a> {
    pub(super) state: &'a State,
    pub(super) id: ChangeId,
    pub(super) rollout: &'a Rollout,
    /// The stage index of each node that still exists.
    indexes: BTreeMap<&'a NodeKey, u32>,
    /// The comparison nodes. Choosing them scans all nodes.
    controls: OnceLock<BTreeMap<Class, Controls>>,
}

/// The node with the name `type/id`, unless it was removed.
fn find<'a>(state: &'a State, name: &str) -> Option<&'a NodeKey> {
    let (node_type, id) = name.split_once('/')?;
    let node = state.nodes.get(&NodeKey::parse(node_type, id).ok()?)?;
    (node.status != NodeStatus::Removed).then_some(&node.description.key)
}

impl<'a> Stage<'a> {
    pub(super) fn of(state: &'a State, id: ChangeId, rollout: &'a Rollout) -> Self {
        let mut indexes = BTreeMap::new();
        for (stage, index) in rollout.stages.iter().zip(0..) {
            indexes.extend(stage.nodes.iter().filter_map(|name| Some((find(state, name)?, index))));
        }
        Self { state, id, rollout, indexes, controls: OnceLock::new() }
    }

    pub(super) fn current(&self) -> &'a RolloutStage {
        &self.rollout.stages[self.rollout.stage as usize]
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = (&'a Setting, &'a Target)> + use<'a> {
        self.state
            .config
            .targets
            .get(&self.id)
            .into_iter()
            .flatten()
            .map(|(setting, target)| (setting, target.as_ref()))
    }

    /// The nodes of all stages.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &'a NodeKey> {
        self.indexes.keys().copied()
    }

    /// The nodes that have reported `outcome`, once for each such setting.
    pub(super) fn nodes_with(&self, outcome: ConfigOutcome) -> impl Iterator<Item = &'a NodeKey> + use<'a> {
        let wanted = TargetState::Decided(outcome);
        self.targets().filter(move |(_, target)| target.state == wanted).map(|(setting, _)| &setting.node)
    }

    /// The stage that changes a node, whether or not it has started.
    pub(super) fn stage_of(&self, node: &NodeKey) -> Option<&'a RolloutStage> {
        self.indexes.get(node).map(|index| &self.rollout.stages[*index as usize])
    }

    pub(super) fn next_nodes(&self) -> impl Iterator<Item = &'a NodeKey> {
        self.indexes.iter().filter(|(_, index)| **index == self.rollout.stage + 1).map(|(node, _)| *node)
    }

    pub(super) fn class_of(&self, node: &NodeKey) -> Class {
        (node.node_type.clone(), Role::of(self.state, node))
    }

    /// The revision of the last report from a node of the current stage.
    pub(super) fn last_report(&self) -> u64 {
        let own = self.targets().filter(|(setting, _)| self.indexes.get(&setting.node) == Some(&self.rollout.stage));
        own.filter_map(|(_, target)| target.reported_at).max().unwrap_or(0)
    }

    /// Whether a node's process or database has started after `at_us`.
    pub(super) fn has_started_since(&self, node: &NodeKey, at_us: i64) -> bool {
        pushed_rows::started_at_us(self.state, node).is_some_and(|started_at_us| started_at_us > at_us)
    }

    /// Whether a node belongs to the first stage.
    pub(super) fn is_canary(&self, node: &NodeKey) -> bool {
        self.indexes.get(node) == Some(&0)
    }

    pub(super) fn bake_us(&self) -> i64 {
        self.rollout.bake_s as i64 * 1_000_000
    }

    /// Whether `time_us` has passed since `since_us`. The leader's clock can jump ahead, so the history must also have
    /// taken the samples that were due meanwhile.
    pub(super) fn has_passed(&self, time_us: i64, since_us: i64) -> bool {
        let history = self.state.history();
        let due = (time_us as u64).saturating_sub(1) / (history.policy().interval_s * 1_000_000);
        let latest = history.latest_id();
        let first_due = history.samples_in((latest + 1).saturating_sub(due)..=latest).next();
        clock::now_us() - since_us >= time_us && first_due.is_none_or(|sample| sample.at_us > since_us)
    }

    /// Whether the current stage began at least `time_us` ago.
    pub(super) fn has_lasted(&self, time_us: i64) -> bool {
        self.current().started_at_us.is_some_and(|at_us| self.has_passed(time_us, at_us))
    }

    /// Returns `None` for a stage that has not started.
    pub(super) fn standing(&self, index: u32) -> Option<Standing> {
        match index.cmp(&self.rollout.stage) {
            Ordering::Greater => None,
            Ordering::Equal => Some(Standing::Current),
            Ordering::Less if self.rollout.stages[index as usize].is_forced => Some(Standing::Forced),
            Ordering::Less => Some(Standing::Passed),
        }
    }

    /// The changed nodes of all stages so far, sorted.
    pub(super) fn subjects(&self) -> Vec<Subject> {
        let subject = |node: &NodeKey| {
            let standing = self.standing(*self.indexes.get(node)?)?;
            Some(Subject { class: self.class_of(node), standing, node: node.clone() })
        };
        let subjects: BTreeSet<_> = self.nodes_with(ConfigOutcome::Applied).filter_map(subject).collect();
        subjects.into_iter().collect()
    }

    pub(super) fn controls(&self) -> &BTreeMap<Class, Controls> {
        self.controls.get_or_init(|| {
            let up = self.state.nodes.iter().filter(|(_, node)| node.status == NodeStatus::Up);
            let order = |node: &NodeKey| self.indexes.get(node).map(|index| index.cmp(&self.rollout.stage));
            controls::choose(up.map(|(node, _)| (node, Role::of(self.state, node), order(node))))
        })
    }

    /// The changed and the unchanged nodes of each class in the current stage, in the order in which they were drawn.
    pub(super) fn pools(&self) -> BTreeMap<Class, Pool> {
        let applied = BTreeSet::from_iter(self.nodes_with(ConfigOutcome::Applied));
        let mut pools = BTreeMap::<Class, Pool>::new();
        for (node, _) in self.indexes.iter().filter(|(_, index)| **index == self.rollout.stage) {
            pools.entry(self.class_of(node)).or_default();
        }
        for (stage, index) in self.rollout.stages.iter().zip(0..) {
            for node in stage.nodes.iter().filter_map(|name| find(self.state, name)) {
                let Some(pool) = pools.get_mut(&self.class_of(node)) else { continue };
                if index > self.rollout.stage {
                    pool.unchanged.push(node.clone());
                } else if applied.contains(node) {
                    pool.changed.push(node.clone());
                }
            }
        }
        pools
    }

    pub(super) fn timeline(&self) -> Timeline {
        let (history, current, reference) = (self.state.history(), self.current(), self.rollout.reference_sample);
        let (latest, last_report) = (history.latest_id(), self.last_report());
        let started_at_us = current.started_at_us.unwrap_or_default();
        // Search only before the bake, because the leader's clock can go backwards.
        let mut earlier = history.samples_in(reference..=current.first_sample.map_or(latest, |first| first - 1));
        let start = earlier.rfind(|sample| sample.at_us <= started_at_us).map_or(reference, |sample| sample.id);
        // The bake waits for all nodes of the stage, but those that have the value are judged meanwhile.
        let reported = history.samples_in(start + 1..=latest).find(|sample| sample.revision > last_report);
        let settled = current.first_sample.or(reported.map(|sample| sample.id)).unwrap_or(latest).min(latest);
        let has_restarted = |node: &NodeKey| self.has_started_since(node, started_at_us);
        Timeline {
            oldest: history.samples().next().map_or(1, |sample| sample.id),
            reference,
            start,
            settled,
            latest,
            interval_s: history.policy().interval_s,
            bake_s: self.rollout.bake_s,
            has_restarts: self.nodes_with(ConfigOutcome::NeedsRestart).next().is_some()
                || self.nodes_with(ConfigOutcome::Applied).any(has_restarted),
        }
    }
}
