//! Fills TiDB-compatible tables from pushed tables, matching column names case-insensitively.

use unum_catalog::Node;
use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::tables::columnar::Rows;
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{CONFIG_TABLE, DataType, Row, TableName, Value};
use unum_proto::schemas;

use crate::tables::read_context::{Columns, ReadContext, RowIter};

/// Whether docs/reference/TABLES.md documents this pushed table. Such a table exists only after its first row is
/// pushed.
pub(crate) fn is_documented(name: &str) -> bool {
    name == AUDIT_TABLE || schemas::HOST_TABLES.contains(&name) || schemas::current::table(name).is_some()
}

/// TiDB's INSTANCE value: the node's `instance` label (such as `10.0.0.1:4000`), or otherwise its ID.
pub fn instance(node: &Node) -> &str {
    let label = node.description.labels.get("instance");
    label.map_or(node.description.key.id.as_str(), String::as_str)
}

/// A column: its name, type and comment.
pub type Column = (&'static str, DataType, &'static str);

/// Builds INSTANCE followed by the named columns of `pushed`, in TiDB's spelling. An unknown name is a compile error.
pub const fn with_instance<const N: usize>(names: [&'static str; N], pushed: Columns) -> [Column; N] {
    let mut columns = [INSTANCE; N];
    let mut at = 1;
    while at < N {
        columns[at] = renamed(names[at], names[at], pushed);
        at += 1;
    }
    columns
}

/// The column that names a row's node.
pub const INSTANCE: Column =
    ("INSTANCE", DataType::Text, "The node's instance label, or its ID if the label is not set");

/// Returns the pushed column `source`, renamed to TiDB's `name`. It is a compile error if `pushed` has no such column.
pub const fn renamed(name: &'static str, source: &str, pushed: Columns) -> Column {
    let mut found = 0;
    while !source.eq_ignore_ascii_case(pushed[found].0) {
        found += 1;
    }
    (name, pushed[found].1, pushed[found].2)
}

/// TiDB's name of a column, and the pushed column that fills it.
pub type Mapping = (&'static str, &'static str);

/// Builds TiDB's column definitions by renaming the columns of `pushed` according to `mapping`.
pub const fn mapped<const N: usize>(mapping: [Mapping; N], pushed: Columns) -> [Column; N] {
    let (mut columns, mut at) = ([INSTANCE; N], 0);
    while at < N {
        if !mapping[at].0.eq_ignore_ascii_case(INSTANCE.0) {
            columns[at] = renamed(mapping[at].0, mapping[at].1, pushed);
        }
        at += 1;
    }
    columns
}

/// Projects the nodes' rows of the pushed table `name` onto `columns`. TYPE and INSTANCE come from the node.
pub fn rows(view: &ReadContext, name: &str, columns: Columns) -> Vec<Row> {
    mapped_rows(view, name, columns, &[]).collect()
}

/// Like [`rows`], but lazy; `mapping` names the pushed columns.
pub fn mapped_rows<'a>(view: &'a ReadContext, name: &str, columns: &[Column], mapping: &[Mapping]) -> RowIter<'a> {
    let table = name.parse::<TableName>().ok().and_then(|name| view.table(&name));
    let Some(table) = table else { return Box::new(std::iter::empty()) };
    let position = |(name, ..): &Column| {
        let source = mapping.iter().find(|(own, _)| own == name).map_or(*name, |(_, source)| source);
        table.schema.position(&source.to_lowercase())
    };
    let columns: Vec<(Column, Option<usize>)> = columns.iter().map(|column| (*column, position(column))).collect();
    let nodes = table.snapshots.keys().filter_map(move |key| view.state.nodes.get(key));
    // Configuration statements also concern nodes that will start again.
    let has_all = view.rows_in(INFORMATION_SCHEMA) == Rows::LastKnown || name == CONFIG_TABLE;
    let nodes = nodes.filter(move |node| has_all || !view.state.omits_rows(node, table));
    let rows = nodes.flat_map(move |node| table.node_rows(&node.description.key).map(move |row| (node, row.to_row())));
    Box::new(rows.map(move |(node, row)| {
        let value = |&((name, data_type, _), position): &(Column, Option<usize>)| match name {
            "TYPE" => node.description.key.node_type.as_str().into(),
            "INSTANCE" => instance(node).into(),
            _ => convert(position.and_then(|position| row.get(position)), data_type),
        };
        columns.iter().map(value).collect()
    }))
}

/// Converts a pushed value to the type of TiDB's column, or to NULL if that is not possible.
pub(super) fn convert(value: Option<&Value>, to: DataType) -> Value {
    let Some(value) = value else { return Value::Null };
    match (value, to) {
        (Value::Null, _) => Value::Null,
        (value, to) if value.data_type() == Some(to) => value.clone(),
        (Value::UInt64(number), DataType::Int64) => i64::try_from(*number).ok().into(),
        (Value::Int64(number), DataType::UInt64) => u64::try_from(*number).ok().into(),
        (Value::Int64(number), DataType::Float64) => (*number as f64).into(),
        (Value::UInt64(number), DataType::Float64) => (*number as f64).into(),
        (Value::Float64(number), DataType::Int64) => (*number as i64).into(),
        (Value::Float64(number), DataType::UInt64) if *number >= 0.0 => (*number as u64).into(),
        (Value::Int64(number), DataType::Bool) => (*number != 0).into(),
        (Value::UInt64(number), DataType::Bool) => (*number != 0).into(),
        (Value::Bool(truth), DataType::Int64) => i64::from(*truth).into(),
        (Value::Text(text), DataType::Int64) => text.parse::<i64>().ok().into(),
        (Value::Text(text), DataType::UInt64) => text.parse::<u64>().ok().into(),
        (Value::Text(text), DataType::Float64) => text.parse::<f64>().ok().into(),
        (Value::Int64(number), DataType::Text) => number.to_string().into(),
        (Value::UInt64(number), DataType::Text) => number.to_string().into(),
        (Value::Float64(number), DataType::Text) => number.to_string().into(),
        (Value::Bool(truth), DataType::Text) => truth.to_string().into(),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_convert_to_the_tidb_column_type_or_null() {
        for (value, to, expected) in [
            (Value::UInt64(7), DataType::Int64, Value::Int64(7)),
            (Value::UInt64(u64::MAX), DataType::Int64, Value::Null),
            (Value::Int64(-1), DataType::UInt64, Value::Null),
            (Value::Int64(1), DataType::Bool, Value::Bool(true)),
            ("1.5".into(), DataType::Float64, Value::Float64(1.5)),
            ("x".into(), DataType::Float64, Value::Null),
            (Value::Timestamp(5), DataType::Timestamp, Value::Timestamp(5)),
            (Value::Timestamp(5), DataType::Int64, Value::Null),
        ] {
            assert_eq!(convert(Some(&value), to), expected, "{value:?} as {to}");
        }
        assert_eq!(convert(None, DataType::Text), Value::Null);
    }
}
