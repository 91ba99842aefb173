//! `information_schema.columns`: the columns of all tables (MySQL-compatible).

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType as ArrowType, Field};
use unum_dialect::syntax::names::{CATALOG, INFORMATION_SCHEMA};
use unum_proto::model::typed::Null;
use unum_proto::typed_rows;

use crate::tables::read_context::{Listed, ReadContext, Reads, RowIter, SystemTable, column_type, shown, type_name};

/// The maximum length that MySQL reports for TEXT and BLOB.
const TEXT_BYTES_MAX: u64 = 65_535;

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, table: &Listed<'_>, position: usize, field: &Field) {
        let sql_type = type_name(field.data_type());
        let text = |value: &str| (field.data_type() == &ArrowType::Utf8).then(|| value.to_owned());
        let has_length = matches!(field.data_type(), ArrowType::Utf8 | ArrowType::Binary);
        let length = has_length.then_some(TEXT_BYTES_MAX);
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
        let base_type = if field.data_type() == &ArrowType::Boolean { "tinyint".to_owned() } else { sql_type.to_lowercase() };
    }
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Schema name" => table.schema;
    "TABLE_NAME": Text, "Table name" => &table.name;
    "COLUMN_NAME": Text, "Column name" => shown(field);
    "ORDINAL_POSITION": UInt64, "Position in the table, starting at 1" => position as u64 + 1;
    "COLUMN_DEFAULT": Text, "Always NULL" => Null;
    "IS_NULLABLE": Text, "Always YES: the value is NULL for nodes that do not push the column" => "YES";
    "DATA_TYPE": Text, "Type name in lower case, without UNSIGNED" => base_type.split([' ', '(']).next().unwrap_or_default();
    "CHARACTER_MAXIMUM_LENGTH": UInt64, "Nominal maximum length of a TEXT or BLOB column, in bytes" => length;
    "CHARACTER_OCTET_LENGTH": UInt64, "Same as CHARACTER_MAXIMUM_LENGTH" => length;
    "NUMERIC_PRECISION": UInt64, "Precision of a numeric column" => precision;
    "NUMERIC_SCALE": UInt64, "Scale of a DECIMAL column; 0 for integer columns" => scale;
    "DATETIME_PRECISION": UInt64, "Fractional seconds precision" => matches!(field.data_type(), ArrowType::Timestamp(..)).then_some(6u64);
    "CHARACTER_SET_NAME": Text, "Character set: utf8mb4 for TEXT columns" => text("utf8mb4");
    "COLLATION_NAME": Text, "Collation: utf8mb4_bin for TEXT columns" => text("utf8mb4_bin");
    "COLUMN_TYPE": Text, "Full column type" => column_type(field.data_type());
    "COLUMN_KEY": Text, "Always empty" => "";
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
