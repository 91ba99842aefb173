//! Verifies that validation and padding give a push the content hash that the releases give it.
//!
//! Otherwise a retry that reaches a leader of another version is refused as different content.

use std::sync::Arc;

use unum_catalog::StampedPush;
use unum_common::fixtures::{hex, released, unhex};
use unum_host::collect::PUBLISHED_TABLES;
use unum_proto::model::{CONFIG_COLUMNS, DataType, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot, Value};
use unum_proto::schemas;

use super::{conformed, raft_status};
use crate::audit;

fn validated(table: TableSnapshot) -> Push {
    let node = NodeDescription::new(NodeKey::parse("db", "a").unwrap());
    conformed(Push::without_refused(node, 1, 1, vec![Ok(table)]).unwrap())
}

fn content_hash(push: Push) -> String {
    format!("{:016x}", StampedPush::new(push).content_hash)
}

fn record() -> String {
    let table = |name: &str, columns: &[_], rows| {
        TableSnapshot::new(Arc::new(TableSchema::of(name, columns).unwrap()), rows, 1)
    };
    let text = [("v", DataType::Text, "")];
    let mut tables = vec![
        table("t", &text, vec![vec![1.into()]]),
        table("t", &text, vec![Vec::new()]),
        table("t", &text, vec![vec![Value::Null]; 10_001]),
        table("t", &[("revision", DataType::Text, "")], Vec::new()),
        table("node_info", &[("id", DataType::Text, "")], vec![vec!["b".into()]]),
    ];
    let own = [("config", CONFIG_COLUMNS), ("raft_status", raft_status::COLUMNS), ("audit_log", audit::COLUMNS)];
    let of_agents = PUBLISHED_TABLES.iter().chain(schemas::ALL).chain(schemas::current::ALL);
    for (name, columns) in own.into_iter().chain(of_agents.map(|table| (table.name, table.columns))) {
        let uncommented: Vec<_> = columns.iter().map(|(name, data_type, _)| (*name, *data_type, "")).collect();
        let last = columns[columns.len() - 1].0;
        tables.push(table(name, &uncommented, Vec::new()));
        tables.push(table(name, &text, Vec::new()));
        tables.push(table(name, &[(last, DataType::Int64, "")], vec![vec![1.into()]]));
        tables.push(table(name, &[(last, DataType::Bytes, "")], vec![vec![Value::Bytes(vec![0xff])]]));
    }
    let line = |table| format!("{}\t{}\n", hex(&postcard::to_stdvec(&table).unwrap()), content_hash(validated(table)));
    tables.into_iter().map(line).collect()
}

#[test]
fn pushes_keep_their_released_content_hashes() {
    for (path, recorded) in released("content-hashes", record) {
        let mut accepted = 0;
        for (table, hash) in recorded.lines().map(|line| line.split_once('\t').unwrap()) {
            let table: TableSnapshot = postcard::from_bytes(&unhex(table)).unwrap();
            let schema = Arc::clone(&table.schema);
            let push = validated(table);
            // The recorded hash of a refused table includes the wording, which `State::stamp` leaves out.
            if push.refused.is_empty() {
                assert_eq!(content_hash(push), hash, "{}: {schema:?}", path.display());
                accepted += 1;
            }
        }
        assert!(accepted > recorded.lines().count() / 3, "{}: only {accepted} tables are accepted", path.display());
    }
}
