//! Resolves the `AS OF` clauses and history function calls of a statement or view definition before it is planned.
//!
//! Each is replaced with a generated table name, whose scans are pinned to the past data. Their arguments are evaluated
//! as one SELECT over the current state, so they can be any constant expression.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::execution::SessionState;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::sql::parser::Statement as DfStatement;
use futures::FutureExt;
use futures::future::BoxFuture;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectName, ObjectNamePart, SelectItem, SetExpr, Statement as Ast, TableAlias,
    TableFactor, Visitor, VisitorMut,
};
use unum_dialect::columns::{Column, canonical};
use unum_dialect::query_rewrites::select::{column_name, name};
use unum_dialect::syntax::as_of::{Unit, clause_of};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::HISTORY;
use unum_dialect::syntax::visit::{Visit, VisitMut};
use unum_dialect::value::Value;
use unum_dialect::{expr, intervals, lower};

use super::resolve::{default_schema, resolve};
use super::views::Expansion;
use super::{Planner, plan};
use crate::exec::memory::account_of;
use crate::history::samples::Point;
use crate::history::{as_of, functions, signatures, time};
use crate::statement::{ColumnNames, Select};
use crate::tables::information_schema::pushed;
use crate::tables::past::{Call, Past, TableAsOf};
use crate::tables::provider::ViewCatalog;
use crate::tables::read_context::ReadContext;
use crate::{Error, analysis};

/// The history function that a table factor calls.
fn function_of(factor: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, args: Some(_), .. } = factor else { return None };
    let [only] = name.0.as_slice() else { return None };
    Some(only.as_ident()?.value.to_lowercase()).filter(|name| signatures::exists(name))
}

/// Describes a statement's first `AS OF` clause or history function call for error messages, as `AS OF` or
/// `function()`.
pub(super) fn first_use(statement: &Ast) -> Option<String> {
    struct Finder;

    impl Visitor for Finder {
        type Break = String;

        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<String> {
            let clause = clause_of(factor).map(|_| "AS OF".to_owned());
            let found = clause.or_else(|| function_of(factor).map(|function| format!("{function}()")));
            found.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        }
    }

    Visit::visit(statement, &mut Finder).break_value()
}

/// An `AS OF` clause or a call that was replaced with a generated table name.
struct Replaced {
    schema: String,
    generated: String,
    /// The table or function.
    name: String,
    /// The kind of `AS OF` clause (timestamp, sample or revision), or `None` for a function call.
    unit: Option<Unit>,
    arguments: Vec<Expr>,
}

impl Replaced {
    fn is_analysis(&self) -> bool {
        self.unit.is_none() && analysis::exists(&self.name)
    }
}

struct Replacer<'a> {
    default_schema: &'a str,
    /// The number of names generated so far, in all parts of the statement.
    count: &'a mut usize,
    found: Vec<Replaced>,
}

impl VisitorMut for Replacer<'_> {
    type Break = Error;

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let unit = clause_of(factor).map(|(unit, _)| unit);
        if unit.is_none() && function_of(factor).is_none() {
            return ControlFlow::Continue(());
        }
        let TableFactor::Table { name: ObjectName(parts), alias, args, .. } = factor else {
            return ControlFlow::Continue(());
        };
        let mut pop = || Some(parts.pop()?.as_ident()?.value.to_lowercase());
        let own = pop().unwrap_or_default();
        let schema = pop().unwrap_or_else(|| if unit.is_some() { self.default_schema } else { HISTORY }.to_owned());
        let mut arguments = Vec::new();
        for argument in args.take().map(|list| list.args).unwrap_or_default() {
            match (argument, unit) {
                (FunctionArg::Unnamed(FunctionArgExpr::Expr(value)), None) => arguments.push(intervals::step(value)),
                (FunctionArg::Named { arg: FunctionArgExpr::Expr(value), .. }, Some(_)) => arguments.push(value),
                _ => return ControlFlow::Break(signatures::usage(&own)),
            }
        }
        *self.count += 1;
        let generated = format!("{own}#{}", self.count);
        parts.extend([name(&schema), name(&generated)].map(ObjectNamePart::Identifier));
        alias.get_or_insert_with(|| TableAlias { explicit: true, name: name(&own), columns: Vec::new(), at: None });
        self.found.push(Replaced { schema, generated, name: own, unit, arguments });
        ControlFlow::Continue(())
    }
}

fn replace(statement: &Ast, default_schema: &str, count: &mut usize) -> Result<(Ast, Vec<Replaced>), Error> {
    let (mut statement, mut replacer) = (statement.clone(), Replacer { default_schema, count, found: Vec::new() });
    match VisitMut::visit(&mut statement, &mut replacer) {
        ControlFlow::Break(error) => Err(error),
        ControlFlow::Continue(()) => Ok((statement, replacer.found)),
    }
}

/// Builds a SELECT that evaluates the arguments of all `replaced` clauses and calls, in order. Returns `SELECT 1` if
/// there are no arguments.
fn select_arguments(replaced: &[Replaced]) -> Result<Ast, Error> {
    let item = |(position, argument): (usize, &Expr)| SelectItem::ExprWithAlias {
        expr: expr::call(lower::KEEP_INSTANT.name, vec![argument.clone()]),
        alias: name(&column_name(position)),
    };
    let items: Vec<_> = replaced.iter().flat_map(|one| &one.arguments).enumerate().map(item).collect();
    let mut statement = Cursor::of("SELECT 1")?.statement()?;
    if let Ast::Query(query) = &mut statement
        && let SetExpr::Select(select) = query.body.as_mut()
        && !items.is_empty()
    {
        select.projection = items;
    }
    first_use(&statement).map_or(Ok(statement), |used| Err(nested(&used)))
}

fn nested(used: &str) -> Error {
    Error::Invalid(format!("{used} cannot be used to compute a time or an argument; store the value with SET"))
}

/// The name of the first analysis function that a statement calls.
pub(crate) fn first_analysis(statement: &Ast) -> Result<Option<String>, Error> {
    Ok(replace(statement, "", &mut 0)?.1.into_iter().find(Replaced::is_analysis).map(|call| call.name))
}

/// The schema and name of each table that a statement names. A history function names the table in its first argument.
pub(crate) fn named_tables(
    session: &SessionState,
    schema: &str,
    statement: &Ast,
) -> Result<Vec<(String, String)>, Error> {
    let (statement, replaced) = replace(statement, schema, &mut 0)?;
    let mut tables = Vec::new();
    for statement in [statement, select_arguments(&replaced)?] {
        for reference in session.resolve_table_references(&DfStatement::Statement(Box::new(statement)))? {
            let (schema, table) = resolve(&reference, schema)?;
            if !replaced.iter().any(|one| one.schema == schema && one.generated == table) {
                tables.push((schema.to_owned(), table.to_owned()));
            }
        }
    }
    for Replaced { schema, name, unit, arguments, .. } in replaced.into_iter().filter(|one| !one.is_analysis()) {
        let table = match (unit, arguments.first()) {
            (Some(_), _) => Some(name.clone()),
            (None, Some(Expr::Value(value))) => value.clone().into_string(),
            (None, _) => None,
        };
        let table =
            table.ok_or_else(|| Error::Invalid(format!("specify the table of {name}() as a string literal")))?;
        tables.push((schema, table.to_lowercase()));
    }
    Ok(tables)
}

/// A statement whose `AS OF` clauses and history function calls were replaced with generated table names, and the read
/// context and session that resolve those names.
pub(super) struct Resolved {
    view: Arc<ReadContext>,
    session: SessionState,
    select: Select,
}

impl Resolved {
    pub(super) fn parts(&self) -> (&Arc<ReadContext>, &SessionState, &Select) {
        (&self.view, &self.session, &self.select)
    }
}

impl Expansion {
    /// The statement to plan instead, if this one has an `AS OF` clause or calls a history function.
    pub(super) fn resolve_history<'a>(
        &'a mut self,
        view: &'a Arc<ReadContext>,
        session: &'a SessionState,
        select: &'a Select,
    ) -> BoxFuture<'a, Result<Option<Box<Resolved>>, Error>> {
        async move {
            let Some(used) = first_use(&select.statement) else { return Ok(None) };
            // Reject history reads inside the arguments of another history read. Through views, they could multiply the
            // work at each nesting level.
            if self.is_argument {
                return Err(nested(&used));
            }
            let (statement, replaced) = replace(&select.statement, default_schema(session), &mut self.generated_names)?;
            let past = load(view, session, replaced).await?;
            let view = Arc::new(view.with_past(Arc::clone(&view.state), past));
            let mut session = session.clone();
            session.register_catalog_list(ViewCatalog::list(Arc::clone(&view)));
            let select = Select::uncached(statement, select.column_names.clone());
            Ok(Some(Box::new(Resolved { view, session, select })))
        }
        .boxed()
    }
}

/// Resolves the calls, and loads one state for each sample that an `AS OF` clause selects.
async fn load(view: &Arc<ReadContext>, session: &SessionState, replaced: Vec<Replaced>) -> Result<Past, Error> {
    let arguments = Select::uncached(select_arguments(&replaced)?, ColumnNames::default());
    let values = evaluate(view, session, &arguments).await.map_err(|error| match replaced.as_slice() {
        [only] if only.unit.is_none() => call_error(view, &only.name, "", error),
        _ => error,
    });
    let mut values = values?.into_iter();
    let now_us = session.execution_props().query_execution_start_time.unwrap_or_default().timestamp_micros();
    let (mut past, mut by_sample) = (Past::default(), BTreeMap::new());
    for one in replaced {
        let arguments: Vec<Value<'_>> = values.by_ref().take(one.arguments.len()).collect();
        let point = match one.unit {
            Some(Unit::Timestamp) => time::time(view, &arguments[0])?,
            Some(Unit::Sample) => Point::Sample(time::number(&arguments[0], "sample ID")?),
            Some(Unit::Revision) => Point::Revision(time::number(&arguments[0], "revision")?),
            None if one.is_analysis() => {
                let call = analysis::Call::new(view, one.generated, &one.name, &arguments);
                past.analyses.push(Arc::new(call.map_err(|error| call_error(view, &one.name, "", error))?));
                continue;
            }
            None => {
                let table = arguments.first().and_then(|table| table.to_text()).unwrap_or_default().to_lowercase();
                let result = functions::call(view, &one.name, &arguments, now_us);
                let result = Arc::new(result.map_err(|error| call_error(view, &one.name, &table, error))?);
                past.calls.push(Call { generated: one.generated, table, result });
                continue;
            }
        };
        let sample = as_of::sample_at(view, point)?;
        by_sample.entry(sample.id).or_insert((sample, Vec::new())).1.push(one);
    }
    for (sample, tables) in by_sample.into_values() {
        let context = session.task_ctx();
        let memory = MemoryConsumer::new("AS OF").register(context.memory_pool());
        let names = tables.iter().map(|table| (table.schema.clone(), table.name.clone())).collect();
        let view = Arc::new(as_of::view_at(view, sample, names, memory, &account_of(&context)?).await?);
        for Replaced { generated, schema, name, .. } in tables {
            past.tables.push(TableAsOf { generated, schema, name, view: Arc::clone(&view) });
        }
    }
    Ok(past)
}

/// Adds the function's help to an error, unless the likely cause is missing data, which rules and reports show.
fn call_error(view: &ReadContext, function: &str, table: &str, error: Error) -> Error {
    let lacks_data = matches!(error, Error::Unknown(..)) && pushed::is_documented(table);
    if lacks_data || view.reader.is_rule() { error } else { signatures::with_help(function, error) }
}

/// Runs a single-row SELECT and returns the row's values.
async fn evaluate(
    view: &Arc<ReadContext>,
    session: &SessionState,
    select: &Select,
) -> Result<Vec<Value<'static>>, Error> {
    let (planned, _) = Planner::plan_with(Expansion::of_arguments(), view, session, select).await?;
    let runnable = plan::bound_once(Arc::clone(&planned.physical), view)?;
    let batches = datafusion::physical_plan::collect(runnable, session.task_ctx()).await?;
    let Some(row) = batches.iter().find(|batch| batch.num_rows() > 0) else {
        return Err(Error::Invalid(
            "times and arguments must be constant expressions; use a literal or NOW() - INTERVAL 1 HOUR".into(),
        ));
    };
    let value = |array| Ok(Column::new(&canonical(array)?, false)?.get(0).into_owned());
    row.columns().iter().map(value).collect()
}
