//! A table with declared counters as the history files store it. Part of their format.
//!
//! It has one more column, with each row's [`Mark`], and also the rows of the processes that ended since the previous
//! sample. Only the counter functions see either.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_proto::model::limits::COLUMNS_MAX;
use unum_proto::model::{Column, DataType, NodeKey, PackedRowsBuilder, TableName, TableSchema, ValueRef};
use unum_proto::stored::{EndedRows, Producer};

use super::ended::rows_of;
use crate::{Hashed, KnownSchema, Provenance, Snapshot, State, StoredRows, Table};

/// The name of the added column. Pushes cannot use it, because `cluster_T` adds a column of that name.
pub const MARK_COLUMN: &str = "revision";

/// Tells the added column from the `revision` of `nodes`.
const MARK_COMMENT: &str = "producer";

/// The process that produced a row. Rows that no process has declared have none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The revision of the process's first push of the table. It identifies the process within its node.
    pub since_revision: u64,
    /// No sample before that revision has any of its counts.
    pub starts_at_zero: bool,
    /// A new key may have older counts.
    pub is_partial: bool,
    /// The process counted nothing after this row.
    pub is_final: bool,
    /// The row had left the table when the sample was taken.
    pub has_ended: bool,
}

const FLAG_BITS: u32 = 4;

impl Mark {
    fn of(producer: &Producer) -> Self {
        let Producer { since_revision, starts_at_zero, is_partial, is_final, .. } = *producer;
        Self { since_revision, starts_at_zero, is_partial, is_final, has_ended: false }
    }

    fn encode(self) -> ValueRef<'static> {
        let flags = [self.has_ended, self.is_final, self.is_partial, self.starts_at_zero];
        ValueRef::UInt64(flags.into_iter().fold(self.since_revision, |bits, flag| bits << 1 | u64::from(flag)))
    }

    /// Reads a value of the added column.
    pub fn decode(value: ValueRef<'_>) -> Option<Self> {
        let ValueRef::UInt64(bits) = value else { return None };
        let [starts_at_zero, is_partial, is_final, has_ended] = [1, 2, 4, 8].map(|flag| bits & flag != 0);
        Some(Self { since_revision: bits >> FLAG_BITS, starts_at_zero, is_partial, is_final, has_ended })
    }
}

/// The position of the added column, if these columns end with it.
pub fn mark_position(columns: &[Column]) -> Option<usize> {
    let last = columns.last()?;
    (last.name.as_str() == MARK_COLUMN && last.comment == MARK_COMMENT).then(|| columns.len() - 1)
}

/// The schema of a sampled table as its nodes pushed it.
pub fn without_mark(schema: &KnownSchema) -> KnownSchema {
    mark_position(&schema.columns).and_then(|position| schema.without(position)).unwrap_or_else(|| schema.clone())
}

impl State {
    pub(super) fn has_declared_counters(&self, table: &TableName) -> bool {
        self.table_options(table)
            .and_then(|options| options.declared.as_ref())
            .is_some_and(|keys| !keys.counters.is_empty())
    }

    /// Whether a node has fallen silent since the sample before this one.
    fn fell_silent(&self, node: &NodeKey, sample: u64) -> bool {
        let previous_us = self.history().sample(sample.saturating_sub(1)).map_or(i64::MIN, |previous| previous.at_us);
        self.nodes.get(node).is_some_and(|node| node.status.is_silent() && node.status_since_us >= previous_us)
    }

    /// What a sample stores for a table, if that differs from the table itself. It copies the rows.
    pub fn table_with_marks(&self, table: &Table, sample: u64) -> Option<Table> {
        let name = &table.schema.name;
        let has_room = table.schema.columns.len() < COLUMNS_MAX || self.apply_rules().guards_declarations();
        if !self.has_declared_counters(name) || !has_room {
            return None;
        }
        let schema = table.schema.with_column(Column {
            name: MARK_COLUMN.parse().expect("a valid name"),
            data_type: DataType::UInt64,
            nullable: true,
            comment: MARK_COMMENT.to_owned(),
        })?;
        let mut marked = Table::new(Hashed::schema(schema));
        let mut ended = BTreeMap::<&NodeKey, Vec<&EndedRows>>::new();
        for (node, record) in self.ended.of(sample, name) {
            ended.entry(node).or_default().push(record);
        }
        for (node, snapshot) in &table.snapshots {
            let mark = self.producer(node, name).map(Mark::of);
            let earlier = ended.remove(node).unwrap_or_default();
            if mark.is_none() && earlier.is_empty() {
                marked.snapshots.insert(node.clone(), Arc::clone(snapshot));
                marked.pieces.extend(table.pieces.get(node).map(|pieces| (node.clone(), pieces.clone())));
                continue;
            }
            let mut rows = MarkedRows::new(&table.schema);
            table.node_rows(node).for_each(|row| rows.add(|position| row.value(position), mark));
            if let Some(mark) = mark.filter(|mark| !mark.is_final && self.fell_silent(node, sample))
                && table.node_rows(node).next().is_none()
            {
                // It has no row that could show that counts may be missing.
                rows.add(|_| ValueRef::Null, Some(Mark { has_ended: true, ..mark }));
            }
            earlier.iter().for_each(|record| rows.add_ended(record));
            marked.snapshots.insert(node.clone(), rows.finish(self, node, snapshot.came()));
        }
        for (node, records) in ended {
            let mut rows = MarkedRows::new(&table.schema);
            records.iter().for_each(|record| rows.add_ended(record));
            let EndedRows { collected_at_us, received_at_us, revision, .. } = *records[records.len() - 1];
            marked.snapshots.insert(
                node.clone(),
                rows.finish(self, node, Provenance { collected_at_us, received_at_us, revision }),
            );
        }
        Some(marked)
    }
}

/// One node's rows, each with its mark.
struct MarkedRows<'a> {
    /// The schema without the added column.
    schema: &'a TableSchema,
    rows: PackedRowsBuilder,
}

impl<'a> MarkedRows<'a> {
    fn new(schema: &'a TableSchema) -> Self {
        Self { schema, rows: PackedRowsBuilder::default() }
    }

    fn add<'v>(&mut self, value: impl Fn(usize) -> ValueRef<'v>, mark: Option<Mark>) {
        let count = self.schema.columns.len();
        let mark = mark.map_or(ValueRef::Null, Mark::encode);
        self.rows.push((0..count + 1).map(|position| if position < count { value(position) } else { mark }));
    }

    /// Adds the rows of a record, whose columns may have been altered since. A row of NULLs stands for unknown rows.
    fn add_ended(&mut self, record: &EndedRows) {
        let Some(producer) = &record.producer else { return };
        let mark = Mark { has_ended: true, ..Mark::of(producer) };
        let Some(rows) = rows_of(record).filter(|rows| producer.is_final || !rows.is_empty()) else {
            return self.add(|_| ValueRef::Null, Some(Mark { is_final: false, ..mark }));
        };
        let columns = &self.schema.columns;
        let sources = columns.iter().map(|column| record.columns.iter().position(|own| own == column.name.as_str()));
        let sources = Vec::from_iter(sources);
        for row in rows.refs() {
            let value = |position: usize| sources[position].map_or(ValueRef::Null, |source| row.value(source));
            let fits = |position: usize| value(position).fits(columns[position].data_type);
            let is_final = mark.is_final && (0..columns.len()).all(fits);
            self.add(
                |position| if fits(position) { value(position) } else { ValueRef::Null },
                Some(Mark { is_final, ..mark }),
            );
        }
    }

    fn finish(self, state: &State, node: &NodeKey, came: Provenance) -> Arc<Hashed<Snapshot>> {
        let Provenance { collected_at_us, received_at_us, revision } = came;
        let rows = StoredRows::arranged(self.rows.finish(), state.level());
        Arc::new(Hashed::snapshot(
            node,
            &self.schema.name,
            Snapshot { rows, collected_at_us, received_at_us, revision },
        ))
    }
}
