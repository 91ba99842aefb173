//! The sampled tables that hold a rollout's evidence.

use unum_proto::model::NodeKey;

pub(super) const STATEMENTS: &str = "statements_summary";

pub(super) const STATUS: &str = "status";

pub(super) const SESSIONS: &str = "session_samples";

pub(super) const ERRORS: &str = "database_errors";

/// The tables that the guard reads.
pub(crate) const TABLES: [&str; 4] = [STATEMENTS, STATUS, SESSIONS, ERRORS];

/// Builds a SQL condition that selects `nodes`, which must all have the same type. Node names contain no quotes, so
/// they need no escaping.
pub(super) fn condition(nodes: &[&NodeKey]) -> String {
    let ids: Vec<_> = nodes.iter().map(|node| node.id.as_str()).collect();
    let node_type = nodes.first().map_or("", |node| node.node_type.as_str());
    format!("node_type = '{node_type}' AND node_id IN ('{}')", ids.join("', '"))
}
