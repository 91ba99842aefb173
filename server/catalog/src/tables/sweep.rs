//! Garbage collection of tables and columns that have long been unused.

use unum_proto::model::CONFIG_TABLE;

use super::alter_table::ResendScope;
use super::unused::{SchemaObject, Unused};
use crate::transition::Transition;

impl Transition<'_> {
    /// Marks newly unused tables and columns among `places`, and drops those unused since `before_us`. Returns the
    /// number dropped. Also narrows columns that no longer need to be TEXT.
    pub(crate) fn sweep(&mut self, places: &[SchemaObject], before_us: i64) -> u32 {
        let mut gone = 0;
        for place in places {
            let SchemaObject { table: name, column } = place;
            let Some(table) = self.state.tables.get(name) else {
                self.put_unused(name, Unused::default());
                continue;
            };
            let is_unused = name.as_str() != CONFIG_TABLE && table.is_unused(column.as_ref());
            if let Some(position) = column.as_ref().and_then(|column| table.schema.position(column.as_str())) {
                self.restore_type(name, position);
            }
            let since = self.state.unused_since_us(name, column.as_ref());
            match (is_unused, since) {
                (true, Some(since)) if since <= before_us => {
                    let taken = match column {
                        None => self.remove_table(name),
                        // Dropping a table's only column fails, which is ignored. `ResendScope::All` would make the
                        // nodes push the column again and recreate it.
                        Some(column) => self.drop_column(name, column, true, ResendScope::Altered).unwrap_or(false),
                    };
                    gone += u32::from(taken);
                    self.mark_used(place);
                }
                (true, Some(_)) => {}
                (true, None) => self.mark(place, Some(self.at_us)),
                (false, _) => self.mark_used(place),
            }
        }
        gone
    }

    /// Clears the unused mark, which restarts the retention period.
    pub(super) fn mark_used(&mut self, place: &SchemaObject) {
        self.mark(place, None);
    }

    fn mark(&mut self, place: &SchemaObject, since_us: Option<i64>) {
        let mut unused = self.state.unused.get(&place.table).map_or_else(Unused::default, |of| of.value().clone());
        match (&place.column, since_us) {
            (None, since_us) => unused.table_since_us = since_us,
            (Some(column), Some(since_us)) => {
                unused.columns_since_us.insert(column.clone(), since_us);
            }
            (Some(column), None) => {
                unused.columns_since_us.remove(column);
            }
        }
        self.put_unused(&place.table, unused);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot, Value};

    use super::*;
    use crate::{Command, Outcome, StampedPush, State};

    const KEEP_US: i64 = 100;

    struct Cluster(State);

    impl Cluster {
        fn apply(&mut self, command: Command) -> Outcome {
            self.0.apply(self.0.revision + 1, command).outcome
        }

        fn push(&mut self, sequence: u64, b: Value) {
            let schema = TableSchema::of("t", &[("a", DataType::Int64, ""), ("b", DataType::Text, "")]).unwrap();
            let rows = vec![vec![1i64.into(), b]];
            let table = TableSnapshot::new(schema.into(), rows, 1);
            let node = NodeDescription::new(NodeKey::parse("db", "1").unwrap());
            let push = StampedPush::new(Push::new(node, 1, sequence, vec![table]).unwrap());
            self.apply(Command::Pushes { received_at_us: 1, pushes: vec![push] });
        }

        fn sweep(&mut self, at_us: i64, column: Option<&str>) -> u32 {
            let place =
                SchemaObject { table: "t".parse().unwrap(), column: column.map(|column| column.parse().unwrap()) };
            match self.apply(Command::Sweep { at_us, before_us: at_us - KEEP_US, places: vec![place] }) {
                Outcome::Swept { gone } => gone,
                other => panic!("{other:?}"),
            }
        }

        fn columns(&self) -> Option<usize> {
            self.0.tables.values().next().map(|table| table.schema.columns.len())
        }

        fn revision_of_rows(&self) -> u64 {
            self.0.tables.values().flat_map(|table| table.snapshots.values()).map(|rows| rows.revision).max().unwrap()
        }

        fn is_restored(&self) {
            self.0.check_invariants().unwrap();
        }
    }

    #[test]
    fn all_null_column_is_dropped_after_the_retention_period() {
        let mut cluster = Cluster(State::default());
        cluster.push(1, Value::Null);
        assert_eq!((cluster.sweep(1000, Some("b")), cluster.columns()), (0, Some(2)));
        cluster.is_restored();
        // A non-NULL value between two sweeps restarts the column's retention period.
        cluster.push(2, "x".into());
        assert_eq!(cluster.sweep(1050, Some("b")), 0);
        cluster.push(3, Value::Null);
        assert_eq!((cluster.sweep(1200, Some("b")), cluster.sweep(1299, Some("b"))), (0, 0));
        assert_eq!((cluster.sweep(1300, Some("b")), cluster.columns()), (1, Some(1)));
        assert!(cluster.revision_of_rows() < cluster.0.revision, "the node need not resend its rows");
        assert!(cluster.0.unused.is_empty());
        // Sweeping ignores unknown columns, and tables and columns that have values.
        assert_eq!((cluster.sweep(2000, Some("a")), cluster.sweep(9000, Some("a"))), (0, 0));
        assert_eq!((cluster.sweep(2000, Some("c")), cluster.sweep(9000, Some("c"))), (0, 0));
        assert_eq!((cluster.sweep(2000, None), cluster.sweep(9000, None)), (0, 0));
        cluster.push(4, "y".into());
        assert_eq!(cluster.columns(), Some(2));
        cluster.is_restored();
    }

    #[test]
    fn table_without_nodes_is_dropped_after_the_retention_period() {
        let mut cluster = Cluster(State::default());
        cluster.push(1, "x".into());
        cluster.apply(Command::RemoveNode { at_us: 1, node: NodeKey::parse("db", "1").unwrap() });
        assert_eq!((cluster.sweep(1000, None), cluster.columns()), (0, Some(2)));
        assert_eq!((cluster.sweep(1099, None), cluster.sweep(1100, None)), (0, 1));
        assert_eq!((cluster.columns(), cluster.0.unused.len()), (None, 0));
        cluster.is_restored();
    }
}
