//! Collectors and their state on each node, in schema `inspection`.

use std::time::Duration;

use unum_catalog::tables::collectors::is_target;
use unum_catalog::tables::pushed_rows;
use unum_catalog::{Node, NodeStatus, State};
use unum_dialect::syntax::names::INSPECTION;
use unum_proto::model::{NodeDescription, NodeKey, TableName, ValueRef};
use unum_proto::schemas::SOURCES;
use unum_proto::schemas::collectors::{CAPABILITY, RUNS, SOURCE_KINDS};
use unum_proto::stored::{Collector, CollectorDefinition};
use unum_proto::typed_rows;

use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use crate::statement::view::{quoted_name, quoted_text};

/// The state of a collector on one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RunState {
    #[default]
    Pending,
    Ok,
    Skipped,
    Failed,
    Down,
    TooOld,
    NotAllowed,
    Unsupported,
}

impl RunState {
    /// The name used in SQL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Ok => "ok",
            Self::Skipped => "skipped",
            Self::Failed => "failed",
            Self::Down => "down",
            Self::TooOld => "too old",
            Self::NotAllowed => "not allowed",
            Self::Unsupported => "unsupported",
        }
    }
}

/// A node's last run of a collector's current definition, or why it has none.
#[derive(Debug, Default)]
pub struct Run {
    pub state: RunState,
    pub message: Option<String>,
    rows: Option<u64>,
    duration_s: Option<f64>,
}

impl Run {
    fn without_result(state: RunState, message: impl Into<String>) -> Self {
        Self { state, message: Some(message.into()), ..Self::default() }
    }
}

fn takes_part(collector: &Collector, node: &Node) -> bool {
    is_target(collector, &node.description.key)
        && node.status != NodeStatus::Removed
        && !node.description.labels.contains_key(NodeDescription::RETIRED_LABEL)
}

/// The run of each target node.
pub fn runs<'a>(state: &'a State, name: &'a str, collector: &'a Collector) -> impl Iterator<Item = (&'a NodeKey, Run)> {
    state.nodes.iter().filter(|(_, node)| takes_part(collector, node)).map(move |(key, node)| {
        let run = match node.status {
            NodeStatus::Up => reported(state, node, name, collector).unwrap_or_else(|| unreported(state, key)),
            status => Run::without_result(RunState::Down, format!("the node is {}; check its agent", status.as_str())),
        };
        (key, run)
    })
}

/// Whether `table` belongs to a collector, and lacks the result that this node owes it.
pub(crate) fn lacks_result(state: &State, table: &str, node: &Node) -> bool {
    let Some(collector) = state.collector(table).filter(|collector| takes_part(collector, node)) else { return false };
    let stored = table.parse::<TableName>().ok().and_then(|name| state.tables.get(&name));
    stored.is_none_or(|stored| !stored.snapshots.contains_key(&node.description.key))
        && reported(state, node, table, collector).is_none_or(|run| run.state != RunState::Skipped)
}

fn reported(state: &State, node: &Node, name: &str, collector: &Collector) -> Option<Run> {
    if node.status_of(Some(RUNS.name)) != NodeStatus::Up {
        return None;
    }
    let columns = ["definition_id", "state", "rows", "duration_s", "message", "is_slowed", "interval_s"];
    let mut runs = pushed_rows::rows(state, &node.description.key, RUNS.name, columns);
    let [_, outcome, rows, duration_s, message, is_slowed, interval_s] =
        runs.find(|run| run[0] == ValueRef::UInt64(collector.definition_id))?;
    let mut run = Run {
        state: match outcome {
            ValueRef::Text("ok") => RunState::Ok,
            ValueRef::Text("skipped") => RunState::Skipped,
            _ => RunState::Failed,
        },
        message: if let ValueRef::Text(message) = message { Some(message.to_owned()) } else { None },
        rows: if let ValueRef::UInt64(rows) = rows { Some(rows) } else { None },
        duration_s: if let ValueRef::Float64(seconds) = duration_s { Some(seconds) } else { None },
    };
    if let (ValueRef::Bool(true), ValueRef::Float64(seconds)) = (is_slowed, interval_s) {
        let delay = format!("to limit the load, it runs only every {seconds:.0} s");
        run.message = Some(run.message.map_or(delay.clone(), |message| format!("{message}; {delay}")));
    }
    if run.state == RunState::Skipped {
        run.message = Some("the server is configured as a replica; see cluster_replication".into());
    }
    // The cluster may have rejected the result, for example for its quota.
    if run.state == RunState::Ok
        && let Some(refusal) = state.problems_of(node).iter().find(|refusal| refusal.table == name)
    {
        (run.state, run.message) = (RunState::Failed, Some(refusal.why.clone()));
    }
    Some(run)
}

fn unreported(state: &State, node: &NodeKey) -> Run {
    let sources = pushed_rows::rows(state, node, SOURCES.name, ["kind", "state", "capabilities"]);
    let mut run =
        Run::without_result(RunState::Unsupported, format!("the node has no {} source", SOURCE_KINDS.join(" or ")));
    for source in sources.filter(|source| matches!(source[0], ValueRef::Text(kind) if SOURCE_KINDS.contains(&kind))) {
        run = match source {
            [.., ValueRef::Text(all)] if all.split(", ").any(|one| one == CAPABILITY) => return Run::default(),
            [.., ValueRef::Text(_)] => Run::without_result(
                RunState::NotAllowed,
                format!("run on the agent's host: unum database allow {node} collectors --admin USER"),
            ),
            [_, ValueRef::Text("failing"), _] => {
                Run::without_result(RunState::Down, "the agent cannot read the database; see cluster_sources")
            }
            _ => Run::without_result(RunState::TooOld, "upgrade the agent to version 0.4.0 or later"),
        };
    }
    run
}

fn create_statement(name: &str, definition: &CollectorDefinition) -> String {
    let time = |ms| humantime::format_duration(Duration::from_millis(ms));
    let target = definition.target.clone().unwrap_or_default();
    let mut sql = format!("CREATE OR REPLACE COLLECTOR {} ON ", quoted_name(name));
    sql += &match target.node_id.as_str() {
        "" => format!("TYPE '{}'", target.node_type),
        id => format!("NODE '{}/{id}'", target.node_type),
    };
    if !definition.database.is_empty() {
        sql += &format!(" DATABASE {}", quoted_text(&definition.database));
    }
    if definition.primary_only {
        sql += " PRIMARY ONLY";
    }
    if definition.interval_ms > 0 {
        sql += &format!(" EVERY '{}'", time(definition.interval_ms));
    }
    format!("{sql} TIMEOUT '{}'\nAS {}", time(definition.timeout_ms), quoted_text(&definition.query))
}

fn nullable(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

typed_rows! {
    const COLLECTOR_COLUMNS;
    fn collector_row(name: &str, collector: &Collector, definition: &CollectorDefinition) {
        let target = definition.target.as_ref();
        let statement = create_statement(name, definition);
    }
    "name": Text, "Collector name; its results are in cluster_NAME" => name;
    "node_type": Text, "Type of the target nodes" => target.map(|target| target.node_type.as_str());
    "node_id": Text, "ID of the target node; NULL for all nodes of the type" => target.and_then(|target| nullable(&target.node_id));
    "database_name": Text, "Database in which the query runs; NULL for the default" => nullable(&definition.database);
    "primary_only": Bool, "Whether replicas skip it" => definition.primary_only;
    "interval_s": Float64, "Time between runs in seconds; NULL if it runs once" => (definition.interval_ms > 0).then_some(definition.interval_ms as f64 / 1e3);
    "timeout_s": Float64, "Time limit of a run in seconds" => definition.timeout_ms as f64 / 1e3;
    "query": Text, "The query, in the database's dialect" => definition.query.as_str();
    "definition_id": UInt64, "Revision that created the definition" => collector.definition_id;
    "definer": Text, "User who created it; NULL without authentication" => nullable(&collector.definer);
    "created_at": Timestamp, "Time of its creation or replacement (leader clock)" => collector.created_at_us;
    "create_statement": Text, "The statement that creates it" => statement.as_str();
}

typed_rows! {
    const NODE_COLUMNS;
    fn node_row(name: &str, node: &NodeKey, run: &Run) {}
    "collector": Text, "Collector name" => name;
    "node_type": Text, "Node type" => node.node_type.as_str();
    "node_id": Text, "Node ID" => node.id.as_str();
    "state": Text, "pending, ok, skipped, failed, down, too old, not allowed or unsupported" => run.state.as_str();
    "rows": UInt64, "Number of rows in the last result" => run.rows;
    "duration_s": Float64, "Duration of the last run in seconds" => run.duration_s;
    "message": Text, "Cause of the problem and its remedy" => run.message.as_deref();
}

pub(super) static COLLECTORS: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "collectors",
    comment: "Definitions of collectors",
    columns: COLLECTOR_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| view.state.collectors().map(|(name, own, definition)| collector_row(name, own, definition)).collect(),
};

pub(super) static NODES: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "collector_nodes",
    comment: "The state of each collector on each of its target nodes",
    columns: NODE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| node_rows(view).collect(),
};

/// Whether `table` is one of this module's. They share the privilege of `collector_runs`.
pub(super) fn contains(table: &SystemTable) -> bool {
    [&COLLECTORS, &NODES].into_iter().any(|own| std::ptr::eq(own, table))
}

pub(super) fn node_rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(view.state.collectors().flat_map(|(name, collector, _)| {
        runs(&view.state, name, collector).map(move |(node, run)| node_row(name, node, &run))
    }))
}
