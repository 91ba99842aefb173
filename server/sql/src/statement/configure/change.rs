//! The parsed form of a configuration statement.

use std::time::Duration;

use sqlparser::ast::Expr;
use unum_catalog::change::Nodes;
use unum_proto::model::ChangeId;

/// A statement that changes configuration.
#[derive(Debug, Clone)]
pub struct Configure {
    /// The configuration operation.
    pub what: ConfigOperation,
    /// Options that control how the change is applied.
    pub options: Options,
    /// The statement text, masked if a key name indicates a secret.
    pub shown: String,
    /// The statement text with all values masked.
    pub masked: String,
}

/// The configuration operation.
#[derive(Debug, Clone)]
pub enum ConfigOperation {
    /// SET CONFIG: assigns settings on the selected nodes.
    Set {
        /// The target nodes.
        chosen: NodeSelector,
        /// Key-value pairs.
        assignments: Vec<(String, String)>,
    },
    /// UPDATE: assigns one value to all settings that match a condition.
    Update {
        /// The condition over `cluster_config`.
        condition: Option<Box<Expr>>,
        /// The new value.
        value: String,
    },
    /// Continues a change after its canary stage.
    Resume(ChangeId),
    /// Keeps a rollout from advancing.
    Pause(ChangeId),
    /// Cancels a change.
    Cancel(ChangeId),
    /// Restores the values from before a change.
    Rollback(ChangeId),
}

/// `SET CONFIG … = DEFAULT`.
#[derive(Debug, Clone)]
pub struct Reset {
    pub nodes: Nodes,
    pub key: String,
    /// The statement's `CHANGE KEY`.
    pub change_key: Option<String>,
}

/// The target nodes of SET CONFIG.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeSelector {
    /// All nodes that have the key.
    All,
    /// All nodes of one type.
    Type(String),
    /// One node, identified by ID, by type and ID, or by its `instance` label.
    Node(String),
}

/// Options that control how the change is applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// Reports the changes without applying them.
    pub dry_run: bool,
    /// Applies the change to a subset of nodes first.
    pub canary: Option<Canary>,
    /// Applies the change only if none of its settings changed after this revision.
    pub if_revision: Option<u64>,
    /// Reapplies the value if it drifts on a node.
    pub enforce: bool,
    /// How long to wait for the nodes.
    pub wait: Option<Duration>,
    /// The idempotency key, which distinguishes a retry from a new change.
    pub change_key: Option<String>,
    /// Applies the change in guarded stages.
    pub rollout: Option<RolloutClause>,
    /// Resumes although a canary failed or a stage has not passed.
    pub force: bool,
}

/// `ROLLOUT sizes [BAKE duration] [GUARD rules] [EXPERIMENT]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RolloutClause {
    /// The total number of changed nodes after each stage. The last one is 100%.
    pub sizes: Vec<Canary>,
    /// How long each stage is observed.
    pub bake: Duration,
    /// The names of the rules whose findings trip the rollout's guard.
    pub guards: Vec<String>,
    /// Whether the rollout waits for a user once its first stage has a verdict.
    pub is_experiment: bool,
}

/// The size of the canary stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Canary {
    /// A fixed number of nodes.
    Nodes(u32),
    /// A percentage of the nodes, rounded up.
    Percent(u32),
}

impl Canary {
    /// The number of canaries for a change that targets `nodes` nodes.
    pub fn of(self, nodes: usize) -> u32 {
        match self {
            Self::Nodes(count) => count,
            Self::Percent(percent) => (nodes * percent as usize).div_ceil(100) as u32,
        }
    }
}
