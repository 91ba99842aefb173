//! The tables that the catalog has acknowledged, which later pushes refer to instead of resending their rows.
//!
//! An unchanged table is sent as a name and a revision. A changed table is sent as a delta.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use unum_proto::model::limits::{PUSH_BYTES_MAX, ROW_BYTES_MAX};
use unum_proto::model::{
    DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, PackedRows, PackedRowsBuilder, Placement, TableDelta, TableName,
    TableRefusal, TableSchema, TableSnapshot, UnchangedTable, Value,
};

/// The maximum total size of the deltas in one push. The remaining space is left for tables that are sent in full.
pub(super) const DELTAS_BYTES_MAX: usize = PUSH_BYTES_MAX * 5 / 8;

/// The maximum size of a table that is kept as a base for deltas. It leaves headroom because the catalog's rows also
/// include other nodes' columns.
const BASE_BYTES_MAX: usize = DELTA_TABLE_BYTES_MAX * 2 / 3;

/// The maximum number of pushes that go without deltas after the catalog has repeatedly asked for full snapshots.
const PAUSE_MAX: u32 = 15;

/// The last acknowledged snapshot of each table.
#[derive(Debug, Default)]
pub(super) struct Bases {
    tables: HashMap<TableName, Base>,
    /// Whether an earlier push is still unacknowledged. If so, no table is sent as unchanged: a replica may acknowledge
    /// unchanged tables without a log entry, and the earlier push could then still be applied later.
    has_unanswered: bool,
    /// The number of pushes to send without deltas after the catalog next asks for full snapshots.
    next_pause: u32,
    /// The remaining pushes without deltas.
    pause: u32,
}

#[derive(Debug)]
struct Base {
    schema: Arc<TableSchema>,
    rows: Arc<PackedRows>,
    revision: u64,
    /// Whether the table was uploaded in parts, in which case it cannot be sent as unchanged.
    is_multipart: bool,
}

/// How the tables of a push are sent.
#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    pub(super) unchanged: Vec<UnchangedTable>,
    pub(super) deltas: Vec<TableDelta>,
    /// Each table that the push writes, with the rows that become its base on acknowledgement, or `None` if the table
    /// cannot be a base.
    written: Vec<(Arc<TableSchema>, Option<Arc<PackedRows>>)>,
}

/// A table of a push, kept in case the catalog asks for all rows.
#[derive(Debug, Clone)]
pub(super) enum Fallback {
    /// Shares its rows with the base, so that the caller's much larger rows are freed before the push is sent.
    Packed {
        schema: Arc<TableSchema>,
        rows: Arc<PackedRows>,
        collected_at_us: i64,
    },
    Full(TableSnapshot),
}

impl From<Fallback> for TableSnapshot {
    fn from(fallback: Fallback) -> Self {
        match fallback {
            Fallback::Full(table) => table,
            Fallback::Packed { schema, rows, collected_at_us } => {
                let mut rows = rows.to_rows();
                rows.iter_mut().for_each(|row| row.resize(schema.columns.len(), Value::Null));
                Self::new(schema, rows, collected_at_us)
            }
        }
    }
}

impl Plan {
    /// Whether the push depends on rows that the catalog may no longer have.
    pub(super) fn has_references(&self) -> bool {
        !self.unchanged.is_empty() || !self.deltas.is_empty()
    }

    /// Whether a table is sent as unchanged or as a delta.
    pub(super) fn refers_to(&self, table: &str) -> bool {
        let mut names = self.unchanged.iter().map(|one| &one.table).chain(self.deltas.iter().map(|one| &one.table));
        names.any(|name| name.as_str() == table)
    }

    /// Keeps the tables that are sent in full from becoming bases.
    pub(super) fn without_bases(mut self) -> Self {
        let is_delta = |schema: &TableSchema| self.deltas.iter().any(|delta| delta.table == schema.name);
        self.written.iter_mut().filter(|(schema, _)| !is_delta(schema)).for_each(|(_, rows)| *rows = None);
        self
    }

    /// The size of the deltas.
    pub(super) fn delta_bytes(&self) -> usize {
        self.deltas.iter().map(TableDelta::bytes_at_most).sum()
    }
}

impl Bases {
    /// Compares tables with their bases. Returns the plan and all tables; those that are [`Fallback::Full`] must be
    /// sent in full. The push counts as unanswered until [`Bases::acknowledged`].
    pub(super) fn plan(&mut self, tables: Vec<TableSnapshot>) -> (Plan, Vec<Fallback>) {
        let follows_unanswered = std::mem::replace(&mut self.has_unanswered, true);
        let sends_deltas = self.pause == 0;
        self.pause = self.pause.saturating_sub(1);
        // Invalid tables are sent in full, so that the validation of full snapshots reports the error.
        let names: HashSet<_> = tables.iter().map(|table| &table.schema.name).collect();
        let has_duplicate = names.len() < tables.len();
        let mut plan = Plan::default();
        let plan_table = |table: TableSnapshot| {
            let (schema, collected_at_us) = (Arc::clone(&table.schema), table.collected_at_us);
            let base = self.tables.get(&schema.name).filter(|base| base.schema == schema);
            let rows = if has_duplicate { None } else { packed(&table, base).map(Arc::new) };
            let mut fallback = Fallback::Full(table);
            if let (Some(base), Some(rows)) = (base, &rows) {
                let packed = |rows| Fallback::Packed { schema: Arc::clone(&schema), rows, collected_at_us };
                if *rows == base.rows && !base.is_multipart && !follows_unanswered {
                    let (table, revision) = (schema.name.clone(), base.revision);
                    plan.unchanged.push(UnchangedTable { table, revision, collected_at_us });
                    return packed(Arc::clone(&base.rows));
                }
                if sends_deltas {
                    let delta = TableDelta::between(&schema, (&base.rows, base.revision), rows, collected_at_us);
                    if plan.delta_bytes() + delta.bytes_at_most() <= DELTAS_BYTES_MAX {
                        plan.deltas.push(delta);
                        fallback = packed(Arc::clone(rows));
                    }
                }
            }
            plan.written.push((schema, rows));
            fallback
        };
        let tables = tables.into_iter().map(plan_table).collect();
        (plan, tables)
    }

    /// Records an accepted push. `last` holds the full tables and table parts in the push's final message.
    pub(super) fn acknowledged(&mut self, plan: Plan, last: &[TableSnapshot], revision: u64, refused: &[TableRefusal]) {
        self.has_unanswered = false;
        if !plan.deltas.is_empty() {
            self.next_pause = 0;
        }
        for (schema, rows) in plan.written {
            let name = schema.name.clone();
            let is_multipart = last.iter().any(|table| table.schema.name == name && table.placement.part.is_some());
            match rows.filter(|_| !refused.iter().any(|refusal| refusal.table == name.as_str())) {
                Some(rows) => self.tables.insert(name, Base { schema, rows, revision, is_multipart }),
                None => self.tables.remove(&name),
            };
        }
    }

    /// The revision that stored a table, and whether it was uploaded in parts.
    pub(super) fn stored(&self, table: &TableName) -> Option<(u64, bool)> {
        self.tables.get(table).map(|base| (base.revision, base.is_multipart))
    }

    /// Corrects the revision of a table that became visible before the rest of its push.
    pub(super) fn stored_at(&mut self, table: &TableName, revision: u64) {
        if let Some(base) = self.tables.get_mut(table) {
            base.revision = revision;
        }
    }

    /// Records that the catalog asked for full snapshots, and suspends deltas with exponential backoff, because
    /// rejected deltas only add work.
    pub(super) fn rejected(&mut self) {
        self.tables.clear();
        // Add one for the push that resends the rejected tables in full.
        (self.pause, self.next_pause) = (self.next_pause + 1, (2 * self.next_pause + 1).min(PAUSE_MAX));
    }
}

/// The rows of a valid snapshot that can be a base.
fn packed(table: &TableSnapshot, base: Option<&Base>) -> Option<PackedRows> {
    if table.placement != Placement::WHOLE || table.rows.len() > DELTA_ROWS_MAX {
        return None;
    }
    let mut rows = base.map_or_else(PackedRowsBuilder::default, |base| PackedRowsBuilder::sized_like(&base.rows));
    let mut total = 0;
    for row in &table.rows {
        let bytes: usize = row.iter().map(Value::bytes).sum();
        total += bytes;
        if bytes > ROW_BYTES_MAX || total > BASE_BYTES_MAX || table.schema.check_row(row).is_err() {
            return None;
        }
        rows.push_trimmed(row);
    }
    Some(rows.finish())
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, Kept};

    use super::*;

    fn table(name: &str, value: impl Into<Value>) -> TableSnapshot {
        let schema = TableSchema::of(name, &[("a", DataType::Int64, "")]).unwrap();
        TableSnapshot::new(schema.into(), vec![vec![value.into()]], 1)
    }

    /// The references of a push: `=` for an unchanged table, `+` for a delta, and the base revision.
    fn references(plan: &Plan) -> String {
        let unchanged = plan.unchanged.iter().map(|one| format!("{}={}", one.table, one.revision));
        let deltas = plan.deltas.iter().map(|one| format!("{}+{}", one.table, one.base_revision));
        unchanged.chain(deltas).collect::<Vec<_>>().join(" ")
    }

    fn push(bases: &mut Bases, tables: &[TableSnapshot], revision: u64) -> String {
        let (plan, _) = bases.plan(tables.to_vec());
        let references = references(&plan);
        bases.acknowledged(plan, &[], revision, &[TableRefusal::new("refused", "")]);
        references
    }

    #[test]
    fn only_acknowledged_snapshots_are_used_as_delta_bases() {
        let mut bases = Bases::default();
        let tables = |b: i64| [table("a", 1), table("b", b), table("refused", 1), table("log", 1).added(Kept::ALL)];
        assert_eq!(push(&mut bases, &tables(1), 5), "");
        assert_eq!(push(&mut bases, &tables(2), 6), "a=5 b+5");
        assert_eq!(push(&mut bases, &tables(2), 7), "a=5 b=6");
        assert_eq!(push(&mut bases, &tables(3), 8), "a=5 b+6");
        assert_eq!(push(&mut bases, &tables(4), 9), "a=5 b+8");
    }

    #[test]
    fn full_push_fallback_contains_the_original_tables() {
        let mut bases = Bases::default();
        push(&mut bases, &[table("a", Value::Null), table("b", 1)], 5);
        let tables = vec![table("a", Value::Null), table("new", 1), table("b", Value::Null)];
        let (plan, fallback) = bases.plan(tables.clone());
        assert_eq!(references(&plan), "a=5 b+5");
        assert_eq!(fallback.into_iter().map(TableSnapshot::from).collect::<Vec<_>>(), tables);
    }

    #[test]
    fn invalid_tables_and_new_schemas_are_sent_in_full() {
        let other = TableSchema::of("a", &[("b", DataType::Int64, "")]).unwrap();
        for tables in [
            vec![table("a", "text")],
            vec![table("a", 1), table("a", 1)],
            vec![TableSnapshot { schema: other.into(), ..table("a", 1) }],
        ] {
            let mut bases = Bases::default();
            push(&mut bases, &[table("a", 1)], 5);
            assert_eq!(push(&mut bases, &tables, 6), "");
        }
    }

    #[test]
    fn no_table_is_declared_unchanged_after_an_unanswered_push() {
        let mut bases = Bases::default();
        push(&mut bases, &[table("a", 1)], 5);
        bases.plan(vec![table("a", 2)]);
        assert_eq!(push(&mut bases, &[table("a", 1)], 7), "a+5");
        assert_eq!(push(&mut bases, &[table("a", 1)], 8), "a=7");
    }

    #[test]
    fn repeated_delta_rejections_back_off_exponentially() {
        let mut bases = Bases::default();
        let mut sends_delta = |value: &i64| {
            let tables = [table("a", *value)];
            let (mut plan, _) = bases.plan(tables.to_vec());
            let is_delta = !plan.deltas.is_empty();
            if is_delta {
                bases.rejected();
                (plan, _) = bases.plan(tables.to_vec());
            }
            bases.acknowledged(plan, &[], 1, &[]);
            is_delta
        };
        assert_eq!((0..50).filter(&mut sends_delta).collect::<Vec<_>>(), [1, 2, 4, 8, 16, 32, 48]);
    }
}
