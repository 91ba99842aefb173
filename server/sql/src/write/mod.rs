//! Evaluates the statements that write operator tables, and returns the change for the catalog.
//!
//! `query` runs a statement's expressions as ordinary queries, `rows` applies MySQL's rules for each statement to the
//! values, and `edit` collects the changed rows. `define` checks the statements that change a definition.

mod define;
mod edit;
mod query;
mod rows;
mod selected_key;

use std::sync::Arc;

use futures::future::BoxFuture;
use unum_catalog::tables::operator;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_dialect::warnings;
use unum_proto::model::{CLUSTER_PREFIX, Diagnostic, DiagnosticCode, TableName};
use unum_proto::stored::{OperatorTable, WriteRows};

pub use self::define::check_definition;
use self::edit::Edit;
use self::query::Queries;
use crate::hints::IF_FOR_DATABASE;
use crate::statement::write::{Kind, Write};
use crate::{Engine, Error, ErrorKind, QueryMemory, ReadContext, hints};

impl Engine {
    /// Evaluates a write on `view`. Returns its effect, and the warnings about the tables that it read.
    ///
    /// Boxed for the reason given in [`crate::opaque`].
    pub fn evaluate_write<'a>(
        &'a self,
        write: &'a Write,
        view: ReadContext,
        memory: &'a Arc<QueryMemory>,
    ) -> BoxFuture<'a, Result<(WriteRows, Vec<Diagnostic>), Error>> {
        Box::pin(self.evaluate_write_unboxed(write, view, memory))
    }

    async fn evaluate_write_unboxed(
        &self,
        write: &Write,
        view: ReadContext,
        memory: &Arc<QueryMemory>,
    ) -> Result<(WriteRows, Vec<Diagnostic>), Error> {
        operator::permit_write(view.rights(), &write.table).map_err(Error::denied)?;
        let mut edit = Edit::new(&view, &write.table, definition(&view, &write.table)?);
        let mut queries = Queries::new(self, &view, &write.text, memory);
        match &write.kind {
            Kind::Insert { columns, rows, on_duplicate } => {
                rows::insert(&mut edit, &mut queries, columns.as_deref(), rows, on_duplicate).await?;
            }
            Kind::Update(assignments, selection) => {
                rows::update(&mut edit, &mut queries, assignments, selection).await?
            }
            Kind::Delete(selection) => rows::delete(&mut edit, &mut queries, selection).await?,
        }

        // As in MySQL's strict mode, a write fails where a query would go on with another value.
        let warnings = [queries.warnings, warnings::taken()].concat();
        let changes_value = |warning: &&Diagnostic| {
            matches!(warning.code, DiagnosticCode::InvalidValue | DiagnosticCode::DivisionByZero)
        };
        if let Some(warning) = warnings.iter().find(changes_value) {
            return Err(Error::Wrong(ErrorKind::WrongType, format!("{warning}; no row was changed")));
        }
        Ok((edit.finish()?, warnings))
    }
}

/// The definition of the operator table that a statement names.
fn definition<'a>(view: &'a ReadContext, name: &TableName) -> Result<&'a OperatorTable, Error> {
    view.state.operator_table(name).ok_or_else(|| {
        if view.stored_view(DEFAULT_SCHEMA, name.as_str()).is_some() {
            Error::ReadsOnly(format!("{name} is a view, which is not written; name an operator table"))
        } else if view.has_table(DEFAULT_SCHEMA, name.as_str()) {
            Error::ReadsOnly(format!(
                "{name} is a pushed table: its rows change only when nodes push them, as with `unum push`, and \
                 statements name it {CLUSTER_PREFIX}{name}; {IF_FOR_DATABASE}"
            ))
        } else {
            match hints::names::unknown_table(view, DEFAULT_SCHEMA, name.as_str()) {
                Error::Unknown(named, why) => Error::Unknown(named, format!("{why}; {IF_FOR_DATABASE}")),
                other => other,
            }
        }
    })
}
