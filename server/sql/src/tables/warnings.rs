//! Warnings about the tables that a query reads: nodes that stopped pushing, columns widened to TEXT, and `T` used in
//! place of `cluster_T`.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use unum_catalog::tables::columnar::{Rows, chunks};
use unum_catalog::{Node, NodeStatus, Table};
use unum_dialect::syntax::names::{INFORMATION_SCHEMA, cluster_table, table_of_all_nodes};
use unum_proto::model::limits::{SESSION_WARNINGS_MAX, WARNING_BYTES_MAX};
use unum_proto::model::{CLUSTER_PREFIX, CONFIG_TABLE, DataType, Diagnostic, DiagnosticCode, TableName};
use unum_proto::schemas::SOURCES;

use super::collectors::lacks_result;
use super::read_context::{ReadContext, Reads, Source, SystemTable};
use super::scan::TableScan;
use super::scope::{Named, Scopes};

/// The maximum number of warnings that suggest `cluster_T` instead of `T`. It leaves room for the warnings about node
/// status.
const LOCAL_TABLE_WARNINGS_MAX: usize = SESSION_WARNINGS_MAX / 2;

/// The maximum number of nodes that are named as overdue or truncated, or as the cause of a column's widening to TEXT.
pub(super) const NAMED_NODES_MAX: usize = 3;

/// The time of a node's last push, as the end of a warning.
pub(super) fn last_push(node: &Node) -> String {
    chrono::DateTime::from_timestamp_micros(node.received_at_us)
        .map_or_else(String::new, |at| at.format(" (last push at %Y-%m-%d %H:%M:%S UTC)").to_string())
}

/// Whether a plan reads the column at `position` of a pushed table, from all nodes.
pub(crate) fn reads(plan: &Arc<dyn ExecutionPlan>, table: &str, position: usize) -> bool {
    let is_of_table = |scan: &TableScan| scan.name.pushed.as_ref().is_some_and(|pushed| pushed.as_str() == table);
    plan.downcast_ref::<TableScan>().is_some_and(|scan| is_of_table(scan) && scan.read.contains(&position))
        || plan.children().into_iter().any(|child| reads(child, table, position))
}

impl ReadContext {
    /// Adds a warning for each column that the plan reads and that pushed strings have widened to TEXT.
    pub(crate) fn add_widening_warnings(
        &self,
        tables: &[(&str, &str)],
        plan: &Arc<dyn ExecutionPlan>,
        warnings: &mut Vec<Diagnostic>,
    ) {
        for &(schema, name) in tables {
            let Some(Source::Cluster(table)) = self.source(schema, name) else { continue };
            for (position, previous) in table.schema.widened_to_text() {
                if warnings.len() < SESSION_WARNINGS_MAX && reads(plan, table.schema.name.as_str(), position) {
                    let warning = self.widening_warning(table, position, previous);
                    if !warnings.contains(&warning) {
                        warnings.push(warning);
                    }
                }
            }
        }
    }

    pub(crate) fn has_widened_columns(&self, schema: &str, name: &str) -> bool {
        matches!(self.source(schema, name), Some(Source::Cluster(table)) if table.schema.widened_to_text().next().is_some())
    }

    /// Why a column cannot be ordered, if pushed strings have widened it to TEXT.
    pub(crate) fn order_refusal(&self, schema: &str, name: &str, column: &str) -> Option<String> {
        let Source::Cluster(table) = self.source(schema, name)? else { return None };
        let position = table.schema.position(column)?;
        let (_, previous) = table.schema.widened_to_text().find(|(widened, _)| *widened == position)?;
        Some(format!(
            "{}; push corrected rows, convert it with CAST, or run ALTER TABLE {CLUSTER_PREFIX}{} MODIFY {column} TEXT \
             to order it as text",
            self.widening_warning(table, position, previous).message,
            table.schema.name,
        ))
    }

    fn widening_warning(&self, table: &Table, position: usize, previous: DataType) -> Diagnostic {
        let (name, column) = (format!("{CLUSTER_PREFIX}{}", table.schema.name), &table.schema.columns[position].name);
        let mut nodes = chunks::nodes_with_strings(&self.state, table, position);
        let named: Vec<String> = nodes.by_ref().take(NAMED_NODES_MAX).map(ToString::to_string).collect();
        let cause = match (named.as_slice(), nodes.next()) {
            ([], _) => "of pushed values of another type".to_owned(),
            ([node], _) => format!("node {node} pushed strings"),
            (_, None) => format!("nodes {} pushed strings", named.join(", ")),
            (_, Some(_)) => format!("nodes {} and others pushed strings", named.join(", ")),
        };
        let message =
            format!("column {name}.{column} is TEXT instead of {previous} because {cause}, so it cannot be ordered");
        let hint = format!("push corrected rows, or set the type with ALTER TABLE {name} MODIFY {column}");
        Diagnostic::new(DiagnosticCode::ColumnConverted, message).with_hint(hint).with_table(&table.schema.name)
    }

    /// One warning for each table `T` that only other nodes have pushed: the user probably meant `cluster_T`.
    ///
    /// Considers only the nodes whose rows the user may read.
    pub(super) fn local_table_warnings(&self, tables: &[(&str, &str)]) -> Vec<Diagnostic> {
        let mut names = BTreeSet::new();
        for &(schema, name) in tables {
            // Check the `cluster_` prefix first, so that point lookups do not resolve the table name a second time.
            if cluster_table(name).is_none()
                && let Some(Source::Local(table)) = self.source(schema, name)
                && !table.snapshots.is_empty()
                && !table.snapshots.contains_key(&self.own)
            {
                names.insert(name);
            }
        }
        let warning = |name: &str| {
            let message = format!("table {name} is empty because it shows only rows pushed by the serving replica");
            let hint = format!("query {CLUSTER_PREFIX}{name} for rows from all nodes");
            Diagnostic::new(DiagnosticCode::LocalTableEmpty, message).with_hint(hint).with_table(name)
        };
        names.into_iter().take(LOCAL_TABLE_WARNINGS_MAX).map(warning).collect()
    }

    /// The collector whose results are in this table.
    pub(super) fn collector_of<'a>(&self, schema: &str, table: &'a str) -> Option<&'a str> {
        table_of_all_nodes(schema, table).filter(|name| self.state.collector(name).is_some())
    }

    /// The first collector among these tables that has no result from a node that should run it.
    fn missing_result<'a>(&self, node: &Node, tables: &[(&str, &'a str)]) -> Option<&'a str> {
        let mut collectors = tables.iter().filter_map(|&(schema, table)| self.collector_of(schema, table));
        collectors.find(|name| lacks_result(&self.state, name, node))
    }

    /// A node's status in a result from these tables: `Stale` if it declared one of them out of date, or if its result
    /// of a collector is missing.
    pub(super) fn status_in(&self, node: &Node, tables: &[(&str, &str)]) -> NodeStatus {
        if node.status == NodeStatus::Up && self.missing_result(node, tables).is_some() {
            return NodeStatus::Stale;
        }
        if node.refused.is_empty() {
            return node.status;
        }
        let status = |&(schema, name): &(&str, &str)| match self.source(schema, name) {
            Some(Source::Cluster(table)) => node.status_of(Some(table.schema.name.as_str())),
            Some(Source::System(table)) => match table.reads {
                Reads::Nothing => node.status,
                Reads::Nodes => node.status_of(None),
                Reads::Pushed(name) => node.status_of(Some(name)),
            },
            Some(Source::Local(_) | Source::View(_) | Source::History(_) | Source::Target(_)) | None => node.status,
        };
        tables.iter().map(status).find(|status| *status != NodeStatus::Up).unwrap_or(node.status)
    }

    /// The first of these tables whose scans omit a node's rows.
    fn omitting_table(&self, node: &Node, tables: &[Named<'_>], scopes: Scopes<'_>) -> Option<&Table> {
        let running = tables.iter().filter(|table| scopes.of(self, **table).rows() == Rows::Running);
        let pushed = running.filter_map(|(schema, name)| match self.source(schema, name)? {
            Source::Cluster(table) => Some(table),
            Source::System(&SystemTable { schema: INFORMATION_SCHEMA, reads: Reads::Pushed(name), .. })
                if name != CONFIG_TABLE =>
            {
                self.table(&name.parse().ok()?)
            }
            _ => None,
        });
        let mut with_node = pushed.filter(|table| table.snapshots.contains_key(&node.description.key));
        with_node.find(|table| self.state.omits_rows(node, table))
    }

    /// One warning for each node that concerns the result and is not up, up to `max` including a summary line.
    pub(super) fn status_warnings(&self, tables: &[Named<'_>], scopes: Scopes<'_>, max: usize) -> Vec<Diagnostic> {
        let mut silent = self.nodes_not_up(tables, scopes);
        // A removed node's row is final, not out of date.
        silent.retain(|node| node.status != NodeStatus::Removed);
        let warning = |node: &&Node| {
            // A program that publishes its own tables has no sources.
            let is_own_source = |(name, table): (&TableName, &Arc<Table>)| {
                name.as_str() == SOURCES.name && table.snapshots.contains_key(&node.description.key)
            };
            let causes =
                || if self.state.tables.iter().any(is_own_source) { "cluster_sources" } else { "cluster_agents" };
            let key = &node.description.key;
            let warning = if let Some(name) = self.missing_result(node, tables) {
                let message = format!("{CLUSTER_PREFIX}{name} has no result from node {key}");
                Diagnostic::new(DiagnosticCode::TableStale, message)
                    .with_hint("see inspection.collector_nodes")
                    .with_table(name)
            } else if node.status_of(None) == NodeStatus::Up
                && let Some((_, table)) = tables.iter().find(|table| self.status_in(node, &[**table]) != NodeStatus::Up)
            {
                let is_collected = cluster_table(table).is_some_and(|name| self.state.collector(name).is_some());
                let causes = if is_collected { "inspection.collector_nodes" } else { causes() };
                Diagnostic::new(DiagnosticCode::TableStale, format!("node {key} is up, but does not report {table}"))
                    .with_hint(format!("{causes} has the cause and the remedy"))
                    .with_table(table.strip_prefix(CLUSTER_PREFIX).unwrap_or(*table))
            } else if node.status == NodeStatus::Up {
                let message = format!("the source of node {key} cannot be read, so its rows are stale or missing");
                Diagnostic::new(DiagnosticCode::NodeStale, message).with_hint(format!("see {}", causes()))
            } else if let Some(table) = self.omitting_table(node, tables, scopes) {
                let (status, since) = (node.status.as_str(), last_push(node));
                let message = format!("node {key} is {status}; its rows are omitted{since}");
                Diagnostic::new(DiagnosticCode::NodeStale, message)
                    .with_hint(format!("last_known.{} has them", table.schema.name))
            } else {
                let (status, since) = (node.status.as_str(), last_push(node));
                let message = format!("node {key} is {status}; its rows may be out of date{since}");
                Diagnostic::new(DiagnosticCode::NodeStale, message)
            };
            warning.with_node(key)
        };
        let mut warnings: Vec<_> = silent.iter().take(max.saturating_sub(1)).map(warning).collect();
        if silent.len() > warnings.len() {
            let message = format!("and {} more nodes are not up", silent.len() - warnings.len());
            warnings.push(Diagnostic::new(DiagnosticCode::MoreNodes, message));
        }
        debug_assert!(warnings.iter().all(|warning| warning.to_string().len() <= WARNING_BYTES_MAX));
        warnings
    }
}
