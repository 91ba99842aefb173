//! Chooses the nodes that the changed nodes of each class are compared with.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use unum_proto::model::NodeKey;

use super::plan::{Class, Role};

/// The maximum number of comparison nodes per class.
const CONTROLS_MAX: usize = 10;

/// The comparison nodes of one class.
#[derive(Debug, Clone, Default)]
pub(super) struct Controls {
    pub(super) nodes: Vec<NodeKey>,
    /// Whether they are unchanged, wait for a later stage, and have the class's role. Only the best rank is chosen.
    rank: (bool, bool, bool),
}

impl Controls {
    /// Whether no unchanged node remains, so that these are nodes of earlier stages. They can turn a rollback into a
    /// pause, but never excuse a regression.
    pub(super) fn are_changed(&self) -> bool {
        !self.rank.0
    }
}

/// Each candidate comes with its role, and with how its stage compares to the current one if it is in the rollout.
pub(super) fn choose<'a>(
    candidates: impl Iterator<Item = (&'a NodeKey, Role, Option<Ordering>)>,
) -> BTreeMap<Class, Controls> {
    let mut chosen = BTreeMap::<Class, Controls>::new();
    for (node, own_role, stage) in candidates.filter(|(.., stage)| *stage != Some(Ordering::Equal)) {
        for role in [Role::Standby, Role::Primary] {
            let rank = (stage != Some(Ordering::Less), stage == Some(Ordering::Greater), role == own_role);
            let controls = chosen.entry((node.node_type.clone(), role)).or_default();
            if rank > controls.rank {
                *controls = Controls { nodes: Vec::new(), rank };
            }
            if rank == controls.rank && controls.nodes.len() < CONTROLS_MAX {
                controls.nodes.push(node.clone());
            }
        }
    }
    chosen
}
