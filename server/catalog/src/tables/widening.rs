//! Columns that some rows have widened, and their return to the type of the other values.
//!
//! Rows are stored as pushed, so narrowing changes only the schema. It never parses a string: while any row holds one,
//! even `007` or `12`, the column stays TEXT. TEXT narrows from feature level 2 on, where `ALTER TABLE … MODIFY`
//! reliably marks a type as deliberate, and every other type from level 5 on.

use std::sync::Arc;

use unum_proto::model::{DataType, NodeKey, TableName, ValueRef};

use crate::transition::Transition;
use crate::{ColumnFacts, Hashed, KnownSchema, State, Table, Widened};

/// The types that a column tries, in this order, while some value does not fit its previous one.
const NARROWER_THAN_BLOB: [DataType; 5] =
    [DataType::Int64, DataType::UInt64, DataType::Float64, DataType::Timestamp, DataType::Text];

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
    /// The position and the previous type of each column of a table that may narrow again.
    pub fn narrowable_columns<'a>(&self, table: &'a Table) -> impl Iterator<Item = (usize, DataType)> + use<'a> {
        let rules = self.apply_rules();
        table.schema.columns_and_facts().enumerate().filter_map(move |(position, (column, facts))| {
            let is_text = column.data_type == DataType::Text;
            if !(rules.narrows_every_type() || (is_text && rules.narrows_text_columns())) {
                return None;
            }
            Some((position, facts.widening(column.data_type)?.from))
        })
    }

    /// The type to which a widened column can return, because no row or unfinished upload needs its current one.
    pub fn restorable_type(&self, name: &TableName, position: usize) -> Option<DataType> {
        let table = self.tables.get(name)?;
        let (_, previous) = self.narrowable_columns(table).find(|(widened, _)| *widened == position)?;
        let column = &table.schema.columns[position];
        let fits = |data_type: &DataType| {
            let uploads = self.all_unfinished().filter(|(_, table, _)| *table == name);
            let mut rows = table.row_refs().chain(uploads.flat_map(|(.., upload)| upload.pieces().row_refs()));
            rows.all(|row| row.value(position).fits(*data_type)) && self.ended_rows_fit(name, &column.name, *data_type)
        };
        let between: &[DataType] = match column.data_type {
            DataType::Text => &NARROWER_THAN_BLOB[..NARROWER_THAN_BLOB.len() - 1],
            DataType::Bytes => &NARROWER_THAN_BLOB,
            _ => &[],
        };
        std::iter::once(previous).chain(between.iter().copied()).find(fits)
    }

    /// The widened columns in which a node has values that need the wider type.
    pub(crate) fn columns_kept_wide_by(&self, node: &NodeKey, name: &TableName) -> Vec<usize> {
        let Some(table) = self.tables.get(name) else { return Vec::new() };
        let is_kept_wide = |&(position, previous): &(usize, DataType)| {
            table.node_rows(node).any(|row| match (table.schema.columns[position].data_type, row.value(position)) {
                (DataType::Text, value) => matches!(value, ValueRef::Text(_)),
                (DataType::Bytes, value) => matches!(value, ValueRef::Bytes(_)),
                (_, value) => !value.fits(previous),
            })
        };
        self.narrowable_columns(table).filter(is_kept_wide).map(|(position, _)| position).collect()
    }
}

impl Transition<'_> {
    /// Narrows a column if [`State::restorable_type`] allows it.
    pub(crate) fn restore_type(&mut self, name: &TableName, position: usize) {
        let Some(data_type) = self.state.restorable_type(name, position) else { return };
        let before = Arc::clone(&self.state.tables[name].schema);
        let is_original = before.facts(position).widening(data_type).is_none();
        let schema = Hashed::schema(match is_original || !self.state.apply_rules().narrows_every_type() {
            true => before.with_type(position, data_type),
            false => before.less_widened(position, data_type),
        });
        self.state.tables.part.replace(Some(before.part()), Some(schema.part()));
        let table = self.table_mut(name);
        table.schema = Arc::new(schema);
        table.columnar.redrawn();
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::DataType::{Bool, Bytes, Float64, Int64, Text};
    use unum_proto::model::FeatureLevel;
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
            for level in (2..=level.get()).map(FeatureLevel::new) {
                catalog.apply(Command::SetLevel { at_us: 1, level });
            }
            catalog
        }

        /// Returns the column's type afterward.
        fn apply(&mut self, command: Command) -> Option<DataType> {
            let state = &mut self.0;
            state.apply(state.revision + 1, command);
            assert_eq!(State::decode(state.revision, state.encoded_records()).unwrap().hash(), state.hash());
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
    fn every_widened_column_regains_its_type_from_level_5_on() {
        let bytes = Value::Bytes(vec![0xff]);
        for (usual, odd, narrow, wide) in [
            (Value::from("x"), bytes.clone(), Text, Bytes),
            (9.into(), bytes, Int64, Bytes),
            (9.into(), 1.5.into(), Int64, Float64),
            (true.into(), 2.into(), Bool, Int64),
        ] {
            for (level, last) in [(FeatureLevel::V4, wide), (FeatureLevel::V5, narrow)] {
                let mut db = Catalog::at(level);
                assert_eq!([db.push("a", usual.clone()), db.push("b", odd.clone()), db.sweep()], [narrow, wide, wide]);
                assert_eq!([db.push("b", usual.clone()), db.push("c", odd.clone())], [last, wide]);
                db.apply(Command::RemoveNode { at_us: 3, node: NodeKey::parse("db", "c").unwrap() });
                assert_eq!(db.sweep(), last);
            }
        }
    }

    #[test]
    fn column_that_widened_several_times_narrows_step_by_step() {
        let mut db = Catalog::at(FeatureLevel::V5);
        let widened = [db.push("a", 9), db.push("b", 1.5), db.push("c", "N/A"), db.push("d", Value::Bytes(vec![0xff]))];
        assert_eq!(widened, [Int64, Float64, Text, Bytes]);
        assert_eq!([db.push("d", 1), db.push("c", 1), db.push("b", 1)], [Text, Float64, Int64]);
    }

    #[test]
    fn feature_level_1_never_narrows_a_column_type() {
        let mut db = Catalog::at(FeatureLevel::V1);
        assert_eq!([db.push("a", 9), db.push("a", "N/A"), db.push("a", 5), db.sweep()], [Int64, Text, Text, Text]);
    }
}
