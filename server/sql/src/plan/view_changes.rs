//! Validation of `CREATE VIEW` and `DROP VIEW` against the catalog, with MySQL's errors.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use futures::future::BoxFuture;
use unum_dialect::Dialect;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, current_schema};
use unum_proto::stored::{self, CreateView, DropViews};

use super::views::{self, Expansion};
use super::{Planner, history};
use crate::exec::memory::QueryMemory;
use crate::statement::NewView;
use crate::tables::read_context::{ReadContext, stored_type};
use crate::{Error, ErrorKind};

/// MySQL's limit for a column name.
const COLUMN_CHARS_MAX: usize = 64;

/// Plans a new view with its creator's privileges, and returns the change that stores it.
///
/// Boxed here, so that the caller's crate does not compile DataFusion's planner again.
pub(crate) fn create<'a>(
    planner: &'a Planner,
    new: &'a NewView,
    view: Arc<ReadContext>,
    memory: &'a Arc<QueryMemory>,
) -> BoxFuture<'a, Result<CreateView, Error>> {
    Box::pin(create_unboxed(planner, new, view, memory))
}

async fn create_unboxed(
    planner: &Planner,
    new: &NewView,
    view: Arc<ReadContext>,
    memory: &Arc<QueryMemory>,
) -> Result<CreateView, Error> {
    let name = new.name.as_str();
    if view.stored_view(DEFAULT_SCHEMA, name).is_some() {
        if !new.or_replace {
            let why = format!("view {name} already exists; use CREATE OR REPLACE VIEW");
            return Err(Error::Wrong(ErrorKind::TableExists, why));
        }
    } else if view.state.tables.contains_key(&new.name) || view.live.is_built_in(name) {
        let mistake = if new.or_replace { ErrorKind::NotAView } else { ErrorKind::TableExists };
        return Err(Error::Wrong(mistake, format!("{name} is a table; choose another name for the view")));
    }
    let session = planner.session(Arc::clone(&view), memory)?;
    let (select, _) = views::parse(&view, &Tokens::parse(&new.definition)?, Dialect::Current)?;
    if let Some(function) = history::first_analysis(&select.statement)? {
        return Err(Error::Invalid(format!("a view cannot call {function}(); call it in the query or rule itself")));
    }
    let (plan, _) = Planner::plan(&view, &session, &select).await?;
    if plan.tables.iter().any(|(schema, table)| schema == DEFAULT_SCHEMA && table == name) {
        let why = format!("view {name} would read itself; remove the cycle from the definition");
        return Err(Error::Wrong(ErrorKind::ViewCycle, why));
    }
    let schema = current_schema(&view.session);
    let reads = BTreeSet::from_iter(history::named_tables(&session, schema, &select.statement)?);
    let reference = |(schema, table): (String, String)| {
        let mut columns = view.column_names(&schema, &table);
        for (past, ..) in plan.past_tables.iter().filter(|read| read.1 == schema && read.2 == table) {
            let mut dropped = past.column_names(&schema, &table);
            dropped.retain(|column| !columns.contains(column));
            columns.extend(dropped);
        }
        stored::TableReference { schema, table, columns }
    };
    let definition = stored::View {
        definition: new.definition.clone(),
        default_schema: schema.to_owned(),
        columns: columns(&plan.schema, &new.columns)?,
        reads: reads.into_iter().map(reference).collect(),
        definer: view.user.clone(),
        dialect: Dialect::number_at(view.state.level()),
    };
    // Also plan the view as a query would expand it, because the view's own text counts toward the limits on expanded
    // views.
    Expansion::default().plan(&view, &session, name, &definition).await?;
    Ok(CreateView { name: name.to_owned(), view: Some(definition), or_replace: new.or_replace })
}

fn columns(result: &Schema, list: &[String]) -> Result<Vec<stored::ViewColumn>, Error> {
    let (listed, selected) = (list.len(), result.fields().len());
    if listed != 0 && listed != selected {
        let why = format!("the view lists {listed} columns, but its SELECT has {selected}; make them match");
        return Err(Error::Wrong(ErrorKind::ViewColumnCount, why));
    }
    let is_valid = |name: &str| (1..=COLUMN_CHARS_MAX).contains(&name.chars().count()) && !name.ends_with(' ');
    let (mut columns, mut taken) = (Vec::with_capacity(selected), HashSet::new());
    for (position, field) in result.fields().iter().enumerate() {
        let name = match list.get(position) {
            Some(name) if is_valid(name) => name.clone(),
            Some(name) => {
                let remedy = format!("use 1 to {COLUMN_CHARS_MAX} characters and no trailing space");
                return Err(Error::Invalid(format!("{name:?} is not a valid column name; {remedy}")));
            }
            None if is_valid(field.name()) => field.name().clone(),
            None => format!("Name_exp_{}", position + 1),
        };
        if !taken.insert(name.to_lowercase()) {
            let why = format!("duplicate column name {name}; give each column of the view its own alias");
            return Err(Error::Wrong(ErrorKind::DuplicateColumn, why));
        }
        columns.push(stored::ViewColumn {
            name,
            source: field.name().clone(),
            sql_type: stored_type(field.data_type()),
        });
    }
    Ok(columns)
}

/// Checks that the views exist. With `IF EXISTS`, returns a warning for each that does not.
pub(crate) fn check_drop(drop: &DropViews, view: &ReadContext) -> Result<Vec<String>, Error> {
    let missing = drop.names.iter().filter(|name| view.stored_view(DEFAULT_SCHEMA, name).is_none());
    let mut errors = missing.map(|name| match view.has_table(DEFAULT_SCHEMA, name) {
        true => Error::Wrong(ErrorKind::NotAView, format!("{name} is a table, not a view; see SHOW FULL TABLES")),
        false => Error::Wrong(ErrorKind::UnknownView, format!("unknown view {name}; see SHOW FULL TABLES")),
    });
    match drop.if_exists {
        true => Ok(errors.map(|error| error.to_string()).collect()),
        false => errors.next().map_or(Ok(Vec::new()), Err),
    }
}
