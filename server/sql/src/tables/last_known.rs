//! Decides whether a read includes the nodes that no longer run.

use std::sync::Arc;

use unum_catalog::tables::columnar::Rows;
use unum_dialect::syntax::names::LAST_KNOWN;
use unum_dialect::{Dialect, variables};
use unum_proto::model::FeatureLevel;

use super::past::Past;
use super::read_context::ReadContext;

/// The rows that a stored view or rule reads. It keeps the meaning that it had when it was stored.
pub(crate) fn rows_of_definition(dialect: u32) -> Rows {
    match Dialect::of(dialect) {
        Dialect::Original => Rows::LastKnown,
        Dialect::Current => Rows::Running,
    }
}

impl ReadContext {
    /// The rows that the tables of a schema have.
    pub(crate) fn rows_in(&self, schema: &str) -> Rows {
        // Replicas of different releases must give the same answer.
        if schema == LAST_KNOWN || self.state.level() < FeatureLevel::V6 {
            return Rows::LastKnown;
        }
        let of_session = || if variables::reads_last_known(&self.session) { Rows::LastKnown } else { Rows::Running };
        self.reader.rows.unwrap_or_else(of_session)
    }

    /// Makes the tables have these rows, whatever the session says.
    pub(crate) fn reading(mut self, rows: Rows) -> Self {
        self.reader.rows = Some(rows);
        self
    }

    /// Makes a rule's tables have the rows that its dialect gives them.
    pub(crate) fn in_dialect(self, dialect: u32) -> Self {
        self.reading(rows_of_definition(dialect))
    }

    /// This context, or a copy of it, in which the tables of a schema have these rows.
    pub(crate) fn with_rows(self: &Arc<Self>, schema: &str, rows: Rows) -> Arc<Self> {
        if self.rows_in(schema) == rows {
            return Arc::clone(self);
        }
        let Past { as_of, memory, .. } = &self.reader.past;
        let past = Past { as_of: *as_of, memory: memory.clone(), ..Past::default() };
        Arc::new(self.with_past(Arc::clone(&self.state), past).reading(rows))
    }
}
