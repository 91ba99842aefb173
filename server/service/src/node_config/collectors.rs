//! Delivery of collectors to the nodes connected to this replica.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::tables::collectors::is_target;
use unum_proto::model::{NodeKey, Principal};
use unum_proto::stored::CollectorDefinition;
use unum_raft::{Group, NodeUpdates, ProposeError};

use crate::auth::principal::speaks_for;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// What one node must run.
#[derive(Clone, PartialEq)]
pub struct NodeCollectors {
    /// The name, ID and content of each definition.
    pub definitions: Vec<(String, u64, CollectorDefinition)>,
    /// Whether the node publishes `collector_runs`.
    pub reports_runs: bool,
}

impl NodeCollectors {
    fn of(state: &State, node: &NodeKey) -> Self {
        let own = state.collectors().filter(|(_, collector, _)| is_target(collector, node));
        let own = own.map(|(name, collector, definition)| (name.into(), collector.definition_id, definition.clone()));
        Self { definitions: own.collect(), reports_runs: state.uses_collectors() }
    }
}

/// Follows the collectors of one node.
pub struct CollectorWatch {
    group: Group,
    who: Principal,
    node: NodeKey,
    updates: NodeUpdates,
    sent: Option<NodeCollectors>,
}

impl CollectorWatch {
    pub async fn open(group: Group, who: Principal, node: NodeKey) -> Result<Self, ProposeError> {
        speaks_for(&group, &who, &node).await?;
        // A lagging replica would make the node run a dropped collector again.
        let barrier = group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await;
        barrier.map_err(|why| ProposeError::Unavailable(why.to_string()))?;
        Ok(Self { updates: group.collector_updates(&node), group, who, node, sent: None })
    }

    /// Waits until the set differs from the one last returned.
    pub async fn next(&mut self) -> Result<NodeCollectors, ProposeError> {
        loop {
            let set = NodeCollectors::of(&self.group.state_reader().newest(), &self.node);
            if self.sent.as_ref() != Some(&set) {
                // The privilege may have been revoked while the stream was idle.
                speaks_for(&self.group, &self.who, &self.node).await?;
                return Ok(self.sent.insert(set).clone());
            }
            drop(set);
            self.updates.changed().await;
        }
    }
}
