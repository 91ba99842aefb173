//! `information_schema.client_errors_summary_*`: errors and warnings returned to clients (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Value;
use unum_proto::schemas::workload::CLIENT_ERRORS;
use unum_sql::tables::information_schema::pushed::{Column, mapped_rows, renamed};
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

/// Errors and warnings returned to clients, per TiDB node and error.
pub(super) static GLOBAL: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "client_errors_summary_global",
    comment: "Errors and warnings returned to clients; one row per TiDB node and error",
    columns: USER_COLUMNS.split_at(1).1,
    reads: Reads::Pushed(CLIENT_ERRORS.name),
    rows: |view| rows(view, "global", GLOBAL.columns).collect(),
};

/// Errors and warnings returned to clients, per TiDB node, user and error.
pub(super) static BY_USER: SystemTable = SystemTable {
    name: "client_errors_summary_by_user",
    comment: "Errors and warnings returned to clients; one row per TiDB node, user and error",
    columns: &USER_COLUMNS,
    rows: |view| rows(view, "user", &USER_COLUMNS).collect(),
    ..GLOBAL
};

/// Errors and warnings returned to clients, per TiDB node, client host and error.
pub(super) static BY_HOST: SystemTable = SystemTable {
    name: "client_errors_summary_by_host",
    comment: "Errors and warnings returned to clients; one row per TiDB node, client host and error",
    columns: &HOST_COLUMNS,
    rows: |view| rows(view, "host", &HOST_COLUMNS).collect(),
    ..GLOBAL
};

const USER_COLUMNS: [Column; 7] = columns("USER");
const HOST_COLUMNS: [Column; 7] = columns("HOST");

const fn column(name: &'static str) -> Column {
    renamed(name, name, CLIENT_ERRORS.columns)
}

const fn columns(first: &'static str) -> [Column; 7] {
    [
        column(first),
        column("ERROR_NUMBER"),
        column("ERROR_MESSAGE"),
        column("ERROR_COUNT"),
        column("WARNING_COUNT"),
        column("FIRST_SEEN"),
        column("LAST_SEEN"),
    ]
}

pub(crate) fn rows<'a>(view: &'a ReadContext, scope: &'a str, columns: &[Column]) -> RowIter<'a> {
    let rows = mapped_rows(view, CLIENT_ERRORS.name, &[columns, &[column("SCOPE")]].concat(), &[]);
    Box::new(rows.filter_map(move |mut row| matches!(row.pop(), Some(Value::Text(own)) if own == scope).then_some(row)))
}
