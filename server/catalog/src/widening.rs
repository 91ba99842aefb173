//! Columns that are TEXT only because some rows hold strings, and their return to the type of the other values.
//!
//! Rows are stored as pushed, so narrowing changes only the schema. It never parses a string: while any row holds one,
//! even `007` or `12`, the column stays TEXT. It starts at feature level 2, where `ALTER TABLE … MODIFY` reliably marks
//! a type as deliberate.

use std::sync::Arc;

use unum_proto::model::{DataType, FeatureLevel, NodeKey, TableName};

use crate::apply::Transition;
use crate::stored::first_string;
use crate::{ColumnFacts, Hashed, KnownSchema, State, Widened};

impl ColumnFacts {
    /// The last widening of a column whose type is now `current`.
    pub fn widening(&self, current: DataType) -> Option<&Widened> {
        self.widened.as_ref().filter(|widened| widened.from != current)
    }
}

impl KnownSchema {
    /// The position and the previous type of each column that pushed strings have widened to TEXT.
    pub fn widened_to_text(&self) -> impl Iterator<Item = (usize, DataType)> {
        self.columns_and_facts().enumerate().filter_map(|(position, (column, facts))| {
            let widened = facts.widening(column.data_type).filter(|_| column.data_type == DataType::Text)?;
            Some((position, widened.from))
        })
    }
}

impl State {
    /// The type to which a widened TEXT column can return, because no row or unfinished upload needs TEXT.
    pub fn restorable_type(&self, name: &TableName, position: usize) -> Option<DataType> {
        let table = self.tables.get(name).filter(|_| self.level() >= FeatureLevel::V2)?;
        let (_, previous) = table.schema.widened_to_text().find(|(widened, _)| *widened == position)?;
        let fits = |data_type: &DataType| {
            let uploads = self.all_unfinished().filter(|(_, table, _)| *table == name);
            let mut rows = table.row_refs().chain(uploads.flat_map(|(.., upload)| upload.pieces().row_refs()));
            rows.all(|row| row.value(position).fits(*data_type))
        };
        [previous, DataType::Int64, DataType::UInt64, DataType::Float64, DataType::Timestamp].into_iter().find(fits)
    }

    /// The widened TEXT columns in which a node has strings.
    pub(crate) fn columns_kept_wide_by(&self, node: &NodeKey, name: &TableName) -> Vec<usize> {
        let Some(table) = self.tables.get(name) else { return Vec::new() };
        let has_string = |position: &usize| first_string(table.node_rows(node), *position).is_some();
        table.schema.widened_to_text().map(|(position, _)| position).filter(has_string).collect()
    }
}

impl Transition<'_> {
    /// Narrows a column if [`State::restorable_type`] allows it.
    pub(crate) fn restore_type(&mut self, name: &TableName, position: usize) {
        let Some(data_type) = self.state.restorable_type(name, position) else { return };
        let before = Arc::clone(&self.state.tables[name].schema);
        let schema = Hashed::schema(before.with_type(position, data_type));
        self.state.replaced(Some(before.part()), Some(schema.part()));
        let table = self.table_mut(name);
        table.schema = Arc::new(schema);
        table.columnar.redrawn();
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::DataType::{Float64, Int64, Text};
    use unum_proto::model::Value;
    use unum_proto::model::{Kept, NodeDescription, Part, Placement, Push, TableSchema, TableSnapshot};

    use super::*;
    use crate::change::CatalogChange;
    use crate::{Command, SchemaObject, StampedPush};

    /// A catalog with one table `t` that has one column `ms`.
    struct Catalog(State);

    impl Catalog {
        fn at(level: FeatureLevel) -> Self {
            let mut catalog = Self(State::default());
            if level > FeatureLevel::V1 {
                catalog.apply(Command::SetLevel { at_us: 1, level });
            }
            catalog
        }

        /// Returns the column's type afterward.
        fn apply(&mut self, command: Command) -> Option<DataType> {
            let state = &mut self.0;
            state.apply(state.revision + 1, command);
            let records = state.records().map(|(key, record)| (key, record.to_owned())).collect::<Vec<_>>();
            assert_eq!(State::restore(state.revision, records).unwrap().hash(), state.hash());
            Some(state.tables.values().next()?.schema.columns[0].data_type)
        }

        fn place(&mut self, id: &str, value: impl Into<Value>, placement: Placement) -> DataType {
            let value = value.into();
            let schema = TableSchema::of("t", &[("ms", value.data_type().unwrap(), "")]).unwrap();
            let table = TableSnapshot { placement, ..TableSnapshot::new(schema.into(), vec![vec![value]], 1) };
            let node = NodeDescription::new(NodeKey::parse("db", id).unwrap());
            let push = Push::new(node, 1, self.0.revision + 1, vec![table]).unwrap();
            self.apply(Command::Pushes { received_at_us: 2, pushes: vec![StampedPush::new(push)] }).unwrap()
        }

        fn push(&mut self, id: &str, value: impl Into<Value>) -> DataType {
            self.place(id, value, Placement::WHOLE)
        }

        fn sweep(&mut self) -> DataType {
            let places = vec![SchemaObject { table: "t".parse().unwrap(), column: Some("ms".parse().unwrap()) }];
            self.apply(Command::Sweep { at_us: 3, before_us: 0, places }).unwrap()
        }

        fn alter_to_text(&mut self) {
            let change =
                CatalogChange::SetType { table: "t".parse().unwrap(), column: "ms".parse().unwrap(), data_type: Text };
            self.apply(Command::Change { at_us: 3, change_key: self.0.revision.to_string(), change });
        }
    }

    #[test]
    fn column_narrows_when_a_push_replaces_its_last_string() {
        let mut db = Catalog::at(FeatureLevel::V2);
        assert_eq!([db.push("a", 9), db.push("b", "N/A"), db.push("c", "N/A")], [Int64, Text, Text]);
        assert_eq!([db.push("b", 5), db.sweep(), db.push("c", 6)], [Text, Text, Int64]);
        assert_eq!([db.push("b", "N/A"), db.push("a", 1.5), db.push("b", 5)], [Text, Text, Float64]);
    }

    #[test]
    fn column_narrows_even_if_its_first_value_was_a_string() {
        let mut db = Catalog::at(FeatureLevel::V2);
        assert_eq!(db.push("b", "N/A"), Text);
        assert_eq!(db.0.tables.values().next().unwrap().schema.widened_to_text().count(), 0);
        assert_eq!([db.push("a", 9), db.push("b", 5)], [Text, Int64]);
    }

    #[test]
    fn a_sweep_restores_the_type_after_rows_expire_or_their_node_is_removed() {
        let mut db = Catalog::at(FeatureLevel::V2);
        let append = Placement { part: None, added: Some(Kept { rows: 1, ..Kept::ALL }) };
        db.push("a", 9);
        assert_eq!([db.place("b", "N/A", append), db.sweep()], [Text, Text]);
        db.place("b", 5, append);
        assert_eq!([db.sweep(), db.push("c", "N/A")], [Int64, Text]);
        db.apply(Command::RemoveNode { at_us: 3, node: NodeKey::parse("db", "c").unwrap() });
        assert_eq!(db.sweep(), Int64);
    }

    #[test]
    fn narrowing_a_column_never_converts_string_values() {
        let upload = Placement { part: Some(Part { number: 1, is_last: false }), added: None };
        for (text, placement) in [("007", Placement::WHOLE), ("1.10", Placement::WHOLE), ("12", upload)] {
            let mut db = Catalog::at(FeatureLevel::V2);
            db.push("a", 9);
            assert_eq!([db.place("b", text, placement), db.push("a", 8), db.sweep()], [Text; 3], "{text}");
        }
    }

    #[test]
    fn columns_declared_as_text_are_never_narrowed_to_a_numeric_type() {
        for first in [&[Value::Int64(9)][..], &[9.into(), "N/A".into()], &["N/A".into()]] {
            let mut db = Catalog::at(FeatureLevel::V2);
            for value in first {
                db.push("a", value.clone());
            }
            db.alter_to_text();
            assert_eq!([db.push("a", "x"), db.push("a", 5), db.sweep()], [Text; 3], "{first:?}");
        }
        let mut db = Catalog::at(FeatureLevel::V2);
        assert_eq!([db.push("a", "12"), db.push("a", 5), db.sweep()], [Text; 3], "numbers declared as TEXT");
    }

    #[test]
    fn feature_level_1_never_narrows_a_column_type() {
        let mut db = Catalog::at(FeatureLevel::V1);
        assert_eq!([db.push("a", 9), db.push("a", "N/A"), db.push("a", 5), db.sweep()], [Int64, Text, Text, Text]);
    }
}
