//! Delivery of kill requests to the nodes connected to this replica, and handling of their claims and outcomes.

use unum_catalog::Proposal;
use unum_catalog::change::Changed;
use unum_common::clock;
use unum_proto::model::kill::{KillReport, SessionKill};
use unum_proto::model::{NodeKey, Principal};
use unum_raft::{Group, ProposeError};

use crate::auth::principal::speaks_for;

/// The node-facing side of `KILL … ON NODE`.
#[derive(Debug, Clone)]
pub struct KillService {
    group: Group,
}

impl KillService {
    /// Creates the service for the local replica.
    pub fn new(group: Group) -> Self {
        Self { group }
    }

    /// Checks that a caller may act as a node.
    ///
    /// # Errors
    /// If the caller may not, or if this replica cannot tell.
    pub async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
        speaks_for(&self.group, who, node).await
    }

    /// Waits for an unclaimed request that is newer than request `after`. The result is always `Some`.
    pub async fn next(&self, node: &NodeKey, after: u64) -> Option<SessionKill> {
        let mut updates = self.group.kill_updates(node);
        loop {
            if let Some(pending) = self.group.state_reader().newest().pending_kill(node, after) {
                return Some(pending.into());
            }
            updates.changed().await;
        }
    }

    /// Commits a claim or an outcome, and returns whether it was accepted.
    ///
    /// # Errors
    /// If it was not committed, or may not have been.
    pub async fn report(&self, report: KillReport) -> Result<bool, ProposeError> {
        let proposal = Proposal::step_kill(clock::now_us(), report.into());
        Ok(self.group.propose_for_node(&proposal).await?.map_err(ProposeError::Refused)? != Changed::Nothing)
    }
}
