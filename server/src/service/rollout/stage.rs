//! The nodes of a rollout as of its current stage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use unum_catalog::config::{Setting, Target, TargetState};
use unum_catalog::{NodeStatus, State};
use unum_proto::model::{ChangeId, ConfigOutcome, NodeKey, NodeName};
use unum_proto::stored::{Rollout, RolloutStage};

/// The maximum number of comparison nodes per node type.
const CONTROLS_MAX: usize = 10;

pub(super) struct Stage<'a> {
    pub(super) state: &'a State,
    pub(super) id: ChangeId,
    pub(super) rollout: &'a Rollout,
    /// The stage index of each node that still exists.
    indexes: BTreeMap<&'a NodeKey, u32>,
    /// The comparison nodes by type. Choosing them scans all nodes.
    controls: OnceLock<BTreeMap<NodeName, Vec<NodeKey>>>,
}

impl<'a> Stage<'a> {
    pub(super) fn of(state: &'a State, id: ChangeId, rollout: &'a Rollout) -> Self {
        let find = |name: &str| {
            let (node_type, id) = name.split_once('/')?;
            let node = state.nodes.get(&NodeKey::parse(node_type, id).ok()?)?;
            (node.status != NodeStatus::Removed).then_some(&node.description.key)
        };
        let mut indexes = BTreeMap::new();
        for (stage, index) in rollout.stages.iter().zip(0..) {
            indexes.extend(stage.nodes.iter().filter_map(|name| Some((find(name)?, index))));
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
    pub(super) fn nodes(&self) -> impl Iterator<Item = &NodeKey> {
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

    pub(super) fn follows_passed_stage(&self) -> bool {
        self.rollout.stages[..self.rollout.stage as usize].iter().any(|stage| !stage.is_forced)
    }

    fn current_targets(&self) -> impl Iterator<Item = &Target> {
        let own = self.targets().filter(|(setting, _)| self.indexes.get(&setting.node) == Some(&self.rollout.stage));
        own.map(|(_, target)| target)
    }

    /// Whether some node of the current stage runs with a new value.
    pub(super) fn has_taken_effect(&self) -> bool {
        self.current_targets().any(|target| target.state == TargetState::Decided(ConfigOutcome::Applied))
    }

    /// The revision of the last report from a node of the current stage.
    pub(super) fn last_report(&self) -> u64 {
        self.current_targets().filter_map(|target| target.reported_at).max().unwrap_or(0)
    }

    /// The changed nodes whose workload is checked for regressions. In the last stage, the nodes of earlier stages
    /// serve as comparison nodes instead.
    pub(super) fn subjects(&self) -> Vec<&'a NodeKey> {
        let (current, stages) = (self.rollout.stage, &self.rollout.stages);
        let first = if current as usize + 1 == stages.len() { current } else { 0 };
        let is_subject = |index: u32| (first..=current).contains(&index) && !stages[index as usize].is_forced;
        self.indexes.iter().filter(|(_, index)| is_subject(**index)).map(|(node, _)| *node).collect()
    }

    /// Nodes of the same type to compare with: those of later stages, else of earlier ones, else those outside the rollout.
    pub(super) fn controls(&self, like: &NodeKey) -> Vec<&'a NodeKey> {
        let chosen = self.controls.get_or_init(|| self.choose_controls()).get(&like.node_type);
        let nodes = chosen.into_iter().flatten().filter_map(|key| self.state.nodes.get(key));
        nodes.map(|node| &node.description.key).collect()
    }

    fn choose_controls(&self) -> BTreeMap<NodeName, Vec<NodeKey>> {
        let subjects: BTreeSet<_> = self.subjects().into_iter().collect();
        let peers =
            self.state.nodes.iter().filter(|(key, node)| node.status == NodeStatus::Up && !subjects.contains(key));
        let peers: Vec<&NodeKey> = peers.map(|(key, _)| key).collect();
        let rank = |node: &NodeKey| self.indexes.get(node).map(|index| *index > self.rollout.stage);
        let choose = |of_type: &[&NodeKey]| {
            let best = of_type.iter().map(|node| rank(node)).max();
            let chosen = of_type.iter().copied().filter(|node| Some(rank(node)) == best).take(CONTROLS_MAX);
            (of_type[0].node_type.clone(), chosen.cloned().collect::<Vec<_>>())
        };
        peers.chunk_by(|a, b| a.node_type == b.node_type).map(choose).collect()
    }
}
