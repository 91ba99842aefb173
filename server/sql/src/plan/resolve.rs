//! Name resolution, shared by the planning of statements and of stored views.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::execution::SessionState;
use sqlparser::ast::ObjectName;
use sqlparser::ast::Statement as Ast;
use unum_dialect::error_messages::RENAMED;
use unum_dialect::syntax::names::{ALL_SCHEMAS, CATALOG, HISTORY};

use super::local_times;
use crate::analyzer::Catalog;
use crate::statement::{ColumnNames, Select};
use crate::tables::read_context::{ReadContext, SHOWN_AS};
use crate::tables::view_table::ViewTable;
use crate::{Error, analyzer, hints, history};

/// The schema in which unqualified table names are resolved. Each view definition has its own default schema.
pub(super) fn default_schema(session: &SessionState) -> &str {
    &session.config().options().catalog.default_schema
}

/// Resolves a reference to its schema and table names. Fails if it specifies an unknown catalog.
pub(super) fn resolve<'a>(reference: &'a TableReference, schema: &'a str) -> Result<(&'a str, &'a str), Error> {
    match reference.catalog() {
        Some(catalog) if catalog != CATALOG => Err(Error::Invalid(format!(
            "unknown catalog {catalog} in {reference}; Unum has statistics about monitored databases, not their \
                 own tables: use a table from SHOW TABLES, and choose a database with WHERE node_id = '…'"
        ))),
        _ => Ok((reference.schema().unwrap_or(schema), reference.table())),
    }
}

pub(super) fn check_reads(view: &Arc<ReadContext>, schema: &str, references: &[TableReference]) -> Result<(), Error> {
    for reference in references {
        let (schema, table) = resolve(reference, schema)?;
        let (view, table) = view.locate(schema, table);
        view.may_read(schema, table).map_err(Error::denied)?;
        if !view.has_table(schema, table) {
            if schema == HISTORY {
                return Err(history::functions::unknown_table(view, table));
            }
            return Err(hints::names::unknown_table(view, schema, table));
        }
    }
    Ok(())
}

/// A statement or view definition with its names resolved by MySQL's rules.
pub(super) fn analyzed(select: &Select, view: &Arc<ReadContext>, session: &SessionState) -> Result<Ast, Error> {
    let schema = default_schema(session);
    let catalog = Catalog {
        schema,
        columns_of: &|name| columns_of(view, schema, name),
        is_aggregate: &|name| session.aggregate_functions().contains_key(name),
    };
    let mut statement = Ast::clone(&select.statement);
    analyzer::analyze(&mut statement, &select.column_names, &catalog)?;
    Ok(statement)
}

/// Names the result columns as the statement spells them, or else as their table does.
pub(super) fn named(schema: &Schema, column_names: &ColumnNames, local_times: &[bool]) -> SchemaRef {
    let count = schema.fields().len();
    let field = |(position, field): (usize, &Arc<Field>)| {
        let shown = || field.metadata().get(SHOWN_AS).map(String::as_str);
        let name = column_names.get(position, count).or_else(shown);
        // A duplicate name has a suffix in the plan.
        let name = name.or_else(|| field.name().split(RENAMED).next()).unwrap_or_default();
        let is_local = local_times.get(position) == Some(&true) && field.data_type().is_temporal();
        let metadata = is_local.then(|| (local_times::LOCAL_TIME.to_owned(), String::new()));
        Field::new(name, field.data_type().clone(), field.is_nullable())
            .with_metadata(metadata.into_iter().collect::<std::collections::HashMap<_, _>>())
    };
    Arc::new(Schema::new(schema.fields().iter().enumerate().map(field).collect::<Vec<_>>()))
}

/// A table's lowercase column names, each with whether it is a provenance column. `None` if the table does not exist.
fn columns_of(view: &Arc<ReadContext>, schema: &str, name: &ObjectName) -> Option<Vec<(String, bool)>> {
    let names: Vec<String> =
        name.0.iter().filter_map(|part| part.as_ident()).map(|part| part.value.to_lowercase()).collect();
    let (schema, table) = match names.as_slice() {
        [table] => (schema, table),
        [.., schema, table] => (schema.as_str(), table),
        [] => return None,
    };
    let schema = ALL_SCHEMAS.into_iter().find(|known| *known == schema)?;
    let (view, table) = view.locate(schema, table);
    let columns = ViewTable::of(view, schema, table)?.schema();
    let is_provenance = view.provenance_test(schema, table);
    Some(columns.fields().iter().map(|field| (field.name().clone(), is_provenance(field.name()))).collect())
}
