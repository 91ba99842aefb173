//! Property tests that compare the state with a naive model over random histories.
//!
//! Histories include late, duplicate and reordered pushes, pushes from other publishers, multipart uploads, append-only
//! tables, lease acquisition and release, unreachable and removed nodes, and dropped tables. The tests also verify that
//! a state restored from its records behaves like the original.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use unum_proto::model::{
    DataType, Evidence, Instance, Kept, NodeDescription, NodeKey, Part, Placement, Push, PushOutcome, Registration,
    TableSchema, TableSnapshot,
};

use crate::change::CatalogChange;
use crate::{Command, LivenessChange, NodeStatus, Outcome, StampedPush, State};

/// One generated operation. Names and numbers come from small ranges, so that steps collide.
#[derive(Debug, Clone)]
enum Step {
    Push {
        node: u8,
        epoch: u64,
        sequence: u64,
        value: i64,
        wide: bool,
        place: Place,
    },
    Silence {
        node: u8,
        epoch: u64,
        sequence: u64,
        down: bool,
    },
    /// Reaps all down nodes, or uses a cutoff so early that none qualifies.
    Reap {
        all: bool,
    },
    Remove {
        node: u8,
    },
    /// `late` selects whether the request names a wrong previous epoch. `None` omits the epoch.
    Register {
        node: u8,
        instance: u8,
        take_over: bool,
        late: Option<bool>,
    },
    Release {
        node: u8,
        epoch: u64,
    },
    Drop {
        key: u8,
    },
}

/// A push's placement: an optional (part number, is last), and whether it appends.
type Place = (Option<(u32, bool)>, bool);

/// The row retention of the append-only table.
const KEPT: usize = 3;

/// A placeholder for the epoch of the node's current lease.
const GIVEN: u64 = 4;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        12 => (0..3u8, 1..=GIVEN, 1..9u64, 0..3i64, any::<bool>(), place()).prop_map(
            |(node, epoch, sequence, value, wide, place)| Step::Push { node, epoch, sequence, value, wide, place }
        ),
        1 => (0..3u8, 1..4u64, 1..5u64, any::<bool>())
            .prop_map(|(node, epoch, sequence, down)| Step::Silence { node, epoch, sequence, down }),
        1 => (0..3u8).prop_map(|node| Step::Remove { node }),
        1 => any::<bool>().prop_map(|all| Step::Reap { all }),
        2 => (0..3u8, 0..2u8, any::<bool>(), any::<Option<bool>>())
            .prop_map(|(node, instance, take_over, late)| Step::Register { node, instance, take_over, late }),
        1 => (0..3u8, 1..=GIVEN).prop_map(|(node, epoch)| Step::Release { node, epoch }),
        1 => (0..3u8).prop_map(|key| Step::Drop { key }),
    ];
    proptest::collection::vec(step, 1..60)
}

fn place() -> impl Strategy<Value = Place> {
    let part = prop_oneof![2 => Just(None), 3 => (1..4u32, any::<bool>()).prop_map(Some)];
    (part, any::<bool>())
}

fn key(node: u8) -> NodeKey {
    NodeKey::parse("test", &format!("n{node}")).unwrap()
}

fn command(step: &Step, model: &Model) -> Command {
    match *step {
        Step::Push { node, epoch, sequence, value, wide, place: (part, added) } => {
            let epoch = model.epoch(node, epoch);
            let columns: &[(&str, DataType, &str)] = &[("value", DataType::Int64, ""), ("extra", DataType::Text, "")];
            let (columns, row) = match wide {
                true => (columns, vec![value.into(), "x".into()]),
                false => (&columns[..1], vec![value.into()]),
            };
            let schema = TableSchema::of("counter", columns).unwrap();
            let part = part.map(|(number, is_last)| Part { number, is_last });
            let added = added.then_some(Kept { rows: KEPT as u64, ..Kept::ALL });
            let placement = Placement { part, added };
            let table = TableSnapshot { placement, ..TableSnapshot::new(schema.into(), vec![row], 0) };
            let push = Push::new(NodeDescription::new(key(node)), epoch, sequence, vec![table]).unwrap();
            Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] }
        }
        Step::Silence { node, epoch, sequence, down } => {
            let status = if down { NodeStatus::Down } else { NodeStatus::Stale };
            Command::Silences { at_us: 2, silences: vec![LivenessChange { node: key(node), epoch, sequence, status }] }
        }
        Step::Remove { node } => Command::RemoveNode { at_us: 3, node: key(node) },
        Step::Reap { all } => {
            Command::Reap { at_us: 3, before_us: if all { 3 } else { 0 }, nodes: (0..3).map(key).collect() }
        }
        Step::Register { node, instance, take_over, late } => {
            let instance = Instance::new(format!("i{instance}"), Evidence::default()).unwrap();
            let after = late.map(|late| model.last_epoch(node) + u64::from(late));
            Command::Register { at_us: 5, registration: Registration { node: key(node), instance, take_over, after } }
        }
        Step::Release { node, epoch } => {
            Command::Release { at_us: 5, node: key(node), epoch: model.epoch(node, epoch) }
        }
        Step::Drop { key } => {
            let change = CatalogChange::DropTable { table: "counter".parse().unwrap(), if_exists: true };
            Command::Change { at_us: 4, change_key: format!("k{key}"), change }
        }
    }
}

/// A node in the model, as of its last applied push.
#[derive(Debug, Clone)]
struct Known {
    push: (u64, u64, i64, bool, Place),
    /// Whether its table was refused.
    refused: bool,
    revision: u64,
    status: NodeStatus,
    /// `None` if the node has no visible table, for example after a drop.
    rows: Option<Vec<i64>>,
}

/// The reference model of the catalog.
#[derive(Debug, Default)]
struct Model {
    nodes: BTreeMap<u8, Known>,
    /// Each node's lease: (epoch, instance, released).
    publishers: BTreeMap<u8, (u64, u8, bool)>,
    changed: BTreeSet<u8>,
    is_table: bool,
    /// Each node's unfinished upload: its epoch and one row per part.
    parts: BTreeMap<u8, (u64, Vec<i64>)>,
}

impl Model {
    fn epoch(&self, node: u8, epoch: u64) -> u64 {
        if epoch == GIVEN { self.publishers.get(&node).map_or(GIVEN, |(given, ..)| *given) } else { epoch }
    }

    fn last_epoch(&self, node: u8) -> u64 {
        let pushed = self.nodes.get(&node).map_or(0, |pushed| pushed.push.0);
        pushed.max(self.publishers.get(&node).map_or(0, |(epoch, ..)| *epoch))
    }

    /// Returns the new epoch, or `None` if another live publisher holds the lease.
    fn register(&mut self, revision: u64, node: u8, instance: u8, take_over: bool) -> Option<u64> {
        let pushed = self.nodes.get(&node);
        let known = self.publishers.get(&node).copied();
        if let Some((epoch, holder, released)) = known {
            let silent = pushed.is_some_and(|pushed| pushed.push.0 == epoch && pushed.status != NodeStatus::Up);
            if holder != instance && !released && !silent && !take_over {
                return None;
            }
        }
        let epoch = revision.max(self.last_epoch(node) + 1);
        self.publishers.insert(node, (epoch, instance, false));
        self.parts.remove(&node);
        Some(epoch)
    }
}

/// The revision of an accepted push, whether it was a repetition, and whether its table was refused.
type Accepted = (u64, bool, bool);

/// A node's visible rows after an accepted push.
fn placed(
    parts: &mut BTreeMap<u8, (u64, Vec<i64>)>,
    (node, epoch): (u8, u64),
    before: Option<Vec<i64>>,
    value: i64,
    (part, added): Place,
) -> Option<Vec<i64>> {
    let mut rows = match part {
        Some((2.., _)) => parts.remove(&node).map(|(_, rows)| rows).unwrap_or_default(),
        _ => {
            parts.remove(&node);
            Vec::new()
        }
    };
    rows.push(value);
    if part.is_some_and(|(_, is_last)| !is_last) {
        parts.insert(node, (epoch, rows));
        return before;
    }
    if added {
        let all = [before.unwrap_or_default(), rows].concat();
        return Some(all[all.len().saturating_sub(KEPT)..].to_vec());
    }
    Some(rows)
}

/// Applies a step to the model. Returns the expected outcome if the step is an accepted push.
fn expect(model: &mut Model, revision: u64, step: &Step) -> Option<Accepted> {
    let given = |model: &Model, node, epoch| model.epoch(node, epoch);
    let (epoch_of_step, publisher) = match *step {
        Step::Push { node, epoch, .. } | Step::Release { node, epoch } => {
            (given(model, node, epoch), model.publishers.get(&node).copied())
        }
        _ => (0, None),
    };
    let Model { nodes, publishers, changed, is_table, parts } = model;
    match *step {
        Step::Register { .. } => None,
        Step::Release { node, .. } => {
            if let Some((epoch, instance, _)) = publisher.filter(|(epoch, ..)| *epoch == epoch_of_step) {
                publishers.insert(node, (epoch, instance, true));
                parts.remove(&node);
            }
            None
        }
        Step::Push { node, sequence, value, wide, place, .. } => {
            let epoch = epoch_of_step;
            if publisher.is_some_and(|(given, ..)| given != epoch) {
                return None;
            }
            let push = (epoch, sequence, value, wide, place);
            let accepted = |revision, duplicate, refused| Some((revision, duplicate, refused));
            if let Some(known) = nodes.get(&node) {
                if epoch < known.push.0 || (epoch == known.push.0 && known.status == NodeStatus::Removed) {
                    return None;
                }
                if (epoch, sequence) == (known.push.0, known.push.1) {
                    return if push == known.push { accepted(known.revision, true, known.refused) } else { None };
                }
                if epoch == known.push.0 && sequence < known.push.1 {
                    return None;
                }
            }
            let before = nodes.get(&node).and_then(|known| known.rows.clone());
            let came = parts.get(&node).filter(|(of, _)| *of == epoch).map_or(0, |(_, rows)| rows.len());
            let refused = place.0.is_some_and(|(number, _)| number != 1 && number as usize != came + 1);
            let rows = if refused { before } else { placed(parts, (node, epoch), before, value, place) };
            nodes.insert(node, Known { push, refused, revision, status: NodeStatus::Up, rows });
            *is_table |= !refused;
            accepted(revision, false, refused)
        }
        Step::Silence { node, epoch, sequence, down } => {
            let known = nodes.get_mut(&node)?;
            if (epoch, sequence) == (known.push.0, known.push.1) && known.status != NodeStatus::Removed {
                let status = if down { NodeStatus::Down } else { NodeStatus::Stale };
                if std::mem::replace(&mut known.status, status) != status {
                    parts.remove(&node);
                }
            }
            None
        }
        Step::Remove { node } => {
            // This also frees the lease of a publisher that never pushed.
            publishers.remove(&node);
            if let Some(known) = nodes.get_mut(&node) {
                if known.status != NodeStatus::Removed {
                    parts.remove(&node);
                }
                known.status = NodeStatus::Removed;
                known.rows = None;
            }
            None
        }
        Step::Reap { all } => {
            let down: Vec<u8> =
                nodes.iter().filter(|(_, known)| known.status == NodeStatus::Down).map(|(node, _)| *node).collect();
            for node in down.into_iter().filter(|_| all) {
                nodes.remove(&node);
                publishers.remove(&node);
                parts.remove(&node);
            }
            None
        }
        Step::Drop { key } => {
            if !changed.contains(&key) && *is_table {
                changed.insert(key);
                *is_table = false;
                nodes.values_mut().for_each(|known| known.rows = None);
                parts.clear();
            }
            None
        }
    }
}

proptest! {
    #[test]
    fn state_matches_the_model_before_and_after_a_restore(steps in steps(), cut in any::<prop::sample::Index>()) {
        let cut = cut.index(steps.len());
        let mut state = State::default();
        let mut copy = None;
        let mut model = Model::default();
        for (position, step) in steps.iter().enumerate() {
            if position == cut {
                copy = Some(state.restored());
            }
            let revision = position as u64 + 1;
            let command = command(step, &model);
            let registered = match *step {
                Step::Register { late: Some(true), .. } => None,
                Step::Register { node, instance, take_over, .. } => model.register(revision, node, instance, take_over),
                _ => None,
            };
            let expected = expect(&mut model, revision, step);
            let applied = state.apply(revision, command.clone());
            prop_assert_eq!(state.check_invariants(), Ok(()));
            if let Some(copy) = &mut copy {
                // A replica restored from a snapshot must have the same outcome and hash at every revision.
                let again = copy.apply(revision, command);
                prop_assert_eq!(&again.outcome, &applied.outcome);
                prop_assert_eq!(copy.part(), state.part());
            }
            if let Outcome::Registered(outcome) = &applied.outcome {
                prop_assert_eq!(outcome.as_ref().ok(), registered.as_ref());
            }
            if let Outcome::Pushes(outcomes) = &applied.outcome {
                match (&outcomes[0], expected) {
                    (PushOutcome::Refused { .. }, None) => {}
                    (PushOutcome::Accepted { revision, duplicate, refused, .. }, Some(expected)) => {
                        prop_assert_eq!((*revision, *duplicate, !refused.is_empty()), expected, "{:?}", step)
                    }
                    (outcome, Some(_)) => prop_assert!(false, "{:?} should be accepted: {:?}", step, outcome),
                    (outcome, None) => prop_assert!(false, "{:?} should be rejected: {:?}", step, outcome),
                }
            }
        }
        prop_assert_eq!(state.tables.len(), usize::from(model.is_table));
        for (node, known) in &model.nodes {
            let key = key(*node);
            prop_assert_eq!(state.nodes[&key].status, known.status);
            let rows = state.tables.values().find(|table| table.snapshots.contains_key(&key));
            let rows = rows.map(|table| table.node_rows(&key).map(|row| row.to_row().remove(0)).collect::<Vec<_>>());
            let expected = known.rows.as_ref().map(|rows| rows.iter().map(|row| (*row).into()).collect());
            prop_assert_eq!(rows, expected, "{}", key);
        }
        let unfinished = state.all_unfinished().map(|(_, _, unfinished)| unfinished.pieces().rows() as usize);
        prop_assert_eq!(unfinished.sum::<usize>(), model.parts.values().map(|(_, rows)| rows.len()).sum::<usize>());
    }
}
