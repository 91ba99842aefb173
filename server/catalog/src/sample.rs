//! A partial state, made of what the history files keep of one sample.

use unum_proto::model::{NodeKey, TableName};

use crate::{KnownSchema, Node, Piece, Snapshot, State};

/// A record of a kind that samples have.
#[derive(Debug, Clone)]
pub enum SampleRecord {
    Node(Node),
    Schema(KnownSchema),
    /// A node's rows of a table.
    Snapshot(NodeKey, TableName, Snapshot),
    /// A segment of a node's table, numbered in arrival order.
    Piece(NodeKey, TableName, u64, Piece),
}

impl State {
    /// Builds a state that has only these records. A table's rows must follow its schema.
    ///
    /// # Errors
    /// If a record is duplicated or inconsistent with the others.
    pub fn of_sample(revision: u64, records: Vec<SampleRecord>) -> Result<Self, String> {
        let mut state = Self { revision, ..Self::default() };
        for record in records {
            match record {
                SampleRecord::Node(node) => state.nodes.restore_node(node)?,
                SampleRecord::Schema(schema) => state.tables.restore_schema(schema)?,
                SampleRecord::Snapshot(node, table, rows) => state.tables.restore_snapshot(node, &table, rows)?,
                SampleRecord::Piece(node, table, number, piece) => {
                    state.tables.restore_piece((node, table), number, piece)?
                }
            }
        }
        state.finish_restore()
    }
}
