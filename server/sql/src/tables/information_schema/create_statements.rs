//! `information_schema.create_statements`: each table's definition, for SHOW CREATE TABLE.

use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::{stored, typed_rows};

use super::operator_tables;
use crate::statement::view::quoted_name;
use crate::tables::read_context::{Listed, ReadContext, Reads, RowIter, SystemTable, column_type, shown};

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, table: &Listed<'_>) {}
    "TABLE_SCHEMA": Text, "Schema name" => table.schema;
    "TABLE_NAME": Text, "Table name" => &table.name;
    "CREATE_STATEMENT": Text, "CREATE TABLE or CREATE VIEW statement" => statement(view, table);
}

/// Table definitions as CREATE TABLE statements.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "create_statements",
    comment: "Table definitions as CREATE TABLE statements",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(view.list().into_iter().map(move |table| row(view, &table)))
}

fn create_view(name: &str, view: &stored::View) -> String {
    let names: Vec<String> = view.columns.iter().map(|column| quoted_name(&column.name)).collect();
    let renames = view.columns.iter().any(|column| column.name != column.source);
    let list = if renames { format!(" ({})", names.join(",")) } else { String::new() };
    format!(
        "CREATE ALGORITHM=UNDEFINED DEFINER={}@`%` SQL SECURITY INVOKER VIEW `{name}`{list} AS {}",
        quoted_name(&view.definer),
        view.definition
    )
}

fn statement(view: &ReadContext, table: &Listed<'_>) -> String {
    if let Some(definition) = table.definition() {
        return create_view(&table.name, definition);
    }
    let fields = table.arrow_schema();
    if let Some(definition) = table.operator_table(view) {
        return operator_tables::create_statement(&table.name, definition, |column| fields.index_of(column).is_ok());
    }
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let column = |field: &Arc<Field>| {
        let comment = Some(table.comment_of(view, field)).filter(|comment| !comment.is_empty());
        let comment = comment.map_or_else(String::new, |comment| format!(" COMMENT {}", quoted(comment)));
        format!("  `{}` {}{comment}", shown(field), column_type(field.data_type()))
    };
    let columns: Vec<String> = fields.fields().iter().map(column).collect();
    format!(
        "CREATE TABLE `{}` (\n{}\n) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin COMMENT={}",
        table.name,
        columns.join(",\n"),
        quoted(&table.comment)
    )
}
