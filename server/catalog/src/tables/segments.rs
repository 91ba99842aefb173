//! Segments: the rows of a node's table that arrive in several pushes.
//!
//! A table snapshot that exceeds one push is uploaded in parts. It is [`Unfinished`] until the last part makes it
//! visible atomically. An append-only table grows with each push. In both cases the rows are separate records
//! (`Piece`), numbered in arrival order, and the node's [`Snapshot`] holds none. Each part is thus written once, and
//! the cost of an append is proportional to the rows that it adds.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};
use unum_proto::model::{NodeKey, TableName};

use crate::{Hashed, Snapshot, State, StoredRow, StoredRows, Table};

/// A segment: the rows from one push.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Piece {
    /// The rows, as in [`Snapshot`] but always packed.
    pub rows: StoredRows,
    /// `None` for a non-final part of an upload, which takes its times and revision from the final part.
    pub came: Option<Provenance>,
}

/// When rows were collected, received and made visible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The node's wall clock when it read the rows, microseconds since the epoch.
    pub collected_at_us: i64,
    /// The leader's wall clock when it received them.
    pub received_at_us: i64,
    /// The revision at which the rows became visible.
    pub revision: u64,
}

/// The consecutively numbered segments of one node's table.
#[derive(Debug, Clone, Default)]
pub struct Pieces {
    first: u64,
    list: Vector<Arc<Hashed<Piece>>>,
    rows: u64,
    bytes: u64,
    kept: u64,
}

/// The progress of a multipart upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadProgress {
    /// The epoch of its pushes.
    pub epoch: u64,
    /// The number of parts received.
    pub parts: u32,
    /// The number of its first piece.
    pub first: u64,
}

/// A multipart upload that the leader found stalled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abandoned {
    /// The uploading node.
    pub node: NodeKey,
    /// The table being uploaded.
    pub table: TableName,
    /// The observed progress. The upload is kept if it has advanced since.
    pub begun: UploadProgress,
}

/// An unfinished multipart upload, invisible to queries.
#[derive(Debug, Clone)]
pub struct Unfinished {
    pub(crate) begun: Hashed<UploadProgress>,
    pub(crate) pieces: Pieces,
}

/// Rows that became visible together.
#[derive(Debug, Clone, Copy)]
pub struct PackedRun<'a> {
    /// As in [`Snapshot`].
    pub rows: &'a StoredRows,
    /// When the rows were collected and received, and their revision.
    pub came: Provenance,
}

impl Pieces {
    /// An empty list whose numbering starts at `first`.
    pub(crate) fn from(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// The number of the next piece.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.list.len() as u64
    }

    /// The number of the first piece.
    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The total number of rows.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The total size of the values.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The size in memory, including record and row overhead.
    pub fn kept_bytes(&self) -> u64 {
        self.kept
    }

    /// The pieces with their numbers.
    pub(crate) fn numbered(&self) -> impl Iterator<Item = (u64, &Arc<Hashed<Piece>>)> {
        (self.first..).zip(&self.list)
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Arc<Hashed<Piece>>> {
        self.list.get(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    pub(crate) fn push(&mut self, piece: Arc<Hashed<Piece>>) {
        self.rows += piece.rows.len() as u64;
        self.bytes += piece.rows.value_bytes();
        self.kept += piece.part().bytes;
        self.list.push_back(piece);
    }

    /// Removes the oldest piece and returns it with its number.
    pub(crate) fn pop_first(&mut self) -> Option<(u64, Arc<Hashed<Piece>>)> {
        let piece = self.list.pop_front()?;
        self.rows -= piece.rows.len() as u64;
        self.bytes -= piece.rows.value_bytes();
        self.kept -= piece.part().bytes;
        self.first += 1;
        Some((self.first - 1, piece))
    }

    /// Replaces the oldest piece, keeping its number.
    pub(crate) fn replace_first(&mut self, piece: Arc<Hashed<Piece>>) {
        self.pop_first();
        self.first -= 1;
        self.rows += piece.rows.len() as u64;
        self.bytes += piece.rows.value_bytes();
        self.kept += piece.part().bytes;
        self.list.push_front(piece);
    }

    /// The number of leading pieces that became visible together, and their times.
    pub(crate) fn first_visible_group(&self) -> Option<(usize, Provenance)> {
        self.list.iter().enumerate().find_map(|(at, piece)| Some((at + 1, piece.came?)))
    }

    fn runs(&self) -> Vec<PackedRun<'_>> {
        let mut came = None;
        let mut runs = Vec::with_capacity(self.list.len());
        for piece in self.list.iter().rev() {
            came = piece.came.or(came);
            runs.extend(came.map(|came| PackedRun { rows: &piece.rows, came }));
        }
        runs.reverse();
        runs
    }

    /// The rows of all pieces.
    pub fn row_refs(&self) -> impl Iterator<Item = StoredRow<'_>> {
        self.list.iter().flat_map(|piece| piece.rows.refs())
    }
}

impl Snapshot {
    /// Compares by value, as `apply` always has: a NaN differs from itself.
    pub(crate) fn has_rows_of(&self, other: &StoredRows) -> bool {
        self.rows.len() == other.len() && self.rows.refs().zip(other.refs()).all(|(a, b)| a.values().eq(b.values()))
    }

    /// The times and revision of the rows.
    pub fn came(&self) -> Provenance {
        Provenance {
            collected_at_us: self.collected_at_us,
            received_at_us: self.received_at_us,
            revision: self.revision,
        }
    }
}

impl Table {
    /// A node's rows, in arrival order.
    pub fn packed_runs<'a>(
        &'a self,
        node: &NodeKey,
        snapshot: &'a Snapshot,
    ) -> impl Iterator<Item = PackedRun<'a>> + use<'a> {
        let pieces = if snapshot.rows.is_empty() { self.pieces.get(node) } else { None };
        let own = pieces.is_none().then(|| PackedRun { rows: &snapshot.rows, came: snapshot.came() });
        own.into_iter().chain(pieces.map(Pieces::runs).unwrap_or_default())
    }

    /// A node's rows; none if it has not pushed the table.
    pub fn node_rows<'a>(&'a self, node: &NodeKey) -> impl Iterator<Item = StoredRow<'a>> + use<'a> {
        let runs = self.snapshots.get(node).map(|snapshot| self.packed_runs(node, snapshot));
        runs.into_iter().flatten().flat_map(|run| run.rows.refs())
    }

    /// The rows of all nodes.
    pub fn row_refs(&self) -> impl Iterator<Item = StoredRow<'_>> {
        let own = self.snapshots.values().flat_map(|snapshot| snapshot.rows.refs());
        own.chain(self.pieces.values().flat_map(Pieces::row_refs))
    }
}

impl State {
    /// The number of a node's rows in a table if they were appended, and otherwise 0.
    pub fn appended_rows(&self, node: &NodeKey, name: &TableName) -> u64 {
        let Some(pieces) = self.tables.get(name).and_then(|table| table.pieces.get(node)) else { return 0 };
        // Rows from before feature level 6 have no mark. Those that replaced others are one upload of several parts.
        let is_one_upload =
            || pieces.len() > 1 && pieces.first_visible_group().is_some_and(|(parts, _)| parts == pieces.len());
        let is_appended = self.appended.contains_key(&(node.clone(), name.clone())) || !is_one_upload();
        if is_appended { pieces.rows() } else { 0 }
    }

    /// All unfinished multipart uploads.
    pub fn all_unfinished(&self) -> impl Iterator<Item = (&NodeKey, &TableName, &Unfinished)> {
        self.tables.uploads.iter().map(|((node, table), unfinished)| (node, table, unfinished.as_ref()))
    }

    /// A node's unfinished upload of `table`, if any.
    pub fn unfinished(&self, node: &NodeKey, table: &TableName) -> Option<&Unfinished> {
        self.tables.uploads.get(&(node.clone(), table.clone())).map(Arc::as_ref)
    }
}

impl Unfinished {
    /// The parts received so far.
    pub fn pieces(&self) -> &Pieces {
        &self.pieces
    }

    /// The upload's progress.
    pub fn begun(&self) -> &UploadProgress {
        &self.begun
    }
}

/// Collects pieces during a restore, until they can be assigned to tables or unfinished uploads.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestoredPieces(BTreeMap<(NodeKey, TableName), BTreeMap<u64, Hashed<Piece>>>);

impl RestoredPieces {
    pub(crate) fn add(&mut self, of: (NodeKey, TableName), number: u64, piece: Hashed<Piece>) -> Result<(), String> {
        let known = self.0.entry(of).or_default().insert(number, piece);
        known.map_or(Ok(()), |_| Err(format!("duplicate table piece {number}")))
    }

    /// Splits off an unfinished upload's pieces, which are numbered after all visible ones.
    pub(crate) fn unfinished(
        &mut self,
        of: (&NodeKey, &TableName),
        begun: Hashed<UploadProgress>,
    ) -> Result<Unfinished, String> {
        let key = (of.0.clone(), of.1.clone());
        let parts = self.0.get_mut(&key).map(|pieces| pieces.split_off(&begun.first)).unwrap_or_default();
        let pieces = in_order(&key, parts)?;
        match pieces.first() == begun.first && pieces.len() == begun.parts as usize {
            true => Ok(Unfinished { begun, pieces }),
            false => Err(format!("table {} of node {} is missing parts that were received", of.1, of.0)),
        }
    }

    /// Attaches the remaining pieces to their tables. Each needs a table snapshot without rows of its own.
    pub(crate) fn put_into(self, tables: &mut OrdMap<TableName, Arc<Table>>) -> Result<(), String> {
        for (of, pieces) in self.0.into_iter().filter(|(_, pieces)| !pieces.is_empty()) {
            let pieces = in_order(&of, pieces)?;
            let (node, name) = of;
            let table = tables
                .get_mut(&name)
                .filter(|table| table.snapshots.get(&node).is_some_and(|snapshot| snapshot.rows.is_empty()));
            let table =
                table.ok_or_else(|| format!("found rows of table {name} for node {node}, but no matching snapshot"))?;
            Arc::make_mut(table).pieces.insert(node, pieces);
        }
        Ok(())
    }
}

fn in_order(of: &(NodeKey, TableName), numbered: BTreeMap<u64, Hashed<Piece>>) -> Result<Pieces, String> {
    let mut pieces = Pieces::from(numbered.keys().next().copied().unwrap_or(0));
    for (number, piece) in numbered {
        if number != pieces.next() {
            return Err(format!("piece {} of table {} on node {} is missing", pieces.next(), of.1, of.0));
        }
        pieces.push(Arc::new(piece));
    }
    Ok(pieces)
}
