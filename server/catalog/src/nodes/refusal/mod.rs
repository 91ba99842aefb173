//! Why a table was left out of a push, and how the catalog stores that.
//!
//! At feature level 1, `apply` adds the reason's text to the node's record. From level 2 on it stores a code in a
//! separate record. Reasons that arrive inside a command are opaque text at every level.

pub(crate) mod wording;

use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::{NodeKey, TableName, TableRefusal};
use unum_proto::stored::{Refusal, RefusalCode, Refusals};
use unum_proto::stored_text;

use crate::encoding::codec::Text;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::{Node, State, replay};

record_map! {
    /// The tables that `apply` left out of each node's last push.
    pub(crate) struct NodeRefusals(RecordMap<b'q', NodeKey, Refusals, Text>);
    invariants: check_refusals
}

/// Whether `apply` added this entry for an outdated table; see `tables::marks`.
pub(crate) fn is_mark(refusal: &TableRefusal) -> bool {
    stored_text::is_not_updated(&refusal.why)
}

/// A refusal of `table`, with the arguments that the storage `.proto` lists for the code.
pub(crate) fn refusal(table: &TableName, code: RefusalCode, arguments: &[u64]) -> Refusal {
    Refusal { table: table.to_string(), code: code.into(), arguments: arguments.to_vec() }
}

/// Merges text refusals and coded refusals into one list of text refusals.
pub(crate) fn as_text(node: &NodeKey, texts: &[TableRefusal], coded: &[Refusal]) -> Vec<TableRefusal> {
    texts.iter().cloned().chain(coded.iter().map(|refusal| wording::fill(wording::template, node, refusal))).collect()
}

impl State {
    /// All tables that were left out of a node's last push.
    pub fn refusals_of(&self, node: &Node) -> Vec<TableRefusal> {
        let key = &node.description.key;
        as_text(key, &node.refused, self.coded_refusals(key))
    }

    pub(crate) fn coded_refusals(&self, node: &NodeKey) -> &[Refusal] {
        self.refusals.get(node).map_or(&[], |record| &record.refusals)
    }

    /// Stores the refusals from `apply`: as text in `node` at feature level 1, and as codes at later levels. The caller
    /// then stores `node`.
    pub(crate) fn store_refusals(&mut self, node: &mut Node, refusals: Vec<Refusal>) {
        let key = &node.description.key;
        if !self.apply_rules().stores_refusals_as_codes() {
            let template = if planted(Bug::RewordRefusal) { wording::template } else { replay::refusals::template };
            node.refused.extend(refusals.iter().map(|refusal| wording::fill(template, key, refusal)));
            return;
        }
        self.refusals.put(key.clone(), (!refusals.is_empty()).then_some(Refusals { refusals }));
    }

    pub(super) fn remove_refusals(&mut self, node: &NodeKey) {
        self.refusals.put(node.clone(), None);
    }
}

fn check_refusals(state: &State) -> Result<(), String> {
    ensure(state.refusals.keys().all(|node| state.nodes.contains_key(node)), "a refusal has a node")
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::model::Push;
    use unum_proto::model::{DataType, NodeDescription, Part, PushOutcome, TableSchema, TableSnapshot};

    use super::*;
    use crate::{Command, LivenessChange, NodeStatus, Outcome};

    fn key() -> NodeKey {
        NodeKey::parse("db", "a").unwrap()
    }

    /// Pushes the last part of table `t`, and a table that validation has refused with the text `why`.
    fn push(state: &mut State, sequence: u64, number: u32, why: &str) -> (bool, Vec<TableRefusal>) {
        let schema = TableSchema::of("t", &[("v", DataType::Int64, "")]).unwrap();
        let mut table = TableSnapshot::new(schema.into(), Vec::new(), 1);
        table.placement.part = Some(Part { number, is_last: true });
        let push = Push::new(NodeDescription::new(key()), 1, sequence, vec![table]).unwrap();
        let pushes = vec![state.stamp(Push { refused: vec![TableRefusal::new("u", why)], ..push })];
        let Outcome::Pushes(mut outcomes) = apply(state, Command::Pushes { received_at_us: 1, pushes }) else {
            panic!()
        };
        match outcomes.remove(0) {
            PushOutcome::Accepted { duplicate, refused, .. } => (duplicate, refused),
            other => panic!("{other:?}"),
        }
    }

    fn apply(state: &mut State, command: Command) -> Outcome {
        let outcome = state.apply(state.revision + 1, command).outcome;
        state.check_invariants().unwrap();
        outcome
    }

    #[test]
    fn feature_level_2_stores_refusals_as_codes_and_recognizes_a_reworded_retry() {
        let (mut state, record) = (State::default(), format!("q/{}", key()).into_bytes());
        push(&mut state, 1, 3, "old wording");
        let refused = state.nodes[&key()].refused.clone();
        assert!(refused.len() == 2 && state.record(&record).is_none());
        apply(&mut state, Command::SetLevel { at_us: 1, level: FeatureLevel::V2 });
        assert_eq!(push(&mut state, 1, 3, "old wording"), (true, refused));

        let (is_duplicate, refused) = push(&mut state, 2, 3, "old wording");
        assert!(!is_duplicate && refused[1].why.starts_with("received part 3 of table t"), "{refused:?}");
        assert_eq!(push(&mut state, 2, 3, "new wording"), (true, refused));
        assert_eq!(state.nodes[&key()].refused.len(), 1);
        assert_eq!(state.record(&record).unwrap(), [3, 0x0a, 9, 0x0a, 1, b't', 0x10, 6, 0x1a, 2, 3, 1]);

        push(&mut state, 3, 1, "");
        assert!(state.record(&record).is_none());
        push(&mut state, 4, 3, "");
        let silences = vec![LivenessChange { node: key(), epoch: 1, sequence: 4, status: NodeStatus::Down }];
        apply(&mut state, Command::Silences { at_us: 1, silences });
        apply(&mut state, Command::Reap { at_us: 2, before_us: 2, nodes: vec![key()] });
        assert!(state.record(&record).is_none());
    }
}
