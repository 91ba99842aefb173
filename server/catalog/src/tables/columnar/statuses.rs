//! What the statuses of some nodes mean for their rows of a table.

use std::ops::Add;

use arrow::array::{BooleanArray, BooleanBufferBuilder};
use unum_proto::model::NodeKey;

use crate::access::AUDIT_TABLE;
use crate::{Node, NodeStatus, State, Table};

/// Which nodes' rows a read has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Rows {
    /// Not those of processes that have ended.
    Running,
    LastKnown,
}

/// The nodes that have a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NodeCounts {
    pub all: usize,
    pub up: usize,
    /// Those whose process has stopped cleanly.
    pub stopped: usize,
}

impl Add for NodeCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { all: self.all + other.all, up: self.up + other.up, stopped: self.stopped + other.stopped }
    }
}

impl State {
    /// Whether [`Rows::Running`] omits a node's rows of a table. Appended rows record the past, and so remain true.
    pub fn omits_rows(&self, node: &Node, table: &Table) -> bool {
        let name = &table.schema.name;
        node.has_ended() && name.as_str() != AUDIT_TABLE && self.appended_rows(&node.description.key, name) == 0
    }
}

/// The statuses of the nodes of one chunk.
#[derive(Debug, Clone, Default)]
pub(super) struct Statuses {
    pub(super) counts: NodeCounts,
    pub(super) not_up: Vec<NodeKey>,
    /// Whether each row belongs to [`Rows::Running`], unless all do.
    pub(super) is_running: Option<BooleanArray>,
}

impl Statuses {
    pub(super) fn of<'a>(state: &State, table: &Table, nodes: impl Iterator<Item = &'a NodeKey>) -> Self {
        let (mut statuses, mut runs) = (Self::default(), Vec::new());
        if table.is_operator_table() {
            return statuses;
        }
        for key in nodes {
            let node = state.nodes.get(key);
            let is_up = node.is_some_and(|node| node.status_of(Some(table.schema.name.as_str())) == NodeStatus::Up);
            let is_omitted = !is_up && node.is_some_and(|node| state.omits_rows(node, table));
            let has_stopped = !is_up && node.is_some_and(|node| state.has_ended_cleanly(node));
            let own = NodeCounts { all: 1, up: is_up.into(), stopped: has_stopped.into() };
            statuses.counts = statuses.counts + own;
            statuses.not_up.extend((!is_up).then(|| key.clone()));
            runs.push((key, is_omitted));
        }

        if runs.iter().any(|(_, is_omitted)| *is_omitted) {
            let mut is_running = BooleanBufferBuilder::new(runs.len());
            for (key, is_omitted) in runs {
                is_running.append_n(table.held_by(key).rows as usize, !is_omitted);
            }
            statuses.is_running = Some(BooleanArray::new(is_running.finish(), None));
        }
        statuses
    }
}
