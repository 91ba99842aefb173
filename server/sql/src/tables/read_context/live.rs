//! The serving replica's unreplicated state.

use futures::FutureExt;
use futures::future::BoxFuture;
use unum_proto::model::{ReplicaId, Row};

use crate::analysis::Analyzer;
use crate::tables::overdue::OverdueNodes;

/// A replica's current view of itself and the cluster, which is not part of any revision.
pub trait Live: std::fmt::Debug + Send + Sync {
    /// The members of the Raft group.
    fn replicas(&self) -> Vec<ReplicaRow>;
    /// The current description of a built-in table's column. The catalog stores only the description from feature level
    /// 1.
    fn built_in_comment(&self, _table: &str, _column: &str) -> Option<&'static str> {
        None
    }
    /// Whether Unum defines a pushed table of this name, even if no node has pushed it yet.
    fn is_built_in(&self, _table: &str) -> bool {
        false
    }
    /// The active alarms of all members.
    fn alarms(&self) -> Vec<AlarmRow>;
    /// The replica's running queries, as rows of `processlist`.
    fn queries(&self) -> Vec<Row>;
    /// The names and values for SHOW STATUS.
    fn status(&self) -> Vec<(&'static str, String)>;
    /// The replica's history files.
    fn history(&self) -> Option<unum_history::Store> {
        None
    }
    /// Whether `schemata` omits `history` and `inspection`, as in release 0.2.0.
    fn hides_history_schemas(&self) -> bool {
        false
    }
    /// The implementation of the analysis functions.
    fn analyzer(&self) -> Option<&dyn Analyzer> {
        None
    }
    /// The replica's scan for overdue nodes, and a time in microseconds that the leader's clock has reached. Without
    /// them, results have no warnings about such nodes.
    fn overdue_nodes(&self) -> Option<(&OverdueNodes, i64)> {
        None
    }
    /// The ID of the oldest sample that the replica is still writing, if that will take several seconds.
    fn delayed_sample(&self) -> Option<u64> {
        None
    }
    /// Waits, for a limited time, until the replica has copied the totals of expired samples from other members. Returns
    /// whether it still lacks any.
    fn lacks_totals(&self) -> BoxFuture<'_, bool> {
        std::future::ready(false).boxed()
    }
    /// Waits, for a limited time, until the replica has written the samples up to a revision.
    fn wait_for_history(&self, _revision: u64) -> BoxFuture<'_, ()> {
        std::future::ready(()).boxed()
    }
}

/// The replication status of a cluster member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaRow {
    /// The member's replica id.
    pub id: ReplicaId,
    /// Its gRPC address.
    pub addr: String,
    /// leader, follower or learner.
    pub role: &'static str,
    /// The serving replica's Raft term.
    pub term: u64,
    /// The last entry of its log.
    pub last_log: Option<u64>,
    /// The last entry it applied.
    pub applied: Option<u64>,
    /// The number of log entries by which it lags the leader.
    pub lag: Option<u64>,
    /// The hash of its state at `applied`.
    pub state_hash: Option<u64>,
}

/// An active alarm of a cluster member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlarmRow {
    /// The replica that raised the alarm.
    pub replica: ReplicaId,
    /// The kind of alarm.
    pub name: &'static str,
    /// The measurement that raised the alarm.
    pub value: u64,
    /// A human-readable description.
    pub message: String,
}
