//! Resolves a statement's `AS OF` clause and history function calls before it is planned.
//!
//! Their arguments are evaluated as one SELECT over the current state, so they can be any constant expression.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::execution::SessionState;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool};
use datafusion::sql::parser::Statement as DfStatement;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectName, SelectItem, SetExpr, Statement as Ast, TableAlias, TableFactor,
    Visit, VisitMut, Visitor, VisitorMut,
};

use super::planner::resolve;
use super::{Planner, plan};
use crate::Error;
use crate::exec::memory::QueryMemory;
use crate::history::samples::Point;
use crate::history::{Past, as_of, check_level, functions};
use crate::mysql::columns::{Column, canonical};
use crate::mysql::query_rewrites::select::{column_name, name};
use crate::mysql::value::Value;
use crate::statement::{ColumnNames, Select};
use crate::syntax::as_of::{AsOf, Unit};
use crate::syntax::cursor::Cursor;
use crate::syntax::names::{HISTORY, current_schema};
use crate::tables::view::View;

/// The history function that a table factor calls.
fn function_of(factor: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, args: Some(_), .. } = factor else { return None };
    let [only] = name.0.as_slice() else { return None };
    Some(only.as_ident()?.value.to_lowercase()).filter(|name| functions::exists(name))
}

/// The first history function that a statement calls.
pub(super) fn first_call(statement: &Ast) -> Option<String> {
    struct Finder;

    impl Visitor for Finder {
        type Break = String;

        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<String> {
            function_of(factor).map_or(ControlFlow::Continue(()), ControlFlow::Break)
        }
    }

    Visit::visit(statement, &mut Finder).break_value()
}

/// Replaces each call with a generated table name.
#[derive(Default)]
struct Calls {
    /// The generated name, the function and the number of arguments.
    found: Vec<(String, String, usize)>,
    /// The arguments of all calls.
    arguments: Vec<Expr>,
}

impl VisitorMut for Calls {
    type Break = Error;

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let Some(function) = function_of(factor) else { return ControlFlow::Continue(()) };
        let TableFactor::Table { name: table, alias, args, .. } = factor else { return ControlFlow::Continue(()) };
        let arguments = args.take().map(|list| list.args).unwrap_or_default();
        let (generated, count) = (format!("{function}#{}", self.found.len() + 1), arguments.len());
        for argument in arguments {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => self.arguments.push(value),
                _ => return ControlFlow::Break(functions::usage(&function)),
            }
        }
        *table = ObjectName::from(vec![name(HISTORY), name(&generated)]);
        alias.get_or_insert_with(|| TableAlias {
            explicit: true,
            name: name(&function),
            columns: Vec::new(),
            at: None,
        });
        self.found.push((generated, function, count));
        ControlFlow::Continue(())
    }
}

/// The schema and name of each table that a statement names. A history function names the table in its first argument.
pub(crate) fn named_tables(
    session: &SessionState,
    schema: &str,
    statement: &Ast,
) -> Result<Vec<(String, String)>, Error> {
    let (mut statement, mut calls) = (statement.clone(), Calls::default());
    if let ControlFlow::Break(error) = VisitMut::visit(&mut statement, &mut calls) {
        return Err(error);
    }
    let mut tables = Vec::new();
    for reference in session.resolve_table_references(&DfStatement::Statement(Box::new(statement)))? {
        let (schema, table) = resolve(&reference, schema)?;
        if !(schema == HISTORY && calls.found.iter().any(|(generated, ..)| generated == table)) {
            tables.push((schema.to_owned(), table.to_owned()));
        }
    }
    let mut position = 0;
    for (_, function, count) in &calls.found {
        let table = match calls.arguments.get(position).filter(|_| *count > 0) {
            Some(Expr::Value(value)) => value.clone().into_string(),
            _ => None,
        };
        let table =
            table.ok_or_else(|| Error::Invalid(format!("specify the table of {function}() as a string literal")))?;
        tables.push((HISTORY.to_owned(), table.to_lowercase()));
        position += count;
    }
    Ok(tables)
}

impl Planner {
    /// The view and statement to plan instead, if the statement has an `AS OF` clause or calls a history function.
    pub(crate) async fn resolve_history(
        &self,
        view: &Arc<View>,
        select: &Select,
        memory: &Arc<QueryMemory>,
    ) -> Result<Option<(Arc<View>, Select)>, Error> {
        if select.as_of.is_none() && first_call(&select.statement).is_none() {
            return Ok(None);
        }
        check_level(&view.state)?;
        let mut resolved = Ast::clone(&select.statement);
        let view = match &select.as_of {
            Some(as_of) => self.view_as_of(view, as_of, &select.statement, memory).await?,
            None => {
                let mut calls = Calls::default();
                if let ControlFlow::Break(error) = VisitMut::visit(&mut resolved, &mut calls) {
                    return Err(error);
                }
                let mut values = self.evaluate(view, calls.arguments, memory).await?.into_iter();
                let mut past = Past::default();
                for (generated, function, count) in calls.found {
                    let arguments: Vec<Value<'_>> = values.by_ref().take(count).collect();
                    past.calls.push((generated, Arc::new(functions::call(view, &function, &arguments)?)));
                }
                view.with_past(Arc::clone(&view.state), past)
            }
        };
        Ok(Some((Arc::new(view), Select::uncached(resolved, select.column_names.clone()))))
    }

    async fn view_as_of(
        &self,
        view: &Arc<View>,
        as_of: &AsOf,
        statement: &Ast,
        memory: &Arc<QueryMemory>,
    ) -> Result<View, Error> {
        let value = self.evaluate(view, vec![as_of.value.clone()], memory).await?.pop().unwrap_or(Value::Null);
        let point = match as_of.unit {
            Unit::Timestamp => functions::time(view, &value)?,
            Unit::Sample => Point::Sample(functions::number(&value, "sample ID")?),
            Unit::Revision => Point::Revision(functions::number(&value, "revision")?),
        };
        let session = self.session(Arc::clone(view), memory)?;
        let mut tables = Vec::new();
        for reference in session.resolve_table_references(&DfStatement::Statement(Box::new(statement.clone())))? {
            let (schema, table) = resolve(&reference, current_schema(&view.session))?;
            tables.push((schema.to_owned(), table.to_owned()));
        }
        let pool: Arc<dyn MemoryPool> = Arc::clone(memory) as _;
        as_of::view_at(view, point, tables, MemoryConsumer::new("AS OF").register(&pool), &memory.account).await
    }

    /// The values of expressions that are already in DataFusion's dialect.
    async fn evaluate(
        &self,
        view: &Arc<View>,
        expressions: Vec<Expr>,
        memory: &Arc<QueryMemory>,
    ) -> Result<Vec<Value<'static>>, Error> {
        if expressions.is_empty() {
            return Ok(Vec::new());
        }
        let mut statement = Cursor::of("SELECT 1")?.statement()?;
        if let Ast::Query(query) = &mut statement
            && let SetExpr::Select(select) = query.body.as_mut()
        {
            let item = |(position, expr)| SelectItem::ExprWithAlias { expr, alias: name(&column_name(position)) };
            select.projection = expressions.into_iter().enumerate().map(item).collect();
        }
        if let Some(function) = first_call(&statement) {
            let why = format!("{function}() cannot be used to compute a time or an argument; store the value with SET");
            return Err(Error::Invalid(why));
        }
        let select = Select::uncached(statement, ColumnNames::default());
        let session = self.session(Arc::clone(view), memory)?;
        let (planned, _) = self.plan(view, &session, &select).await?;
        let runnable = plan::bound_once(Arc::clone(&planned.physical), view)?;
        let batches = datafusion::physical_plan::collect(runnable, session.task_ctx()).await?;
        let Some(row) = batches.iter().find(|batch| batch.num_rows() > 0) else {
            return Err(Error::Invalid("times and arguments must be constant expressions".into()));
        };
        let value = |array| Ok(Column::new(&canonical(array)?, false)?.get(0).into_owned());
        row.columns().iter().map(value).collect()
    }
}
