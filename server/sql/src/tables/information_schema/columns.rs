//! `information_schema.columns`: the columns of all tables (MySQL-compatible).

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType as ArrowType, Field};
use unum_catalog::tables::operator::default_of;
use unum_dialect::syntax::names::{CATALOG, INFORMATION_SCHEMA};
use unum_dialect::value::stored::type_text;
use unum_proto::typed_rows;

use super::operator_tables::value_text;
use crate::tables::read_context::{Listed, ReadContext, Reads, RowIter, SystemTable, column_type, shown};

/// The maximum length that MySQL reports for TEXT and BLOB.
const TEXT_BYTES_MAX: u64 = 65_535;

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, table: &Listed<'_>, position: usize, field: &Field) {
        let text = |value: &str| (field.data_type() == &ArrowType::Utf8).then(|| value.to_owned());
        let has_length = matches!(field.data_type(), ArrowType::Utf8 | ArrowType::Binary);
        let definition = table.operator_table(view);
        let declared = definition.and_then(|table| table.columns.iter().find(|column| column.name == *field.name()));
        let is_key = definition.is_some_and(|table| table.key.contains(field.name()));
        let declared_length = declared.map(|column| u64::from(column.length));
        let length = has_length.then_some(declared_length.filter(|length| *length > 0).unwrap_or(TEXT_BYTES_MAX));
        let full_type = declared.map_or_else(|| column_type(field.data_type()), type_text);
        let precision: Option<u64> = match field.data_type() {
            ArrowType::Int64 => Some(19),
            ArrowType::UInt64 => Some(20),
            ArrowType::Float64 => Some(22),
            ArrowType::Boolean => Some(3),
            ArrowType::Decimal128(precision, _) | ArrowType::Decimal256(precision, _) => Some((*precision).into()),
            _ => None,
        };
        let whole = field.data_type().is_integer() || field.data_type() == &ArrowType::Boolean;
        let scale = match field.data_type() {
            ArrowType::Decimal128(_, scale) | ArrowType::Decimal256(_, scale) => u64::try_from(*scale).ok(),
            _ => whole.then_some(0),
        };
    }
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Schema name" => table.schema;
    "TABLE_NAME": Text, "Table name" => &table.name;
    "COLUMN_NAME": Text, "Column name" => shown(field);
    "ORDINAL_POSITION": UInt64, "Position in the table, starting at 1" => position as u64 + 1;
    "COLUMN_DEFAULT": Text, "Default of an operator table's column" => declared.and_then(|column| value_text(&default_of(column)));
    "IS_NULLABLE": Text, "NO for a NOT NULL column of an operator table; otherwise YES" => if declared.is_some_and(|column| column.is_not_null) { "NO" } else { "YES" };
    "DATA_TYPE": Text, "Type name in lower case, without UNSIGNED" => full_type.split([' ', '(']).next().unwrap_or_default();
    "CHARACTER_MAXIMUM_LENGTH": UInt64, "Nominal maximum length of a TEXT or BLOB column, in bytes" => length;
    "CHARACTER_OCTET_LENGTH": UInt64, "Same as CHARACTER_MAXIMUM_LENGTH" => length;
    "NUMERIC_PRECISION": UInt64, "Precision of a numeric column" => precision;
    "NUMERIC_SCALE": UInt64, "Scale of a DECIMAL column; 0 for integer columns" => scale;
    "DATETIME_PRECISION": UInt64, "Fractional seconds precision" => matches!(field.data_type(), ArrowType::Timestamp(..)).then_some(declared_length.unwrap_or(6));
    "CHARACTER_SET_NAME": Text, "Character set: utf8mb4 for TEXT columns" => text("utf8mb4");
    "COLLATION_NAME": Text, "Collation: utf8mb4_bin for TEXT columns" => text("utf8mb4_bin");
    "COLUMN_TYPE": Text, "Full column type" => full_type.as_str();
    "COLUMN_KEY": Text, "PRI for a column of an operator table's primary key" => if is_key { "PRI" } else { "" };
    "EXTRA": Text, "Always empty" => "";
    "PRIVILEGES": Text, "Always select" => "select";
    "COLUMN_COMMENT": Text, "Column description" => table.comment_of(view, field);
    "GENERATION_EXPRESSION": Text, "Always empty" => "";
}

/// Every column of every table.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "columns",
    comment: "Columns of all tables",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view, &[]).collect(),
};

pub(crate) fn rows<'a>(view: &'a ReadContext, equalities: &[(usize, String)]) -> RowIter<'a> {
    let columns = super::tables::listed(view, &TABLE, equalities).into_iter().flat_map(move |table| {
        let fields = table.arrow_schema();
        let row = |(position, field): (usize, &Arc<Field>)| row(view, &table, position, field);
        fields.fields().iter().enumerate().map(row).collect::<Vec<_>>()
    });
    Box::new(columns)
}
