//! Requests to kill a database session, and their outcomes.

use std::time::Duration;

use super::NodeKey;

/// The maximum time from when a node sends its claim on a kill request until it starts the kill.
pub const ACT_WITHIN: Duration = Duration::from_secs(4);

/// The message of an outcome is truncated to this length.
pub const MESSAGE_BYTES_MAX: usize = 1_000;

/// A request to kill a session that the node published in its `processlist` table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionKill {
    /// Identifies the request.
    pub id: u64,
    /// Whether to cancel only the running statement and keep the session.
    pub query_only: bool,
    /// The row's `id`.
    pub session_id: u64,
    /// The row's `user`; empty for NULL.
    pub user: String,
    /// The row's `host`; empty for NULL.
    pub host: String,
    /// When the node collected the row, by its own clock, in microseconds since the Unix epoch.
    pub collected_at_us: i64,
}

/// The outcome of a [`SessionKill`]. Each message gives the cause, then the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum KillOutcome {
    /// The database accepted the command.
    Killed,
    /// The session has ended, or its ID now belongs to another session.
    NoSession(String),
    /// The session was not killed.
    Failed(String),
    /// The session may have been killed.
    Unknown(String),
}

/// A node's message about a kill request: either a claim to execute the request, or the outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KillReport {
    /// The reporting node.
    pub node: NodeKey,
    /// See [`SessionKill::id`].
    pub id: u64,
    /// A random value that identifies the claimant, which distinguishes a retried claim from a competing one.
    pub token: u64,
    /// `None` for a claim.
    pub outcome: Option<KillOutcome>,
}

impl KillReport {
    /// A claim of request `id`.
    pub fn claim(node: NodeKey, id: u64, token: u64) -> Self {
        Self { node, id, token, outcome: None }
    }
}
