//! The program's handle to a running node.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use unum_sdk::{Follower, PendingResult, Value, live};

use crate::shared::{Shared, Urgency};
use crate::{NodeBuilder, NodeStatus, PendingPush, SettingsOrigin};

/// Pushes a program's tables and applies its settings in the background, until it is stopped or dropped.
///
/// Every method can be called from any thread, inside or outside an async runtime.
#[derive(Debug)]
#[must_use = "dropping it stops the node"]
pub struct Node {
    pub(crate) shared: Arc<Shared>,
    pub(crate) stop_timeout: Duration,
    pub(crate) has_settings: bool,
}

impl Node {
    /// Returns a builder for the node `node_type/id` in the cluster with these `host:port` addresses. The type and the
    /// ID each match `[a-z0-9_.-]{1,64}`.
    pub fn builder<S: Into<String>>(endpoints: impl IntoIterator<Item = S>, node_type: &str, id: &str) -> NodeBuilder {
        NodeBuilder::new(endpoints.into_iter().map(Into::into).collect(), node_type, id)
    }

    /// Reads and pushes all tables without waiting for the interval. Returns at once; await the result, call
    /// [`PendingPush::wait`] or drop it.
    ///
    /// The providers run after this call. Calls that arrive before they do share one push.
    pub fn push_now(&self) -> PendingPush {
        self.shared.request_push(Urgency::Immediate)
    }

    /// Follows a `SELECT`, and returns at once. The fields of `T` take the columns of the same names. Rows are decoded
    /// on the node's thread, so `Deserialize` must not block.
    ///
    /// With authentication, the node needs the credentials of a user who may read the tables.
    pub fn follow<T: DeserializeOwned + Send + Sync + 'static>(&self, sql: &str) -> Follower<T> {
        self.follow_with(sql, [])
    }

    /// Like [`Node::follow`], with values for the `?` placeholders.
    pub fn follow_with<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Follower<T> {
        live::follow(self.shared.clients(), sql, parameters.into_iter().collect())
    }

    /// Runs a `SELECT` once, within the limits of [`Node::follow`]. The result includes every write acknowledged
    /// before this call.
    pub fn query<T: DeserializeOwned + Send + Sync + 'static>(&self, sql: &str) -> PendingResult<T> {
        self.query_with(sql, [])
    }

    /// Like [`Node::query`], with values for the `?` placeholders.
    pub fn query_with<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> PendingResult<T> {
        let parameters = parameters.into_iter().collect();
        live::query_once(&self.shared.clients().borrow(), sql, parameters)
    }

    /// Blocks until the settings have the cluster's values, or for at most `timeout`, and returns their origin. It does
    /// not wait for the lease, which a crashed predecessor may still hold.
    ///
    /// [`NodeBuilder::start`] has already waited briefly. [`NodeStatus::setting_errors`] lists the values that were not applied.
    pub fn wait_for_settings(&self, timeout: Duration) -> SettingsOrigin {
        self.shared.wait_for_settings(if self.has_settings { timeout } else { Duration::ZERO })
    }

    /// Returns the outcome of the latest push, and the node's current problems.
    pub fn status(&self) -> NodeStatus {
        self.shared.status()
    }

    /// Stops pushing and releases the lease. The node turns `stopped`, or is [removed](NodeBuilder::remove_on_stop), and
    /// its rows leave the results at once.
    ///
    /// A node with [counters](crate::TableOptions::counters) first reads and pushes its tables once more. Any other does
    /// not wait for a running provider or callback.
    ///
    /// It blocks for at most the [stop timeout](NodeBuilder::stop_timeout), and usually for one or two commits. Later
    /// calls, and dropping the node, share that deadline.
    pub fn stop(&self) {
        self.shared.stop(self.stop_timeout);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop();
    }
}
