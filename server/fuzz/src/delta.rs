//! Fuzz target for deltas, from the message that a publisher sends to the rows that the catalog stores.
//!
//! The first piece of an input is the operations, and the others are the values of each column. Whatever the catalog
//! accepts must be readable and survive a Raft snapshot, and must not depend on the layout of the stored rows.

use std::sync::LazyLock;

use prost::Message;
use unum_catalog::tables::columnar::local_batch;
use unum_catalog::{Command, Proposal, StampedPush, State};
use unum_proto::model::{
    FeatureLevel, NodeDescription, NodeKey, PackedRows, Push, Row, SchemasSeen, TableDelta, TableSchema, TableSnapshot,
    Value,
};
use unum_proto::wire;

use crate::everything;
use crate::pieces::{joined, pieces};

/// A state at feature level 2, and its node and table with a column of each type.
fn base() -> (State, NodeKey, TableSchema) {
    let mut state = everything::state();
    state.apply(state.revision + 1, Command::SetLevel { at_us: 1, level: FeatureLevel::V2 });
    let schema = TableSchema::clone(
        &state.tables[&"load".parse::<unum_proto::model::TableName>().expect("a legal name")].schema,
    );
    (state, NodeKey::parse("tikv", "a").expect("a legal name"), schema)
}

/// Like [`base`], but the table has enough rows and no binary values, so level 3 stores it by column.
fn large_base(level: FeatureLevel) -> (State, NodeKey, TableSchema) {
    let (mut state, _, schema) = base();
    state.apply(state.revision + 1, Command::SetLevel { at_us: 1, level });
    let node = NodeKey::parse("tikv", "large").expect("a legal name");
    let table = TableSnapshot::new(schema.clone().into(), large_rows(), 1);
    let push = Push::new(NodeDescription::new(node.clone()), 1, 1, vec![table]).expect("a legal push");
    state.apply(state.revision + 1, Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] });
    assert_eq!(state.tables[&schema.name].snapshots[&node].rows.is_columnar(), level >= FeatureLevel::V3);
    (state, node, schema)
}

fn large_rows() -> Vec<Row> {
    let row = |n: i64| {
        let at = if n % 3 == 0 { Value::Null } else { Value::Timestamp(n) };
        vec![(n % 2 == 0).into(), n.into(), 7u64.into(), 0.25.into(), format!("é{n}").into(), Value::Null, at]
    };
    (0..102).map(row).collect()
}

pub fn run(input: &[u8]) {
    static BASES: LazyLock<[(State, NodeKey, TableSchema); 3]> =
        LazyLock::new(|| [base(), large_base(FeatureLevel::V2), large_base(FeatureLevel::V3)]);
    let [_, packed, by_column] = BASES.clone().map(|base| apply(base, input));
    assert_eq!(packed, by_column);
}

/// Returns the node's rows after the delta.
fn apply((mut state, node, schema): (State, NodeKey, TableSchema), input: &[u8]) -> PackedRows {
    let stored = &state.tables[&schema.name].snapshots[&node];
    let mut parts = pieces(input);
    let operations = parts.next().unwrap_or_default().to_vec();
    let columns = schema.columns.iter().zip(parts);
    let delta = wire::TableDelta {
        table: schema.name.to_string(),
        base_revision: stored.revision,
        base_rows: stored.rows.len() as u32,
        collected_at_us: 1,
        operations,
        columns: columns
            .map(|(column, values)| wire::ColumnDelta { name: column.name.to_string(), values: values.to_vec() })
            .collect(),
    };
    let push = Push::new(NodeDescription::new(node.clone()), 1, 2, Vec::new()).expect("a legal push");
    let empty = wire::Push::from(&push);
    let mut message = wire::Push { deltas: vec![delta], ..empty.clone() };
    message.compress_deltas();
    // The input also serves as a compressed stream, and as a whole message.
    let others = [Some(wire::Push { compressed_deltas: input.to_vec(), ..empty }), wire::Push::decode(input).ok()];
    for message in [message].into_iter().chain(others.into_iter().flatten()) {
        let Ok(push) = SchemasSeen::default().delta_push(message) else { continue };
        let proposal = Proposal::delta_pushes(1, vec![StampedPush::new(push.push).with_deltas(push.deltas, u64::MAX)]);
        let Ok(entry) = proposal.command().encode() else { continue };
        state.apply_entry(state.revision + 1, &entry).expect("this version wrote the entry");
    }
    let table = &state.tables[&schema.name];
    assert_eq!(local_batch(table, &node).num_rows(), table.node_rows(&node).count());
    assert_eq!(
        State::decode(state.revision, state.encoded_records()).expect("a consistent state").hash(),
        state.hash()
    );
    table.node_rows(&node).collect()
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (state, node, schema) = base();
    let base = &state.tables[&schema.name].snapshots[&node].rows;
    let first = base.packed().row(0).to_row();
    let changed = vec![
        false.into(),
        8i64.into(),
        3u64.into(),
        0.5.into(),
        "y".into(),
        Value::Bytes(vec![1]),
        Value::Timestamp(9),
    ];
    let seed = |base: &PackedRows, rows: Vec<Row>| {
        let delta = TableDelta::between(&schema, (base, 0), &PackedRows::trimmed(&rows), 1);
        joined([&delta.operations].into_iter().chain(delta.columns.iter().map(|(_, values)| values)))
    };
    let mut large = large_rows();
    large[0][..5].clone_from_slice(&changed[..5]);
    large.swap(5, 60);
    let small = [vec![changed.clone()], vec![Vec::new(), first.clone()], vec![first, changed.clone(), changed]];
    let mut seeds = Vec::from(small.map(|rows| seed(&base.packed(), rows)));
    seeds.push(seed(&PackedRows::trimmed(&large_rows()), large));
    seeds
}
