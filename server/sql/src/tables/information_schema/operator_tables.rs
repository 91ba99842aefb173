//! How MySQL's metadata shows operator tables: their definitions, and their primary keys.

use unum_catalog::tables::operator::default_of;
use unum_common::text::{datetime_text, double_text};
use unum_dialect::syntax::names::{CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA};
use unum_dialect::value::stored::type_text;
use unum_proto::model::typed::Null;
use unum_proto::model::{Row, TableName, Value};
use unum_proto::stored::{OperatorColumn, OperatorTable};
use unum_proto::typed_rows;

use crate::statement::view::{quoted_name, quoted_text};
use crate::tables::read_context::{ReadContext, Reads, SystemTable};

const PRIMARY: &str = "PRIMARY";

/// A value as MySQL prints it. A time is in UTC.
pub fn value_text(value: &Value) -> Option<String> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(truth) => u8::from(*truth).to_string(),
        Value::Int64(number) => number.to_string(),
        Value::UInt64(number) => number.to_string(),
        Value::Float64(number) => double_text(*number),
        Value::Text(text) => text.clone(),
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Timestamp(us) => {
            let digits = if us % 1_000_000 == 0 { 0 } else { 6 };
            datetime_text(chrono::DateTime::from_timestamp_micros(*us)?.naive_utc(), digits)
        }
    })
}

/// The statement that creates a table, in the form that MySQL's tools parse. It has only the `visible` columns.
pub(super) fn create_statement(name: &str, table: &OperatorTable, is_visible: impl Fn(&str) -> bool) -> String {
    let mut lines = Vec::from_iter(table.columns.iter().filter(|column| is_visible(&column.name)).map(column_line));
    if table.key.iter().all(|part| is_visible(part)) {
        lines.push(format!(
            "  PRIMARY KEY ({})",
            Vec::from_iter(table.key.iter().map(|part| quoted_name(part))).join(",")
        ));
    }
    let comment =
        if table.comment.is_empty() { String::new() } else { format!(" COMMENT={}", quoted_text(&table.comment)) };
    format!("CREATE TABLE `{name}` (\n{}\n) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin{comment}", lines.join(",\n"))
}

fn column_line(column: &OperatorColumn) -> String {
    let mut line = format!("  {} {}", quoted_name(&column.name), type_text(column));
    if column.is_not_null {
        line.push_str(" NOT NULL");
    }
    let default = default_of(column);
    if let Some(text) = value_text(&default) {
        // The offset keeps the statement's meaning in every time zone.
        let offset = if matches!(default, Value::Timestamp(_)) { "+00:00" } else { "" };
        line.push_str(&format!(" DEFAULT {}", quoted_text(&format!("{text}{offset}"))));
    }
    if !column.comment.is_empty() {
        line.push_str(&format!(" COMMENT {}", quoted_text(&column.comment)));
    }
    line
}

/// The tables whose whole key the reader may see.
fn keyed(view: &ReadContext) -> impl Iterator<Item = (&TableName, &OperatorTable)> {
    view.state
        .operator_tables()
        .filter(|(name, table)| table.key.iter().all(|part| view.rights().sees(name.as_str(), part)))
}

/// One row for each column of each primary key. Positions start at 1.
fn key_rows(view: &ReadContext, row: fn(&str, &str, u32) -> Row) -> Vec<Row> {
    let of_table = |(name, table): (&TableName, &OperatorTable)| {
        Vec::from_iter(table.key.iter().zip(1..).map(|(column, position)| row(name.as_str(), column, position)))
    };
    keyed(view).flat_map(of_table).collect()
}

typed_rows! {
    const USAGE_COLUMNS;
    fn usage_row(table: &str, column: &str, position: u32) {}
    "CONSTRAINT_CATALOG": Text, "Always def" => CATALOG;
    "CONSTRAINT_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "CONSTRAINT_NAME": Text, "Always PRIMARY" => PRIMARY;
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "TABLE_NAME": Text, "Table name" => table;
    "COLUMN_NAME": Text, "Column name" => column;
    "ORDINAL_POSITION": Int64, "Position in the key, starting at 1" => i64::from(position);
    "POSITION_IN_UNIQUE_CONSTRAINT": Int64, "Always NULL" => Null;
    "REFERENCED_TABLE_SCHEMA": Text, "Always NULL" => Null;
    "REFERENCED_TABLE_NAME": Text, "Always NULL" => Null;
    "REFERENCED_COLUMN_NAME": Text, "Always NULL" => Null;
}

pub(super) static KEY_COLUMN_USAGE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "key_column_usage",
    comment: "Columns of the primary keys of operator tables",
    columns: USAGE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| key_rows(view, usage_row),
};

typed_rows! {
    const INDEX_COLUMNS;
    fn index_row(table: &str, column: &str, position: u32) {}
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "TABLE_NAME": Text, "Table name" => table;
    "NON_UNIQUE": Int64, "Always 0" => 0i64;
    "INDEX_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "INDEX_NAME": Text, "Always PRIMARY" => PRIMARY;
    "SEQ_IN_INDEX": UInt64, "Position in the key, starting at 1" => u64::from(position);
    "COLUMN_NAME": Text, "Column name" => column;
    "COLLATION": Text, "Always A, for ascending" => "A";
    "CARDINALITY": Int64, "Always NULL" => Null;
    "SUB_PART": Int64, "Always NULL" => Null;
    "PACKED": Text, "Always NULL" => Null;
    "NULLABLE": Text, "Always empty" => "";
    "INDEX_TYPE": Text, "Always BTREE" => "BTREE";
    "COMMENT": Text, "Always empty" => "";
    "INDEX_COMMENT": Text, "Always empty" => "";
    "IS_VISIBLE": Text, "Always YES" => "YES";
    "EXPRESSION": Text, "Always NULL" => Null;
}

pub(super) static STATISTICS: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "statistics",
    comment: "Primary keys of operator tables, as indexes",
    columns: INDEX_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| key_rows(view, index_row),
};

typed_rows! {
    const CONSTRAINT_COLUMNS;
    fn constraint_row(table: &str) {}
    "CONSTRAINT_CATALOG": Text, "Always def" => CATALOG;
    "CONSTRAINT_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "CONSTRAINT_NAME": Text, "Always PRIMARY" => PRIMARY;
    "TABLE_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "TABLE_NAME": Text, "Table name" => table;
    "CONSTRAINT_TYPE": Text, "Always PRIMARY KEY" => "PRIMARY KEY";
    "ENFORCED": Text, "Always YES" => "YES";
}

pub(super) static TABLE_CONSTRAINTS: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "table_constraints",
    comment: "Primary keys of operator tables, as constraints",
    columns: CONSTRAINT_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| keyed(view).map(|(name, _)| constraint_row(name.as_str())).collect(),
};
