//! What a follower shows its program.

use std::sync::Arc;
use std::time::{Duration, Instant};

use unum_proto::model::Diagnostic;

use crate::Error;

/// A healthy replica confirms an unchanged result every 10 s, with a read barrier of the second before.
const CURRENT_AGE_MAX: Duration = Duration::from_secs(15);

/// A query's result at one revision. Clones share the rows.
#[derive(Debug)]
#[non_exhaustive]
pub struct LiveResult<T> {
    /// The rows, in the query's order.
    pub rows: Arc<[T]>,
    /// The revision at which the query has these rows.
    pub revision: u64,
    /// The rows include every write that was acknowledged before this time, apart from the network's delay.
    pub confirmed_at: Instant,
    /// Why the result was not being updated when it was returned.
    pub error: Option<Error>,
    /// How many of the `nodes_total` nodes are up.
    pub nodes_up: u32,
    /// The number of nodes with rows in the queried tables.
    pub nodes_total: u32,
    /// Warnings about the result, for example that a node is down.
    pub diagnostics: Arc<[Diagnostic]>,
}

impl<T> Clone for LiveResult<T> {
    fn clone(&self) -> Self {
        Self {
            rows: Arc::clone(&self.rows),
            error: self.error.clone(),
            diagnostics: Arc::clone(&self.diagnostics),
            ..*self
        }
    }
}

impl<T> LiveResult<T> {
    /// Whether there is no error, and the rows were confirmed in the last 15 seconds.
    pub fn is_current(&self) -> bool {
        self.error.is_none() && self.confirmed_at.elapsed() <= CURRENT_AGE_MAX
    }
}

#[derive(Debug)]
pub(super) struct Latest<T> {
    pub(super) result: Option<LiveResult<T>>,
    pub(super) error: Option<Error>,
}
