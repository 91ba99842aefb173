//! Tests of when a type's value is withdrawn, and of the targets that inheriting nodes leave behind.

use std::ops::Range;

use unum_proto::model::{ChangeId, ConfigOutcome, FeatureLevel, NodeKey};
use unum_proto::stored::TargetDetails;

use super::{Cluster, node};
use crate::settings::{Assignment, ConfigIntent, ConfigRecord, ConfigRecordKey, Setting};
use crate::transition::Transition;
use crate::{Affected, Command};

const LEVEL: &str = "log.level";
const POOL: &str = "pool.size";

/// Nodes that start after the change.
const LATE: [u8; 2] = [98, 99];

/// Sets values for a type whose nodes are `ids`, and then starts the `LATE` nodes.
fn set_for_type(ids: Range<u8>, values: &[(&str, &str)]) -> (Cluster, ChangeId) {
    let mut cluster = Cluster::default();
    for level in 2..=4 {
        cluster.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
    }
    ids.clone().for_each(|id| cluster.push(id, "warn", "4"));
    let nodes: Vec<NodeKey> = ids.map(node).collect();
    let assignments =
        values.iter().map(|&(key, value)| Assignment { key: key.into(), value: value.into(), nodes: nodes.clone() });
    let (assignments, seen) = (assignments.collect(), cluster.state.config.version);
    let wish = ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: false };
    let change = cluster.propose("set", wish.for_types()).unwrap().change;
    LATE.into_iter().for_each(|id| cluster.push(id, "warn", "4"));
    (cluster, change)
}

fn inherited_keys(cluster: &Cluster) -> Vec<String> {
    cluster.state.current_values(&node(LATE[0])).into_iter().map(|value| value.key).collect()
}

fn reject(cluster: &mut Cluster, id: u8, change: ChangeId, attempt: u32) {
    assert_eq!(cluster.report(id, change, LEVEL, ConfigOutcome::Rejected("no".into()), attempt), 1);
}

#[test]
fn type_value_is_withdrawn_with_the_last_rejection_wherever_that_node_sorts() {
    let (start, change) = set_for_type(10..50, &[(LEVEL, "info"), (POOL, "8")]);
    for last in [10, 30, 49] {
        let mut cluster = Cluster { state: start.state.clone(), sequence: start.sequence };
        (10..50).filter(|id| *id != last).for_each(|id| reject(&mut cluster, id, change, 1));
        assert_eq!(inherited_keys(&cluster), [LEVEL, POOL], "node {last} has not answered");
        reject(&mut cluster, last, change, 1);
        assert_eq!(inherited_keys(&cluster), [POOL], "node {last} rejected last");
    }
}

#[test]
fn failed_target_keeps_a_type_value_and_a_cancelled_one_does_not() {
    let (mut cluster, change) = set_for_type(1..4, &[(LEVEL, "info")]);
    cluster.apply(Command::RemoveNode { at_us: 9, node: node(1) });
    cluster.report(3, change, LEVEL, ConfigOutcome::Failed("disk".into()), 1);
    reject(&mut cluster, 2, change, 1);
    assert_eq!(inherited_keys(&cluster), [LEVEL]);
    reject(&mut cluster, 3, change, 2);
    assert!(inherited_keys(&cluster).is_empty());
}

/// A change with `count` targets, all of removed nodes. The first holds the type's value, and the next `warned` have a
/// warning. The records are written directly, because starting and removing so many nodes is slow.
fn change_of_removed_nodes(count: usize, warned: usize) -> (Cluster, ChangeId) {
    let (mut cluster, change) = set_for_type(1..2, &[(LEVEL, "info")]);
    cluster.apply(Command::RemoveNode { at_us: 9, node: node(1) });
    let target = cluster.state.config.targets[&change][&Setting::new(&node(1), LEVEL)].as_ref().clone();
    let affected = &mut Affected::default();
    let mut transition = Transition { state: &mut cluster.state, at_us: 9, by: None, affected };
    for number in 1..count {
        let setting = Setting::new(&NodeKey::parse("tikv", &format!("worker_{number:05}")).unwrap(), LEVEL);
        if number <= warned {
            let details = TargetDetails { warning: Some("slow".into()), ..TargetDetails::default() };
            transition.put_details(change, &setting, details);
        }
        transition.put_config(ConfigRecordKey::Target(change, setting), Some(ConfigRecord::Target(target.clone())));
    }
    (cluster, change)
}

/// Lets a node accept the inherited value, and returns the change's number of targets.
fn join(cluster: &mut Cluster, id: u8, change: ChangeId) -> usize {
    assert_eq!(cluster.report(id, change, LEVEL, ConfigOutcome::Applied, 1), 1);
    cluster.state.config.targets[&change].len()
}

#[test]
fn full_change_drops_1_000_targets_of_removed_nodes_that_have_no_details() {
    let (mut cluster, change) = change_of_removed_nodes(19_999, 1);
    assert_eq!(LATE.map(|id| join(&mut cluster, id, change)), [20_000, 19_001]);
    let first: Vec<&str> = cluster.state.config.targets[&change].keys().take(5).map(|of| of.node.id.as_str()).collect();
    assert_eq!(first, ["tikv_1", "tikv_98", "tikv_99", "worker_00001", "worker_01002"]);
}

#[test]
fn full_change_grows_if_fewer_than_1_000_targets_can_be_dropped() {
    let (mut cluster, change) = change_of_removed_nodes(20_000, 19_000);
    assert_eq!(join(&mut cluster, LATE[0], change), 20_001);
}
