//! Records which identity pushes under each lease, so that a revocation can tell whether it locks the publisher out.
//!
//! A log entry is written only when the identity changes. Registration cannot record it, because a lease can be older
//! than feature level 4, and its holder can switch credentials.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::Proposal;
use unum_common::clock;
use unum_proto::model::{Principal, Push, PushRetry};
use unum_raft::Group;

use super::outcome::not_written;

/// The identity is compared at the first push of a lease, and then once in this many pushes.
const CHECK_INTERVAL_PUSHES: u64 = 16;

/// How long the read barrier and the commit may take together.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether to call [`record`] before this push.
pub(super) fn is_due(who: &Principal, push: &Push) -> bool {
    push.sequence % CHECK_INTERVAL_PUSHES == 1 && *who != Principal::Anybody
}

/// Records `who` as the publisher of the node, if the push belongs to the current lease.
pub(super) async fn record(group: &Group, who: &Principal, push: &Push) -> Result<(), PushRetry> {
    let (node, deadline) = (&push.node.key, Instant::now() + RECORD_TIMEOUT);
    let failed = |why: String| not_written(format!("cannot record the publisher of node {node}: {why}"));
    let mut lease_epoch = {
        let state = group.state_reader().newest();
        if state.publisher_principal(node).as_ref() == Some(who) {
            return Ok(());
        }
        state.publishers.get(node).map(|lease| lease.epoch)
    };
    // A follower may not have applied the registration yet.
    if push.sequence == 1 && lease_epoch < Some(push.epoch) {
        let state = group.read_barrier(deadline).await.map_err(|error| failed(error.to_string()))?;
        lease_epoch = state.publishers.get(node).map(|lease| lease.epoch);
    }
    if lease_epoch != Some(push.epoch) {
        return Ok(());
    }
    let proposal = Proposal::identify_publisher(clock::now_us(), node, push.epoch, who);
    match tokio::time::timeout_at(deadline, group.propose_for_node(&proposal)).await {
        Ok(Ok(applied)) => applied.map(drop).map_err(failed),
        Ok(Err(error)) => Err(failed(error.to_string())),
        Err(_) => Err(failed(format!("not committed within {} ms", RECORD_TIMEOUT.as_millis()))),
    }
}
