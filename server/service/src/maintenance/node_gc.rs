//! Garbage collection of nodes that have been down for a long time, run by the leader if configured or on request.
//!
//! The catalog checks the downtime when it applies the command, so a node that pushes in the meantime is kept.

use std::time::{Duration, Instant};

use unum_catalog::access::ActiveRoles;
use unum_catalog::past::node_epoch;
use unum_catalog::{Node, NodeStatus, Proposal, State};
use unum_common::disk::DiskSpace;
use unum_common::tunable::Tunable;
use unum_common::{clock, ticker};
use unum_proto::model::{NodeKey, NodeName, Principal};
use unum_proto::stored::change::Kind;
use unum_raft::{Group, ProposeError};

use crate::builtin_tables::replica_named;
use crate::proposal::try_commit;

/// How often to check for removed replicas.
const REPLICAS_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The label that is `true` for a node that ends with its process, such as a Kubernetes pod.
const EPHEMERAL_LABEL: &str = "unum.ephemeral";

/// How often to check for ephemeral nodes. A node with a shorter TTL can be down before it is removed.
const EPHEMERAL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum nodes per command.
const NODES_MAX: usize = 256;

/// While this replica leads, removes nodes that have been down for `after`. Zero disables removal.
pub async fn run(group: Group, after: Tunable<Duration>) {
    loop {
        let down_for = ticker::next_for_kept(&after).await;
        if !group.leads_with_majority() {
            continue;
        }
        match reap(&group, &Principal::Anybody, None, down_for).await {
            Ok(0) => {}
            Ok(gone) => tracing::info!(gone, ?down_for, "removed nodes that were down longer than nodes.reap_after_ms"),
            Err(error) => tracing::debug!(%error, "cannot remove nodes that were down longer than nodes.reap_after_ms"),
        }
    }
}

/// While this replica leads, removes the nodes of former members once they stop pushing, so that configuration changes
/// do not wait for them.
pub async fn run_for_replicas(group: Group) {
    loop {
        ticker::next(REPLICAS_POLL_INTERVAL).await;
        if !group.leads_with_majority() {
            continue;
        }
        let state = group.state_reader().newest();
        let has_left = |key: &NodeKey| replica_named(&key.to_string()).is_some_and(|id| group.has_left(id));
        let gone = state.nodes.iter().filter(|(key, node)| node.status.is_silent() && has_left(key));
        for (node, _) in gone {
            remove(&group, node, "the node of a former member").await;
        }
    }
}

/// While this replica leads, removes ephemeral nodes after two TTLs without a push, before `node_down` reports them.
pub async fn run_for_ephemeral(group: Group, disk: DiskSpace) {
    let mut accepts_pushes_since = Instant::now();
    loop {
        let waits_since = Instant::now();
        ticker::next(EPHEMERAL_POLL_INTERVAL).await;
        let was_paused = waits_since.elapsed() > 2 * EPHEMERAL_POLL_INTERVAL;
        if was_paused || !group.leads_with_majority() || disk.exhausted().is_some() {
            accepts_pushes_since = Instant::now();
            continue;
        }
        let (state, could_push_for) = (group.state_reader().newest(), accepts_pushes_since.elapsed());
        // Scan on a blocking thread, because there may be 100,000 nodes.
        let abandoned = tokio::task::spawn_blocking(move || {
            let abandoned = state.nodes.iter().filter(|(_, node)| is_abandoned(&state, node, could_push_for));
            abandoned.map(|(key, _)| key.clone()).collect::<Vec<_>>()
        });
        let Ok(abandoned) = abandoned.await else { return };
        for key in abandoned {
            // The node may have pushed while those before it were removed.
            let state = group.state_reader().newest();
            let node = state.nodes.get(&key).filter(|node| is_abandoned(&state, node, could_push_for));
            let epoch = node.map(|node| node.epoch);
            drop(state);
            if let Some(epoch) = epoch {
                remove_abandoned(&group, &key, epoch).await;
            }
        }
    }
}

/// `could_push_for` is the time since the cluster's last outage, which is no sign that a node has ended.
fn is_abandoned(state: &State, node: &Node, could_push_for: Duration) -> bool {
    let is_silent = match node.status {
        NodeStatus::Stale | NodeStatus::Stopped => {
            // The time that the node took to become stale shows by how much the pace has stretched its TTL.
            let ttl_us = 1000 * i64::from(node.description.ttl_ms);
            let paced_max_us = (ttl_us as f64 * state.highest_pace_since(node.received_at_us)) as i64;
            let paced_us = node.status_since_us.saturating_sub(node.received_at_us).clamp(ttl_us, paced_max_us);
            // A hint or a stop changes the status before the first TTL has ended.
            let expired_at_us = node.status_since_us.max(node.received_at_us.saturating_add(ttl_us));
            clock::now_us().saturating_sub(expired_at_us) >= paced_us
        }
        NodeStatus::Down => true,
        NodeStatus::Up | NodeStatus::Removed => false,
    };
    is_silent
        && could_push_for >= 2 * Duration::from_millis(node.description.ttl_ms.into())
        && node.description.labels.get(EPHEMERAL_LABEL).is_some_and(|value| value == "true")
}

async fn remove_abandoned(group: &Group, node: &NodeKey, epoch: u64) {
    const WHAT: &str = "an ephemeral node that stopped pushing";
    let removal = Proposal::leader_change(clock::now_us(), Kind::RemoveAbandoned(node_epoch(node, epoch)));
    if try_commit("the removal of an ephemeral node", group.propose(&removal)).await.is_some() {
        tracing::info!(%node, "removed {WHAT}");
    }
}

/// A failure is only logged, because the caller's next round tries again.
async fn remove(group: &Group, node: &NodeKey, what: &str) {
    let removed = Proposal::remove_node(clock::now_us(), node.clone()).by(&Principal::Anybody, &ActiveRoles::All);
    match group.propose(&removed).await {
        Ok(Ok(())) => tracing::info!(%node, "removed {what}"),
        Ok(Err(why)) => tracing::debug!(%node, why, "cannot remove {what}"),
        Err(error) => tracing::debug!(%node, %error, "cannot remove {what}"),
    }
}

/// Removes nodes that have been down for the given time, optionally of one type, and returns their count. Cluster
/// members are kept.
///
/// # Errors
/// If this replica is not the leader or cannot commit. Some nodes may already have been removed.
pub(crate) async fn reap(
    group: &Group,
    by: &Principal,
    node_type: Option<&NodeName>,
    down_for: Duration,
) -> Result<u64, ProposeError> {
    let at_us = clock::now_us();
    let before_us = at_us.saturating_sub(i64::try_from(down_for.as_micros()).unwrap_or(i64::MAX));
    let is_chosen = |key: &NodeKey| {
        node_type.is_none_or(|chosen| key.node_type == *chosen)
            && replica_named(&key.to_string())
                .is_none_or(|replica| !group.has_member(replica) || group.has_left(replica))
    };
    let down = down_since(&group.state_reader().newest(), before_us, is_chosen);
    let mut gone = 0;
    for nodes in down.chunks(NODES_MAX) {
        gone += u64::from(
            group.propose(&Proposal::reap(at_us, before_us, nodes.to_vec()).by(by, &ActiveRoles::All)).await?,
        );
    }
    Ok(gone)
}

fn down_since(state: &State, before_us: i64, is_chosen: impl Fn(&NodeKey) -> bool) -> Vec<NodeKey> {
    let down = state
        .nodes
        .iter()
        .filter(|(key, node)| node.status == NodeStatus::Down && node.status_since_us <= before_us && is_chosen(key));
    down.map(|(key, _)| key.clone()).collect()
}
