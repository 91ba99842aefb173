//! What the last step of a rollout adds to its reason: harm that a rollback cannot undo, and nodes that the rollout left out.

use std::collections::BTreeSet;

use unum_catalog::settings::{Setting, TargetState, config_row};
use unum_proto::model::NodeKey;

use super::compare::Comparison;
use super::stage::Stage;

const NODES_NAMED_MAX: usize = 3;

/// The unusual failures on the changed nodes since the stage began.
#[derive(Default)]
pub(super) struct Lost {
    evicted_keys: f64,
    failures: f64,
    nodes: Vec<String>,
}

impl Lost {
    pub(super) fn add<'a>(&mut self, node: &NodeKey, losses: impl Iterator<Item = Comparison<'a>>) {
        let (mut evicted_keys, mut failures) = (0.0_f64, 0.0_f64);
        // Several counters can count the same failure, so take the highest.
        for loss in losses {
            let highest = if loss.measure.is_eviction() { &mut evicted_keys } else { &mut failures };
            *highest = f64::max(*highest, loss.total);
        }
        if evicted_keys + failures > 0.0 {
            self.evicted_keys += evicted_keys;
            self.failures += failures;
            self.nodes.push(node.to_string());
        }
    }

    /// The counts are lower bounds, because the losses continue until the rollback takes effect.
    pub(super) fn note(&self) -> Option<String> {
        let counts = [(self.evicted_keys, "evicted keys"), (self.failures, "failed requests or connections")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0.0);
        let counts: Vec<_> = counts.map(|(count, what)| format!("at least {count:.0} {what}")).collect();
        let (counts, nodes) = (counts.join(" and "), abbreviate_nodes(&self.nodes));
        (!self.nodes.is_empty()).then(|| format!("the rollback cannot undo {counts} on {nodes}"))
    }
}

/// Names the nodes that have a changed setting and type, but published their settings only after the rollout began.
pub(super) fn left_out(stage: &Stage<'_>) -> Option<String> {
    let state = stage.state;
    let targets = state.config.targets.get(&stage.id)?;
    let settings: BTreeSet<_> = targets.keys().map(|setting| (&setting.node.node_type, &setting.key)).collect();
    let is_left_out = |node: &NodeKey, key: &str| {
        let target = targets.get(&Setting::new(node, key));
        // A node that was removed and has returned has a cancelled target.
        target.is_none_or(|target| matches!(target.state, TargetState::Cancelled(_)))
            && config_row(state, node, key).is_some()
    };
    let mut nodes = Vec::new();
    for (node, since) in &state.config.since {
        if since.revision > u64::from(stage.id)
            && settings.iter().any(|(node_type, key)| **node_type == node.node_type && is_left_out(node, key))
        {
            nodes.push(node.to_string());
        }
    }
    let names = abbreviate_nodes(&nodes);
    (!nodes.is_empty()).then(|| format!("the rollout left out {names}, which joined after it began; see config_drift"))
}

pub(crate) fn abbreviate_nodes(nodes: &[String]) -> String {
    match nodes.split_at(nodes.len().min(NODES_NAMED_MAX)) {
        (all, []) => all.join(", "),
        (named, rest) => format!("{} and {} more", named.join(", "), rest.len()),
    }
}
