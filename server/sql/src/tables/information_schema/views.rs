//! `information_schema.views`: the definitions of stored views (MySQL-compatible).

use unum_dialect::syntax::names::{CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA};
use unum_proto::{stored, typed_rows};

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, view: &stored::View) {}
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Always unum" => DEFAULT_SCHEMA;
    "TABLE_NAME": Text, "View name" => name;
    "VIEW_DEFINITION": Text, "SELECT statement" => &view.definition;
    "CHECK_OPTION": Text, "Always NONE" => "NONE";
    "IS_UPDATABLE": Text, "Always NO" => "NO";
    "DEFINER": Text, "User who created the view, as user@%" => format!("{}@%", view.definer);
    "SECURITY_TYPE": Text, "Always INVOKER" => "INVOKER";
    "CHARACTER_SET_CLIENT": Text, "Always utf8mb4" => "utf8mb4";
    "COLLATION_CONNECTION": Text, "Always utf8mb4_bin" => "utf8mb4_bin";
}

/// The views that the reader may see.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "views",
    comment: "View definitions",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(view.stored_views().map(|(name, definition)| row(name, definition)))
}
