//! A table with declared counters as the history files store it. Part of their format.
//!
//! It has one more column, with each row's [`Mark`], and also the rows of the processes that ended since the previous
//! sample. From feature level 6 on, two columns before the mark have each process's version and labels, in only one of
//! its rows. Only the counter functions see any of this.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_proto::model::limits::COLUMNS_MAX;
use unum_proto::model::{Column, DataType, NodeKey, PackedRowsBuilder, TableName, TableSchema, ValueRef};
use unum_proto::stored::{EndedRows, ProcessDescription, Producer};

use super::ended::rows_of;
use crate::{Hashed, KnownSchema, Provenance, Snapshot, State, StoredRows, Table};

/// The column of marks. Pushes cannot use the names of the added columns, because `cluster_T` has them too.
pub const MARK_COLUMN: &str = "revision";

/// The column with a process's version.
pub const VERSION_COLUMN: &str = "collected_at";

/// The column with a process's labels.
pub const LABELS_COLUMN: &str = "received_at";

/// Tells the added columns from those of `nodes`.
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

/// The position of the first added column, if these columns end with the marks.
pub fn added_position(columns: &[Column]) -> Option<usize> {
    let is_added = |column: &Column| {
        column.comment == MARK_COMMENT && [VERSION_COLUMN, LABELS_COLUMN, MARK_COLUMN].contains(&column.name.as_str())
    };
    let count = columns.iter().rev().take_while(|column| is_added(column)).count();
    (count > 0).then(|| columns.len() - count)
}

/// The schema of a sampled table as its nodes pushed it.
pub fn without_added(schema: &KnownSchema) -> KnownSchema {
    let mut schema = schema.clone();
    while let Some(shorter) = added_position(&schema.columns).and_then(|position| schema.without(position)) {
        schema = shorter;
    }
    schema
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

    /// What a sample stores of a table for the `wanted` nodes, if that differs from the table itself. It copies the rows.
    pub fn table_with_marks(&self, table: &Table, sample: u64, wanted: &dyn Fn(&NodeKey) -> bool) -> Option<Table> {
        let name = &table.schema.name;
        let has_room = table.schema.columns.len() < COLUMNS_MAX || self.apply_rules().guards_declarations();
        if !self.has_declared_counters(name) || !has_room {
            return None;
        }
        let added = |name: &str, data_type| {
            let name = name.parse().expect("a valid name");
            Column { name, data_type, nullable: true, comment: MARK_COMMENT.to_owned() }
        };
        let describes = self.apply_rules().describes_producers();
        let mut schema = table.schema.value().clone();
        if describes {
            schema = schema.with_column(added(VERSION_COLUMN, DataType::Text))?;
            schema = schema.with_column(added(LABELS_COLUMN, DataType::Text))?;
        }
        let mut marked = Table::new(Hashed::schema(schema.with_column(added(MARK_COLUMN, DataType::UInt64))?));

        let mut ended = BTreeMap::<&NodeKey, Vec<&EndedRows>>::new();
        for (node, record) in self.ended.of(sample, name).filter(|(node, _)| wanted(node)) {
            ended.entry(node).or_default().push(record);
        }
        for (node, snapshot) in table.snapshots.iter().filter(|(node, _)| wanted(node)) {
            let producer = self.producer(node, name);
            let mark = producer.map(Mark::of);
            let earlier = ended.remove(node).unwrap_or_default();
            if mark.is_none() && earlier.is_empty() {
                marked.snapshots.insert(node.clone(), Arc::clone(snapshot));
                marked.pieces.extend(table.pieces.get(node).map(|pieces| (node.clone(), pieces.clone())));
                continue;
            }
            let mut rows = MarkedRows::new(&table.schema, describes);
            rows.description = producer.and_then(|producer| producer.description.as_ref());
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
            let mut rows = MarkedRows::new(&table.schema, describes);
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
    /// The schema without the added columns.
    schema: &'a TableSchema,
    /// Whether the rows have the columns for a description.
    describes: bool,
    /// The description for the next row.
    description: Option<&'a ProcessDescription>,
    rows: PackedRowsBuilder,
}

impl<'a> MarkedRows<'a> {
    fn new(schema: &'a TableSchema, describes: bool) -> Self {
        Self { schema, describes, description: None, rows: PackedRowsBuilder::default() }
    }

    fn add<'v>(&mut self, value: impl Fn(usize) -> ValueRef<'v>, mark: Option<Mark>) {
        let count = self.schema.columns.len();
        let mark = mark.map_or(ValueRef::Null, Mark::encode);
        let texts = self.description.take().map(|own| [own.version.as_str(), own.labels.as_str()]);
        let [version, labels] = texts.map_or([ValueRef::Null; 2], |texts| texts.map(ValueRef::Text));
        let added: &[ValueRef<'_>] = if self.describes { &[version, labels, mark] } else { &[mark] };
        let values = (0..count + added.len()).map(|at| if at < count { value(at) } else { added[at - count] });
        self.rows.push(values);
    }

    /// Adds the rows of a record, whose columns may have been altered since. A row of NULLs stands for unknown rows.
    fn add_ended(&mut self, record: &'a EndedRows) {
        let Some(producer) = &record.producer else { return };
        self.description = producer.description.as_ref();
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
