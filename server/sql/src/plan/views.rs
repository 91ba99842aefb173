//! Expansion of stored views.
//!
//! Each view is planned by itself, with the reader's privileges, and registered under its name. DataFusion inlines that
//! plan wherever the statement names the view. Names in a definition therefore never bind to the columns or common
//! table expressions of the outer statement.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::common::metadata::FieldMetadata;
use datafusion::common::{Column, DFSchema, TableReference};
use datafusion::datasource::ViewTable as InlinedPlan;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use datafusion::sql::parser::Statement as DfStatement;
use futures::FutureExt;
use futures::future::BoxFuture;
use sqlparser::ast::Statement as Ast;
use sqlparser::tokenizer::TokenWithSpan;
use unum_dialect::Dialect;
use unum_dialect::syntax::modes::SQL_MODE;
use unum_dialect::syntax::names::{CATALOG, DEFAULT_SCHEMA};
use unum_dialect::syntax::{Tokens, complexity};
use unum_dialect::variables::{COLLATION_CONNECTION, Context};
use unum_proto::stored;

use super::errors;
use super::resolve::{analyzed, check_reads, default_schema, named, resolve};
use crate::optimizer::workarounds::group_keys;
use crate::statement::{self, Select};
use crate::tables::provider::ViewCatalog;
use crate::tables::read_context::{ReadContext, SHOWN_AS};
use crate::{Error, ErrorKind};

/// What one statement reads, directly and through views.
#[derive(Debug, Default)]
pub(super) struct Expansion {
    /// The schema and name of each table and view that is read without `AS OF`.
    pub tables: BTreeSet<(String, String)>,
    /// The tables and views that are read with `AS OF`. Each entry has the read context of the selected sample, the
    /// schema and the name.
    pub past_tables: Vec<(Arc<ReadContext>, String, String)>,
    /// The number of `AS OF` clauses and history function calls.
    pub generated_names: usize,
    /// Whether the statement being planned evaluates the arguments of `AS OF` clauses and history function calls.
    pub is_argument: bool,
    /// Whether a view uses the session, as `CURRENT_USER()` does. The plan must then not be cached.
    pub uses_session: bool,
    /// The plan of each expanded view and the number of tables that it reads, by name and sample.
    plans: HashMap<(String, Option<u64>), (Arc<LogicalPlan>, usize)>,
    /// The tokens of all expanded views, which share the limits of one statement.
    tokens: Vec<TokenWithSpan>,
    /// The number of tables that each expanded view reads, under each spelling of its name.
    reads: HashMap<String, usize>,
}

/// The tables and views that a statement names, if the reader may read them all. `schema` is the default schema.
fn references(
    view: &Arc<ReadContext>,
    session: &SessionState,
    schema: &str,
    statement: &Ast,
) -> Result<BTreeSet<(String, String)>, Error> {
    let references = session.resolve_table_references(&DfStatement::Statement(Box::new(statement.clone())))?;
    check_reads(view, schema, &references)?;
    let owned = |reference| resolve(reference, schema).map(|(schema, table)| (schema.to_owned(), table.to_owned()));
    references.iter().map(owned).collect()
}

/// Parses a view's definition. Also returns whether it uses the session.
pub(super) fn parse(view: &ReadContext, tokens: &Tokens, dialect: Dialect) -> Result<(Select, bool), Error> {
    // Definitions are stored in the default syntax.
    let mut session = view.session.clone();
    session.variables.remove(SQL_MODE);
    session.variables.remove(COLLATION_CONNECTION);
    let own = view.own.to_string();
    let context = Context::new(&session, &view.limits, &own, &view.user, view.query_id).in_dialect(dialect);
    let select = statement::view::select(tokens, &context)?;
    Ok((select, context.was_asked()))
}

impl Expansion {
    pub(super) fn of_arguments() -> Self {
        Self { is_argument: true, ..Self::default() }
    }

    /// Records that the statement reads a table. Returns `true` if the table was not already recorded.
    fn insert(&mut self, view: &Arc<ReadContext>, schema: &str, name: &str) -> bool {
        if view.sample_id().is_none() {
            return self.tables.insert((schema.to_owned(), name.to_owned()));
        }
        let mut known = self.past_tables.iter().map(|(view, schema, name)| (view.sample_id(), &**schema, &**name));
        let is_new = !known.any(|known| known == (view.sample_id(), schema, name));
        self.past_tables.extend(is_new.then(|| (Arc::clone(view), schema.to_owned(), name.to_owned())));
        is_new
    }

    /// Checks a statement's references, and registers its views in the session. Returns the number of tables read.
    pub(super) fn add<'a>(
        &'a mut self,
        view: &'a Arc<ReadContext>,
        session: &'a SessionState,
        statement: &'a Ast,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        async move {
            let references = references(view, session, default_schema(session), statement)?;
            for (schema, referenced) in &references {
                let (view, name) = view.locate(schema, referenced);
                // Record the view before planning it, so that a view that reads itself cannot recurse forever.
                let is_new = self.insert(view, schema, name);
                let Some(definition) = view.stored_view(schema, name) else { continue };
                let key = (name.to_owned(), view.sample_id());
                if is_new {
                    let plan = self.plan(view, session, name, definition).await;
                    self.plans.insert(key.clone(), plan.map_err(|error| unreadable(view, name, definition, error))?);
                }
                let (plan, reads) =
                    self.plans.get(&key).ok_or_else(|| Error::Internal(format!("view {name} reads itself")))?;
                for qualifier in [String::new(), format!("{DEFAULT_SCHEMA}."), format!("{CATALOG}.{DEFAULT_SCHEMA}.")] {
                    self.reads.insert(qualifier + referenced, *reads);
                }
                let columns = view.column_names(schema, name).into_iter();
                let columns = columns.map(|column| Expr::Column(Column::new_unqualified(column)));
                let plan = LogicalPlan::Projection(Projection::try_new(columns.collect(), Arc::clone(plan))?);
                let provider = session.schema_for_ref(TableReference::partial(DEFAULT_SCHEMA, name))?;
                provider.register_table(referenced.clone(), Arc::new(InlinedPlan::new(plan, None)))?;
            }
            complexity::count_reads(statement, self.reads.clone())
        }
        .boxed()
    }

    /// The logical plan of a view before lowering, and the number of tables that it reads.
    pub(super) async fn plan(
        &mut self,
        view: &ReadContext,
        session: &SessionState,
        name: &str,
        definition: &stored::View,
    ) -> Result<(Arc<LogicalPlan>, usize), Error> {
        let tokens = Tokens::parse(&definition.definition)?;
        self.tokens.extend_from_slice(tokens.all());
        complexity::check_tokens(&self.tokens)
            .map_err(|error| Error::TooLarge(format!("with its views expanded, {error}")))?;
        let (select, uses_session) = parse(view, &tokens, Dialect::of(definition.dialect))?;
        self.uses_session |= uses_session;

        let schema = &definition.default_schema;
        let view = &Arc::new(view.for_definition(definition));
        let mut session = session.clone();
        session.register_catalog_list(ViewCatalog::list(Arc::clone(view)));
        session.config_mut().options_mut().catalog.default_schema.clone_from(schema);
        let resolved = self.resolve_history(view, &session, &select).await.map_err(|error| match error {
            // An error such as a missing sample is not the definition's fault, so do not suggest repairing the view.
            Error::Invalid(why) => Error::Wrong(ErrorKind::InvalidView, format!("cannot read view {name}: {why}")),
            other => other,
        })?;
        let (view, session, select) = resolved.as_ref().map_or((view, &session, &select), |resolved| resolved.parts());
        let reads = self.add(view, session, &select.statement).await?.max(1);
        let mut statement = analyzed(select, view, session)?;
        group_keys::mark(&mut statement);
        let statement = DfStatement::Statement(Box::new(statement));
        let plan = session.statement_to_plan(statement).await.and_then(group_keys::unmark);
        let plan = plan.map_err(|error| errors::explain(error, &select.statement, session))?;
        let result = named(plan.schema().as_arrow(), &select.column_names, &[]);
        Ok((Arc::new(project(plan, &result, &definition.columns)?), reads))
    }
}

/// Projects `plan` onto the view's stored columns. Matches them by name, because a `*` may expand to fewer columns than
/// when the view was created.
fn project(plan: LogicalPlan, result: &Schema, columns: &[stored::ViewColumn]) -> Result<LogicalPlan, Error> {
    // If the view has an explicit column list, several result columns of its SELECT can share a name.
    let mut positions: HashMap<String, Vec<usize>> = HashMap::new();
    for (position, field) in result.fields().iter().enumerate().rev() {
        positions.entry(field.name().to_lowercase()).or_default().push(position);
    }
    let mut selected = Vec::with_capacity(columns.len());
    for stored::ViewColumn { name, source, .. } in columns {
        let position = positions.get_mut(&source.to_lowercase()).and_then(Vec::pop);
        let position = position.ok_or_else(|| Error::Invalid(format!("column {source} no longer exists")))?;
        let (qualifier, field) = plan.schema().qualified_field(position);
        let needs_name = name.to_lowercase() != *name || field.metadata().contains_key(SHOWN_AS);
        let shown = needs_name.then(|| FieldMetadata::from(HashMap::from([(SHOWN_AS.to_owned(), name.clone())])));
        selected.push(Expr::Column(Column::from((qualifier, field))).alias_with_metadata(name.to_lowercase(), shown));
    }
    Ok(LogicalPlan::Projection(Projection::try_new(selected, Arc::new(plan))?))
}

/// Restores the letter case of view columns in a result. Physical plans drop the metadata of aliases.
pub(super) fn with_spelling(physical: &Schema, logical: Option<&DFSchema>) -> Schema {
    let field = |(position, field): (usize, &Arc<Field>)| {
        let logical = logical.and_then(|logical| logical.fields().get(position));
        let shown = logical.and_then(|logical| logical.metadata().get(SHOWN_AS));
        match shown.filter(|shown| shown.to_lowercase() == *field.name()) {
            Some(shown) => Field::clone(field).with_metadata([(SHOWN_AS.to_owned(), shown.clone())]),
            None => Field::clone(field),
        }
    };
    Schema::new(physical.fields().iter().enumerate().map(field).collect::<Vec<_>>())
}

/// The error for a view that cannot be planned.
fn unreadable(view: &ReadContext, name: &str, definition: &stored::View, error: Error) -> Error {
    match (error, view.may_see_view(definition)) {
        // Report a missing privilege first, because the planning error cannot distinguish a hidden column from one that
        // does not exist.
        (_, Err(denied)) => Error::denied(denied),
        (error @ (Error::TooLarge(_) | Error::Internal(_) | Error::Wrong(ErrorKind::InvalidView, _)), _) => error,
        (error, _) if error.is_unavailable() => error,
        (error, _) => Error::Wrong(
            ErrorKind::InvalidView,
            format!("view {name} is invalid ({error}); repair it with CREATE OR REPLACE VIEW"),
        ),
    }
}
