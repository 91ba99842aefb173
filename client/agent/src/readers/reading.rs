//! Adds rows to a reading, redacted and within the source's row limit.

use unum_proto::model::{DiagnosticCode, TableSnapshot};
use unum_proto::schemas::PublishedTable;

use super::redact::{self, Dialect};
use super::rows::{Named, Rows};
use crate::source::{Missing, Reading, SourceSpec};

impl Reading {
    /// Adds a table of at most `rows_max` redacted rows.
    pub(crate) fn add(
        &mut self,
        schema: &'static PublishedTable,
        rows: Vec<Named>,
        dialect: Dialect,
        spec: &SourceSpec,
    ) {
        let mut table = Rows::of(schema);
        // Redaction is expensive, and one extra row suffices to notice the truncation.
        let rows = rows.into_iter().take(spec.rows_max().saturating_add(1));
        rows.for_each(|row| table.add_named(&redact::row(row, dialect, spec.redact)));
        let mut table = table.snapshot();
        self.missing.extend(cut(&mut table, schema.name, spec.rows_max()));
        self.tables.push(table);
    }
}

/// Truncates a table to `most` rows, and reports it. `slow_query` is a log, which is meant to lose its oldest entries.
fn cut(table: &mut TableSnapshot, name: &'static str, most: usize) -> Option<Missing> {
    let is_cut = table.rows.len() > most && name != "slow_query";
    table.rows.truncate(most);
    let missing = || Missing::new(name, format!("truncated to {most} rows"), "raise rows_max");
    is_cut.then(|| missing().with_code(DiagnosticCode::Truncated))
}
