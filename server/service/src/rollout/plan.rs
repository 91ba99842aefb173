//! Divides a change's nodes into stages.
//!
//! A node tests a setting only for nodes of its own type and role, so the stage sizes apply to each such class.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::settings::rollout::STAGES_MAX;
use unum_catalog::settings::{Target, config_row};
use unum_catalog::tables::pushed_rows::rows;
use unum_catalog::{NodeStatus, State};
use unum_proto::model::{ChangeId, NodeKey, NodeName, ValueRef};
use unum_proto::stored::RolloutStage;
use unum_sql::Application;
use unum_sql::configure::Canary;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Standby,
    /// Any node that does not replicate from another.
    Primary,
}

impl Role {
    pub(super) fn of(state: &State, node: &NodeKey) -> Self {
        // A primary can have a logical subscription.
        let is_standby_link = |[role, link]: [ValueRef<'_>; 2]| {
            role == ValueRef::Text("replica")
                && !matches!(link, ValueRef::Text(text) if text.starts_with("subscription "))
        };
        let replicates = rows(state, node, "replication", ["role", "state"]).any(is_standby_link);
        if replicates { Self::Standby } else { Self::Primary }
    }
}

/// A node type and a role.
pub(super) type Class = (NodeName, Role);

/// The stages for `nodes`, which the drafted change `change` targets. `busy` has the programs with traffic.
pub(crate) fn stages(
    application: &dyn Application,
    state: &State,
    change: ChangeId,
    (nodes, busy): (&BTreeSet<&NodeKey>, &BTreeSet<NodeKey>),
    sizes: &[Canary],
) -> Vec<RolloutStage> {
    let mut nodes: Vec<_> = nodes.iter().map(|node| (*node, Role::of(state, node))).collect();
    let targets = || state.config.targets.get(&change).into_iter().flatten();
    // A node that only has to persist its running value would be a canary that tests nothing.
    let changing: BTreeSet<&NodeKey> = targets()
        .filter(|(setting, target)| {
            config_row(state, &setting.node, &setting.key).and_then(|row| row.has(&target.value)) != Some(true)
        })
        .map(|(setting, _)| &setting.node)
        .collect();

    // Busy programs are drawn at random, so that the verdict has no bias. A preview must give the same draw.
    let values = BTreeSet::from_iter(targets().map(|(setting, target)| (&setting.key, target.value.plain())));
    let seed = xxh3_64(format!("{values:?}").as_bytes());
    nodes.sort_by_cached_key(|(node, _)| {
        let is_up = state.nodes.get(*node).is_some_and(|node| node.status == NodeStatus::Up);
        let lot = busy.contains(*node).then(|| xxh3_64_with_seed(node.to_string().as_bytes(), seed));
        (!changing.contains(*node), !is_up, lot.is_none(), lot)
    });

    let directions: BTreeSet<_> = targets()
        .filter(|(setting, _)| application.is_standby_limit(state, setting))
        .filter_map(|(_, target)| direction(target))
        .collect();
    let is_lowered = directions.contains(&Ordering::Less) && !directions.contains(&Ordering::Greater);
    let stage = |nodes: Vec<&NodeKey>| RolloutStage {
        nodes: nodes.iter().map(ToString::to_string).collect(),
        ..RolloutStage::default()
    };
    divide(&nodes, sizes, if is_lowered { Role::Primary } else { Role::Standby }).into_iter().map(stage).collect()
}

/// How the new value of a numeric setting compares with the old one.
fn direction(target: &Target) -> Option<Ordering> {
    let number = |text: Option<&str>| text?.trim().parse::<u64>().ok();
    Some(number(target.value.plain())?.cmp(&number(target.old.as_deref())?))
}

/// Takes each class's nodes in the given order, and finishes the role `first` before the other one starts.
///
/// Node types share their stages, except that each type's primary canaries have their own. A harmful change then stops
/// at the primaries of one type.
pub(super) fn divide<'a>(nodes: &[(&'a NodeKey, Role)], sizes: &[Canary], first: Role) -> Vec<Vec<&'a NodeKey>> {
    let mut classes = BTreeMap::<Class, Vec<&'a NodeKey>>::new();
    for (node, role) in nodes.iter().copied() {
        classes.entry((node.node_type.clone(), role)).or_default().push(node);
    }
    let mut ordered = BTreeMap::<(bool, usize, Option<NodeName>), Draft<'a>>::new();
    for ((node_type, role), nodes) in classes {
        let ends: BTreeSet<_> = sizes.iter().map(|size| (size.of(nodes.len()) as usize).min(nodes.len())).collect();
        let mut start = 0;
        for (step, end) in ends.into_iter().enumerate() {
            let kind = (role, step == 0);
            let position = (role != first, step, (kind == (Role::Primary, true)).then(|| node_type.clone()));
            let stage = ordered.entry(position).or_insert_with(|| Draft { kind, nodes: Vec::new() });
            stage.nodes.extend_from_slice(&nodes[start..end]);
            start = end;
        }
    }
    let mut stages: Vec<_> = ordered.into_values().collect();
    // The number of stages is part of the data format. Merge those that protect least.
    for kind in [(Role::Standby, false), (Role::Primary, false), (Role::Primary, true)] {
        while stages.len() > STAGES_MAX {
            let Some(at) = stages.windows(2).rposition(|pair| pair.iter().all(|one| one.kind == kind)) else { break };
            let later = stages.remove(at + 1);
            stages[at].nodes.extend(later.nodes);
        }
    }
    stages.into_iter().map(|stage| stage.nodes).collect()
}

struct Draft<'a> {
    /// The role of the stage's nodes, and whether they are canaries.
    kind: (Role, bool),
    nodes: Vec<&'a NodeKey>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: [Canary; 3] = [Canary::Nodes(1), Canary::Percent(25), Canary::Percent(100)];

    /// Takes the number of standbys and primaries of each type. Describes a stage by the type and role of its nodes.
    fn planned(fleet: &[(&str, usize, usize)], sizes: &[Canary], first: Role) -> Vec<String> {
        let mut nodes = Vec::new();
        for (node_type, standbys, primaries) in fleet.iter().copied() {
            for (role, letter, count) in [(Role::Standby, 's', standbys), (Role::Primary, 'p', primaries)] {
                nodes.extend((0..count).map(|n| (NodeKey::parse(node_type, &format!("{letter}{n}")).unwrap(), role)));
            }
        }
        let nodes: Vec<_> = nodes.iter().map(|(node, role)| (node, *role)).collect();
        let describe = |stage: Vec<&NodeKey>| {
            let mut counts = BTreeMap::<String, usize>::new();
            for node in stage {
                *counts.entry(format!("{}{}", node.node_type, &node.id.as_str()[..1])).or_default() += 1;
            }
            counts.iter().map(|(class, count)| format!("{count}{class}")).collect::<Vec<_>>().join(" ")
        };
        divide(&nodes, sizes, first).into_iter().map(describe).collect()
    }

    #[test]
    fn standbys_do_not_use_up_the_small_sizes() {
        assert_eq!(planned(&[("a", 3, 3)], &MANUAL, Role::Standby), ["1as", "2as", "1ap", "2ap"]);
        assert_eq!(planned(&[("a", 3, 3)], &MANUAL, Role::Primary), ["1ap", "2ap", "1as", "2as"]);
        assert_eq!(planned(&[("a", 0, 6)], &MANUAL, Role::Standby), ["1ap", "1ap", "4ap"]);
        assert_eq!(planned(&[("a", 0, 1)], &[Canary::Nodes(5), Canary::Percent(100)], Role::Standby), ["1ap"]);
    }

    #[test]
    fn each_type_has_its_own_stage_for_its_first_primary() {
        let stages = planned(&[("a", 1, 3), ("b", 2, 8)], &MANUAL, Role::Standby);
        assert_eq!(stages, ["1as 1bs", "1bs", "1ap", "1bp", "2ap 1bp", "6bp"]);
    }

    #[test]
    fn excess_stages_are_merged_and_canaries_last() {
        let sizes: Vec<_> = (1..=8).map(Canary::Nodes).chain([Canary::Percent(100)]).collect();
        let stages = planned(&[("a", 20, 20)], &sizes, Role::Standby);
        assert_eq!(stages, ["1as", "19as", "1ap", "1ap", "1ap", "1ap", "1ap", "1ap", "1ap", "13ap"]);

        let types = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"].map(|name| (name, 0, 2));
        let stages = planned(&types, &MANUAL, Role::Standby);
        assert_eq!((stages.len(), stages[0].as_str(), stages[8].as_str()), (STAGES_MAX, "1ap", "1ip 1jp 1kp"));
    }
}
