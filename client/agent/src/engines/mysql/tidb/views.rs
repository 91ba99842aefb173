//! Queries of TiDB's memory tables, whose columns vary by version.

use std::collections::BTreeMap;

use mysql_async::{Conn, Error};
use unum_proto::model::DataType;
use unum_proto::schemas::PublishedTable;

use crate::engines::mysql::session::{TEXT_CHARS, rows};
use crate::readers::rows::text;
use crate::source::SourceSpec;

/// Whether `column` is published and therefore worth selecting. Redaction drops the plan columns, which TiDB decodes
/// each time they are selected.
pub(super) fn is_published(column: &str, spec: &SourceSpec) -> bool {
    !spec.redact || !matches!(column, "plan" | "binary_plan")
}

/// The column names of the memory tables that were read so far.
#[derive(Debug, Default)]
pub(super) struct Views(BTreeMap<&'static str, Vec<String>>);

impl Views {
    /// A `SELECT` of the wanted columns that `view` shares with `table`. If the server has no such view, the statement
    /// fails with the server's message.
    pub(super) async fn select(
        &mut self,
        conn: &mut Conn,
        view: &'static str,
        table: &PublishedTable,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<String, Error> {
        let item = |name: &String| {
            let own = match name.as_str() {
                "table_schema" => "schema_name",
                "query_total" => "scans",
                "rows_access_total" => "rows_read",
                "last_access_time" => "last_used",
                other => other,
            };
            Some(match table.columns.iter().find(|(column, ..)| *column == own && is_wanted(own))? {
                (_, DataType::Timestamp, _) => format!("UNIX_TIMESTAMP(`{name}`) AS `{own}`"),
                _ if own == "info" => format!("LEFT(`{name}`, {TEXT_CHARS}) AS `{own}`"),
                _ => format!("`{name}` AS `{own}`"),
            })
        };
        let items: Vec<String> = self.columns(conn, view).await?.iter().filter_map(item).collect();
        let items = if items.is_empty() { "NULL".to_owned() } else { items.join(", ") };
        Ok(format!("SELECT {items} FROM information_schema.`{view}`"))
    }

    /// Lowercase names; none if the server has no such view.
    pub(super) async fn columns(&mut self, conn: &mut Conn, view: &'static str) -> Result<&[String], Error> {
        if !self.0.contains_key(view) {
            let sql = format!(
                "SELECT COLUMN_NAME AS name FROM information_schema.COLUMNS \
                 WHERE TABLE_SCHEMA = 'information_schema' AND TABLE_NAME = '{view}'"
            );
            let found = rows(conn, &sql).await?;
            self.0.insert(view, found.iter().filter_map(|row| Some(text(row, "name")?.to_lowercase())).collect());
        }
        Ok(&self.0[view])
    }
}
