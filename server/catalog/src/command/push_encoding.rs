//! The encoding of pushes in a log entry.
//!
//! Each schema is stored once, because schemas would otherwise dominate both size and decoding time.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use unum_proto::model::{
    NodeDescription, Placement, Push, Row, TableRefusal, TableSchema, TableSnapshot, UnchangedTable,
};

/// An encoded batch of pushes, whose tables refer to `schemas` by index.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Packed<P> {
    received_at_us: i64,
    pub(crate) schemas: Vec<Arc<TableSchema>>,
    pushes: Vec<P>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PackedPush<'a> {
    node: Cow<'a, NodeDescription>,
    epoch: u64,
    sequence: u64,
    tables: Vec<PackedTable<'a>>,
    content_hash: u64,
    refused: Cow<'a, [TableRefusal]>,
    whole: bool,
}

/// The layout of command version 2, in which one refused table rejected the whole push.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PackedPushV2<'a> {
    node: Cow<'a, NodeDescription>,
    epoch: u64,
    sequence: u64,
    tables: Vec<PackedTable<'a>>,
    content_hash: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct PackedTable<'a> {
    schema: u32,
    rows: Cow<'a, [Row]>,
    collected_at_us: i64,
}

impl<'a> From<PackedPushV2<'a>> for PackedPush<'a> {
    fn from(before: PackedPushV2<'a>) -> Self {
        let PackedPushV2 { node, epoch, sequence, tables, content_hash } = before;
        Self { node, epoch, sequence, tables, content_hash, refused: Cow::Borrowed(&[]), whole: true }
    }
}

impl<'a> Packed<PackedPush<'a>> {
    pub(crate) fn of(received_at_us: i64, pushes: impl Iterator<Item = (&'a Push, u64)>) -> Self {
        let mut schemas: Vec<Arc<TableSchema>> = Vec::new();
        let mut number_of = |schema: &Arc<TableSchema>| {
            let known = schemas.iter().position(|known| Arc::ptr_eq(known, schema) || known == schema);
            known.unwrap_or_else(|| {
                schemas.push(Arc::clone(schema));
                schemas.len() - 1
            }) as u32
        };
        let mut table = |table: &'a TableSnapshot| PackedTable {
            schema: number_of(&table.schema),
            rows: Cow::Borrowed(table.rows.as_slice()),
            collected_at_us: table.collected_at_us,
        };
        let pushes = pushes.map(|(push, content_hash)| PackedPush {
            node: Cow::Borrowed(&push.node),
            epoch: push.epoch,
            sequence: push.sequence,
            tables: push.tables.iter().map(&mut table).collect(),
            content_hash,
            refused: Cow::Borrowed(push.refused.as_slice()),
            whole: push.whole,
        });
        let pushes = pushes.collect();
        Self { received_at_us, schemas, pushes }
    }
}

impl<'a, P: Into<PackedPush<'a>>> Packed<P> {
    /// Returns the time of receipt and each push with its content hash. Fails on an invalid schema index.
    pub(crate) fn unpack(self) -> Result<(i64, Vec<(Push, u64)>), String> {
        let Self { received_at_us, schemas, pushes } = self;
        let table = |table: PackedTable<'_>| {
            let schema = schemas.get(table.schema as usize).cloned();
            let schema = schema.ok_or_else(|| format!("schema {} is missing", table.schema))?;
            Ok(TableSnapshot::new(schema, table.rows.into_owned(), table.collected_at_us))
        };
        let push = |push: P| {
            let PackedPush { node, epoch, sequence, tables, content_hash, refused, whole } = push.into();
            let tables = tables.into_iter().map(table).collect::<Result<_, String>>()?;
            let (node, refused, unchanged) = (node.into_owned(), refused.into_owned(), Vec::new());
            let push = Push { node, epoch, sequence, tables, refused, whole, unchanged };
            Ok((push, content_hash))
        };
        Ok((received_at_us, pushes.into_iter().map(push).collect::<Result<_, String>>()?))
    }
}

/// The placements of multipart and append tables: (push index, table index, placement).
pub(crate) type Placements = Vec<(u32, u32, Placement)>;

/// Collects the placements of a batch, omitting full replacements.
pub(crate) fn placements<'a>(pushes: impl Iterator<Item = &'a Push>) -> Placements {
    let of_push = |(number, push): (usize, &'a Push)| {
        let tables = push.tables.iter().enumerate().filter(|(_, table)| table.placement != Placement::WHOLE);
        tables.map(move |(table, of)| (number as u32, table as u32, of.placement))
    };
    pushes.enumerate().flat_map(of_push).collect()
}

/// The tables declared unchanged, by push index.
pub(crate) type AllUnchanged = Vec<(u32, Vec<UnchangedTable>)>;

/// Collects the unchanged tables of a batch.
pub(crate) fn all_unchanged<'a>(pushes: impl Iterator<Item = &'a Push>) -> AllUnchanged {
    let has_some = pushes.enumerate().filter(|(_, push)| !push.unchanged.is_empty());
    has_some.map(|(number, push)| (number as u32, push.unchanged.clone())).collect()
}

/// Restores the unchanged tables of decoded pushes. Fails on an invalid index.
pub(crate) fn put_unchanged(pushes: &mut [(Push, u64)], all: AllUnchanged) -> Result<(), String> {
    for (number, unchanged) in all {
        let push = pushes.get_mut(number as usize).ok_or_else(|| format!("push {number} is missing"))?;
        push.0.unchanged = unchanged;
    }
    Ok(())
}

/// Restores the placements of decoded pushes. Fails on an invalid index.
pub(crate) fn place(pushes: &mut [(Push, u64)], placements: Placements) -> Result<(), String> {
    for (push, table, placement) in placements {
        let found = pushes.get_mut(push as usize).and_then(|(push, _)| push.tables.get_mut(table as usize));
        found.ok_or_else(|| format!("table {table} of push {push} is missing"))?.placement = placement;
    }
    Ok(())
}
