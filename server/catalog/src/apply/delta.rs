//! Applying the deltas of a push.
//!
//! A delta only changes rows. Whatever else a push can cause, such as a new column, a wider type, a warning or a quota
//! error, is left to a full snapshot: `apply` answers [`PushOutcome::RowsNeeded`], and the publisher sends one.

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::limits::TIMES_US;
use unum_proto::model::{
    ColumnName, DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, DataType, NodeKey, PatchError, PatchTarget, Placement,
    PushOutcome, TableDelta, TableName, ValueRef,
};
use unum_proto::model::{Row, Value};

use crate::tables::rows::Placed;
use crate::transition::Transition;
use crate::{Deltas, Hashed, KnownSchema, Node, ROW_BYTES, Snapshot, StampedPush, State, StoredRows, Table};

impl PatchTarget for KnownSchema {
    fn position(&self, column: &ColumnName) -> Option<usize> {
        // A delta must not change the identity columns of `node_info`, because only full snapshots are checked against
        // the sending node.
        let is_identity = self.name.as_str() == "node_info" && matches!(column.as_str(), "node_type" | "id");
        self.columns.iter().position(|known| known.name == *column).filter(|_| !is_identity)
    }

    #[inline]
    fn accepts(&self, position: usize, value: ValueRef<'_>) -> bool {
        let (data_type, facts) = (self.columns[position].data_type, self.facts(position));
        let is_widened = facts.widening(data_type).is_some();
        match value {
            ValueRef::Null => true,
            _ if !facts.has_type || !value.fits(data_type) => false,
            ValueRef::Timestamp(at_us) if !TIMES_US.contains(&at_us) => false,
            // Mixing strings and other types in one column changes the schema or causes a warning, so it requires a
            // full snapshot.
            ValueRef::Text(_) if data_type == DataType::Text => !is_widened,
            _ => data_type != DataType::Text || is_widened,
        }
    }
}

impl Node {
    /// Whether this push was answered with [`PushOutcome::RowsNeeded`] by [`Transition::decline`].
    pub(super) fn has_declined(&self, stamped: &StampedPush) -> bool {
        let push = &stamped.push;
        (self.epoch, self.sequence, self.content_hash) == (push.epoch, push.sequence, !stamped.content_hash)
    }
}

/// The rows that a delta changes.
struct Base<'a> {
    table: &'a Table,
    snapshot: &'a Hashed<Snapshot>,
}

impl State {
    fn base_of(&self, node: &NodeKey, delta: &TableDelta) -> Option<Base<'_>> {
        let table = self.tables.get(&delta.table).filter(|_| !self.is_audit_log(node, &delta.table))?;
        let snapshot = table.snapshots.get(node)?;
        (snapshot.revision == delta.base_revision || planted(Bug::WrongBase)).then_some(Base { table, snapshot })
    }

    /// The rows that a delta would add or change, in the order of the table's columns. Empty if it would be declined.
    pub fn rows_changed_by(&self, node: &NodeKey, delta: &TableDelta) -> Vec<Row> {
        let Some(base) = self.base_of(node, delta) else { return Vec::new() };
        let mut before = base.table.node_rows(node);
        let Ok((after, _)) = self.patched(node, base, delta) else { return Vec::new() };
        let changed = after.rows.refs().filter(|row| before.next().is_none_or(|old| old.values().ne(row.values())));
        changed.map(|row| row.values().map(Value::from).collect()).collect()
    }

    /// Applies a delta to the node's stored rows. Returns the new rows and the table's growth in bytes.
    fn patched(&self, node: &NodeKey, base: Base<'_>, delta: &TableDelta) -> Result<(Placed, i64), PatchError> {
        let Base { table, snapshot } = base;
        let held = table.held_with(node, snapshot);
        let is_too_large =
            held.rows > DELTA_ROWS_MAX as u64 || held.bytes - ROW_BYTES * held.rows > DELTA_TABLE_BYTES_MAX as u64;
        if is_too_large || !TIMES_US.contains(&delta.collected_at_us) {
            return Err(PatchError::Mismatch);
        }
        let base: Cow<'_, StoredRows> = match table.pieces.contains_key(node) {
            true => Cow::Owned(table.node_rows(node).collect()),
            false => Cow::Borrowed(&snapshot.rows),
        };
        let (rows, changed_in_place) = base.patched(delta, table.schema.value(), self.level())?;
        let mut growth = rows.charged_bytes() as i64 - base.charged_bytes() as i64;
        // The leader enforces row quotas by limiting byte growth. Charge for each added row, even if smaller values or
        // a new storage layout offset its size.
        if self.apply_rules().charges_added_rows() && rows.len() > base.len() {
            growth = growth.max(ROW_BYTES as i64 * (rows.len() - base.len()) as i64);
        }
        let collected_at_us = delta.collected_at_us;
        Ok((Placed { rows, collected_at_us, placement: Placement::WHOLE, changed_in_place }, growth))
    }
}

impl Transition<'_> {
    /// The new rows of each table that has a delta, or the outcome of a push whose deltas cannot be applied.
    pub(super) fn patch(
        &mut self,
        stamped: &StampedPush,
        deltas: Deltas,
    ) -> Result<Vec<(TableName, Placed)>, PushOutcome> {
        let node = &stamped.push.node.key;
        let bases: Option<Vec<_>> = deltas.tables.iter().map(|delta| self.state.base_of(node, delta)).collect();
        let bases = bases.ok_or(PushOutcome::RowsNeeded)?;
        let mut room = i64::try_from(deltas.growth_bytes_max).unwrap_or(i64::MAX);
        let mut tables = Vec::with_capacity(deltas.tables.len());
        for (delta, base) in deltas.tables.into_iter().zip(bases) {
            match self.state.patched(node, base, &delta) {
                Ok((placed, growth)) => {
                    room = room.saturating_sub(growth);
                    tables.push((delta.table, placed));
                }
                Err(PatchError::Malformed(why)) => {
                    let message = format!("invalid delta for table {}: {why}; send a full snapshot", delta.table);
                    return Err(PushOutcome::Refused { message });
                }
                Err(_) => return Err(self.decline(stamped)),
            }
        }
        if room < 0 { Err(self.decline(stamped)) } else { Ok(tables) }
    }

    /// Consumes the sequence number of a push without applying it, and asks for a full snapshot.
    ///
    /// Unlike a missing base, a schema mismatch or an exceeded quota can be temporary. If the number stayed unused, a
    /// delayed copy of this push could be applied in addition to the full snapshot that replaces it.
    fn decline(&mut self, stamped: &StampedPush) -> PushOutcome {
        let push = &stamped.push;
        if let Some(known) = self.state.nodes.get(&push.node.key) {
            let (epoch, sequence, content_hash) = (push.epoch, push.sequence, !stamped.content_hash);
            self.put_node(Node { epoch, sequence, content_hash, ..Node::clone(known) });
        }
        PushOutcome::RowsNeeded
    }
}
