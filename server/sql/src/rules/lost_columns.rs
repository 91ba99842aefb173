//! The columns that a rule reads, but that nodes no longer publish. They read as NULL, which would look like health.

use unum_catalog::tables::pushed_rows;
use unum_catalog::{NodeStatus, State};
use unum_proto::model::{CLUSTER_PREFIX, NodeKey};
use unum_proto::stored::{Finding, RuleStatus};

#[derive(Debug, Default)]
pub(super) struct LostColumns {
    /// The nodes that lack such a column, and since when.
    omissions: Vec<(NodeKey, i64)>,
    /// Set if all running nodes lack one.
    pub(super) problem: Option<(RuleStatus, String)>,
}

impl LostColumns {
    /// Adds the columns of a table for whose position and name `is_read` holds.
    pub(super) fn add(&mut self, state: &State, name: &str, is_read: &dyn Fn(usize, &str) -> bool) {
        let Some(table) = pushed_rows::table(state, name) else { return };
        let columns = table.schema.columns.iter().map(|column| column.name.as_str()).enumerate();
        for (_, column) in columns.filter(|(position, column)| is_read(*position, column)) {
            let known = self.omissions.len();
            let mut is_published = false;
            for node in
                state.nodes_of(table).filter(|node| !matches!(node.status, NodeStatus::Stopped | NodeStatus::Down))
            {
                let key = &node.description.key;
                match state.omitted_columns(key, &table.schema.name) {
                    Some(omitted) if omitted.names.iter().any(|own| own == column) => {
                        self.omissions.push((key.clone(), omitted.since_us));
                    }
                    _ => is_published |= table.held_by(key).rows > 0,
                }
            }
            if !is_published && self.omissions.len() > known {
                let why = format!(
                    "no node publishes column {column} of {CLUSTER_PREFIX}{name} any more; publish it again, or change the rule"
                );
                self.problem = Some((RuleStatus::Error, why));
            }
        }
    }

    /// Whether a finding's node has lost a column since the rule last returned it, as during a deploy.
    pub(super) fn hide(&self, finding: &Finding) -> bool {
        let Some(row) = &finding.row else { return false };
        self.omissions.iter().any(|(node, since_us)| {
            *since_us >= finding.last_seen_at_us
                && (row.node_type.is_empty() || row.node_type == node.node_type.as_str())
                && (row.node_id.is_empty() || row.node_id == node.id.as_str())
        })
    }
}
