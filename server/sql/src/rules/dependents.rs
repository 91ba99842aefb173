//! Warnings for a statement that takes away an input of custom rules.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use datafusion::execution::SessionState;
use unum_catalog::rules::is_visible;
use unum_dialect::Dialect;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, HISTORY, LAST_KNOWN, cluster_table};
use unum_proto::model::CLUSTER_PREFIX;
use unum_proto::stored::RuleDefinition;

use crate::plan::named_tables;
use crate::statement;
use crate::tables::read_context::ReadContext;
use crate::{Engine, Error, QueryMemory};

/// The maximum number of rules that one warning names.
const NAMED_RULES_MAX: usize = 10;

/// An input that a statement has taken away. Tables are named without the `cluster_` prefix.
#[derive(Debug, Clone, Copy)]
pub enum RemovedInput<'a> {
    /// A dropped view.
    View(&'a str),
    /// A dropped table, which also gets no further samples.
    Table(&'a str),
    /// A dropped operator table.
    OperatorTable(&'a str),
    /// A table that is excluded from history.
    History(&'a str),
}

impl RemovedInput<'_> {
    fn is_named(self, schema: &str, name: &str) -> bool {
        let pushed = cluster_table(name).unwrap_or(name);
        match self {
            Self::View(view) => schema == DEFAULT_SCHEMA && name == view,
            Self::Table(table) | Self::OperatorTable(table) => {
                matches!(schema, DEFAULT_SCHEMA | HISTORY | LAST_KNOWN) && pushed == table
            }
            Self::History(table) => schema == HISTORY && pushed == table,
        }
    }
}

impl fmt::Display for RemovedInput<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::View(view) => write!(f, "view {view}"),
            Self::Table(table) => write!(f, "{CLUSTER_PREFIX}{table}"),
            Self::OperatorTable(table) => write!(f, "table {table}"),
            Self::History(table) => write!(f, "the history of {CLUSTER_PREFIX}{table}"),
        }
    }
}

impl Engine {
    /// One warning for each input that custom rules read, directly or through views. `view` is from after the removal.
    pub fn dependent_rule_warnings(
        &self,
        removed: &[RemovedInput<'_>],
        view: ReadContext,
        memory: &Arc<QueryMemory>,
    ) -> Result<Vec<String>, Error> {
        let view = Arc::new(view.for_rule(DEFAULT_SCHEMA, None));
        let session = self.planner.session(Arc::clone(&view), memory)?;
        let custom = view.state.rules().all().filter(|(_, rule)| !rule.is_builtin);
        let mut dependents: Vec<Vec<&RuleDefinition>> = vec![Vec::new(); removed.len()];
        for rule in custom.filter_map(|(_, rule)| rule.definition.as_ref()) {
            // A rule that cannot be parsed fails already, and reports that in its own status.
            let Ok(tables) = tables_of(&view, &session, rule) else { continue };
            for (input, rules) in removed.iter().zip(&mut dependents) {
                if tables.iter().any(|(schema, name)| input.is_named(schema, name)) {
                    rules.push(rule);
                }
            }
        }
        let affected = removed.iter().zip(&dependents).filter(|(_, rules)| !rules.is_empty());
        Ok(affected.map(|(input, rules)| warning(&view, *input, rules)).collect())
    }
}

/// The schema and name of each table below a rule's views. Unlike `Inputs`, this ignores the reader's privileges.
fn tables_of(
    view: &ReadContext,
    session: &SessionState,
    rule: &RuleDefinition,
) -> Result<Vec<(String, String)>, Error> {
    let own = view.own.to_string();
    let select = statement::view::select(
        &Tokens::parse(&rule.select)?,
        &view.context(&own).in_dialect(Dialect::of(rule.dialect)),
    )?;
    let mut open = named_tables(session, &rule.default_schema, &select.statement)?;
    let (mut tables, mut expanded) = (Vec::new(), BTreeSet::new());
    while let Some((schema, name)) = open.pop() {
        let Some(definition) = view.stored_view(&schema, &name) else {
            tables.push((schema, name));
            continue;
        };
        if expanded.insert(name) {
            open.extend(definition.reads.iter().map(|read| (read.schema.clone(), read.table.clone())));
        }
    }
    Ok(tables)
}

/// Rules that the reader may not see are only counted.
fn warning(view: &ReadContext, input: RemovedInput<'_>, rules: &[&RuleDefinition]) -> String {
    let visible = rules.iter().filter(|rule| is_visible(&rule.reads, view.rights()));
    let mut names: Vec<String> = visible.take(NAMED_RULES_MAX).map(|rule| rule.name.clone()).collect();
    if names.len() < rules.len() {
        names.push(format!("{} not shown", rules.len() - names.len()));
    }
    format!("rules cannot run without {input}: {}; restore it, or change or drop these rules", names.join(", "))
}
