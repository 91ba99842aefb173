//! The tables that a rule reads, directly and through views.
//!
//! They are found without planning, because a rule may name a table that no node has pushed yet.

use std::collections::BTreeSet;

use datafusion::execution::SessionState;
use unum_catalog::rules::ANY_TABLE;
use unum_catalog::{Node, NodeStatus, State};
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, HISTORY, LAST_KNOWN, cluster_table, current_schema};
use unum_proto::model::{CLUSTER_PREFIX, NodeKey, TableName};
use unum_proto::stored::RuleRow;

use super::lost_columns::LostColumns;
use crate::Error;
use crate::plan::{Plan, first_analysis, named_tables};
use crate::statement::Select;
use crate::tables::collectors::lacks_result;
use crate::tables::information_schema::pushed::is_documented;
use crate::tables::inspection;
use crate::tables::read_context::{ReadContext, Reads};
use crate::tables::unum::nodes;
use crate::tables::warnings::reads;

/// System tables that need no privilege and are the same for every reader.
const PUBLIC_TABLES: [&str; 5] =
    ["history_policy", "history_retention", "history_samples", "history_gaps", "history_baselines"];

#[derive(Debug, Default)]
pub(crate) struct Inputs {
    /// All tables that the rule reads, under the names that privileges use.
    pub(crate) reads: BTreeSet<String>,
    /// The pushed tables whose current rows the rule reads.
    current: BTreeSet<String>,
    /// The tables that the rule names without the `cluster_` prefix. A dropped view is among them.
    local: BTreeSet<String>,
    /// The pushed tables whose history the rule reads.
    sampled: BTreeSet<String>,
    /// The pushed tables that the rule reads indirectly, through system tables. These pushed tables need not exist.
    indirect: BTreeSet<String>,
    /// Whether the rule calls an analysis function. Such functions handle missing and stale tables themselves.
    has_analysis: bool,
}

/// A table or view that a rule cannot read.
#[derive(Debug)]
pub(super) struct Missing<'a> {
    pub(super) table: &'a str,
    pub(super) why: String,
    /// Whether it was taken away. Otherwise it awaits a first push or further samples.
    pub(super) is_gone: bool,
}

impl Inputs {
    /// Collects the tables that `select` reads. Fails if the reader lacks the privilege to read one of them.
    pub(crate) fn of(view: &ReadContext, session: &SessionState, select: &Select) -> Result<Self, Error> {
        let named = named_tables(session, current_schema(&view.session), &select.statement)?;
        let mut inputs = Self::default();
        if first_analysis(&select.statement)?.is_some() {
            inputs.has_analysis = true;
            for table in view.analyzer()?.tables() {
                view.may_read(HISTORY, table).map_err(Error::denied)?;
                inputs.reads.insert((*table).to_owned());
            }
        }
        let as_of = |name: &str| format!("a rule cannot read view {name}, because it uses AS OF; use schema history");
        for (schema, name) in view.expand_views(named, as_of)? {
            if let Some(table) = view.system_table(&schema, &name) {
                if inspection::has_findings(table) {
                    let why = format!(
                        "a rule cannot read {schema}.{name}, because it would find its own findings; read the \
                         cluster_* tables instead"
                    );
                    return Err(Error::Invalid(why));
                }
                if let Reads::Pushed(pushed) = table.reads {
                    inputs.indirect.insert(pushed.to_owned());
                }
                let unless_public = (!PUBLIC_TABLES.contains(&table.name)).then_some(ANY_TABLE);
                inputs.reads.extend(table.granted_as().or(unless_public).map(str::to_owned));
            } else if matches!(schema.as_str(), DEFAULT_SCHEMA | HISTORY | LAST_KNOWN) {
                let pushed = cluster_table(&name).unwrap_or(&name).to_owned();
                inputs.reads.insert(pushed.clone());
                if schema == DEFAULT_SCHEMA && pushed == name {
                    inputs.local.insert(name);
                }
                if schema == HISTORY { &mut inputs.sampled } else { &mut inputs.current }.insert(pushed);
            }
        }
        Ok(inputs)
    }

    pub(super) fn reads_history(&self) -> bool {
        self.has_analysis || !self.sampled.is_empty()
    }

    /// The tables that do not exist, or whose history is too short to compare two samples.
    pub(super) fn missing(&self, view: &ReadContext) -> Vec<Missing<'_>> {
        let state = &view.state;
        let (history, latest) = (state.history(), state.history().latest_id());
        let exists = |name: &str| name.parse::<TableName>().is_ok_and(|name| state.tables.contains_key(&name));
        let has_history = |name: &str| match name.parse::<TableName>() {
            Ok(name) => history.schema_at(&name, latest.saturating_sub(1)).is_some(),
            Err(_) => name == nodes::TABLE.name && latest > 1,
        };
        let is_built_in = |name: &str| name == nodes::TABLE.name || is_documented(name) || view.live.is_built_in(name);
        // A custom table or a view had to exist when the rule was created.
        let dropped = |name: &str| {
            (!exists(name) && !is_built_in(name)).then(|| match self.local.contains(name) {
                true => format!("view or table {name} no longer exists; create it again, or change the rule"),
                false if state.collector(name).is_some() => {
                    format!("collector {name} has no result; see inspection.collector_nodes")
                }
                false => {
                    format!("{CLUSTER_PREFIX}{name} was dropped or has expired; push it again, or change the rule")
                }
            })
        };
        let excluded = |name: &str| {
            history.policy().excluded_tables.iter().any(|excluded| excluded == name).then(|| {
                format!("{CLUSTER_PREFIX}{name} is excluded from history; change ALTER HISTORY EXCLUDE or the rule")
            })
        };
        let mut missing = Vec::new();
        for table in self.current.iter().filter(|table| !exists(table)) {
            let gone = dropped(table);
            let is_gone = gone.is_some();
            let why = gone.unwrap_or_else(|| format!("no node has pushed {CLUSTER_PREFIX}{table}"));
            missing.push(Missing { table, why, is_gone });
        }
        for table in self.sampled.iter().filter(|table| !has_history(table)) {
            let gone = dropped(table).or_else(|| excluded(table));
            let is_gone = gone.is_some();
            let why = gone.unwrap_or_else(|| format!("history.{table} needs two samples"));
            missing.push(Missing { table, why, is_gone });
        }
        missing
    }

    /// Built-in tables are left out, because each kind of source has only some of their columns.
    pub(super) fn lost_columns(&self, view: &ReadContext, select: &Select, plan: &Plan) -> LostColumns {
        let mut lost = LostColumns::default();
        for table in
            self.current.union(&self.sampled).filter(|name| !is_documented(name) && !view.live.is_built_in(name))
        {
            // A scan of the history has other positions, so its columns are found by name.
            let text = if self.sampled.contains(table) { select.statement.to_string() } else { String::new() };
            lost.add(&view.state, table, &|position, column| {
                reads(&plan.physical, table, position)
                    || text
                        .split(|c: char| !c.is_alphanumeric() && c != '_')
                        .any(|word| word.eq_ignore_ascii_case(column))
            });
        }
        lost
    }

    /// Whether the source data of a result row is out of date. A row about a node type or the cluster is stale only if
    /// the data of all its nodes is.
    pub(super) fn is_stale(&self, state: &State, row: &RuleRow) -> bool {
        let tables = || self.current.iter().chain(&self.sampled).chain(&self.indirect);
        let tables = || tables().filter(|table| *table != nodes::TABLE.name);
        let is_stale = |node: &Node| {
            tables().any(|table| node.status_of(Some(table)) != NodeStatus::Up || lacks_result(state, table, node))
        };
        if !row.node_id.is_empty() {
            let node = NodeKey::parse(&row.node_type, &row.node_id).ok().and_then(|key| state.nodes.get(&key));
            return node.is_some_and(|node| node.status != NodeStatus::Removed && is_stale(node));
        }
        let tables = tables().filter_map(|name| state.tables.get(&name.parse::<TableName>().ok()?));
        let is_meant =
            |node: &&Node| row.node_type.is_empty() || node.description.key.node_type.as_str() == row.node_type;
        let mut nodes = tables.flat_map(|table| state.nodes_of(table)).filter(is_meant).peekable();
        nodes.peek().is_some() && nodes.all(is_stale)
    }
}
