//! When a lease ends and another process waits for it, the node stays up for that successor's first push.

use std::time::Duration;

use unum_catalog::State;
use unum_proto::model::{FeatureLevel, NodeKey};

use crate::ingest::registration::RIVAL_PAUSE_US;

/// A second for the successor's next attempt to register, and one for its first push.
pub(crate) const HANDOVER_TIME: Duration = Duration::from_secs(2);

/// A waiting process is recorded again only after a pause, so its record can be this old.
const RIVAL_AGE_MAX_US: i64 = RIVAL_PAUSE_US + 5_000_000;

/// Whether a process waits for a node's lease, or has just got it and has yet to push.
pub(crate) fn has_successor(state: &State, node: &NodeKey, now_us: i64) -> bool {
    let Some(lease) = state.publishers.get(node) else { return false };
    if state.level() < FeatureLevel::V6 || lease.released {
        return false;
    }

    let is_waiting = lease.rival.as_ref().is_some_and(|rival| now_us - rival.last_us <= RIVAL_AGE_MAX_US);
    let is_starting =
        state.last_sequence(node, lease.epoch) == 0 && now_us - lease.since_us <= HANDOVER_TIME.as_micros() as i64;
    is_waiting || is_starting
}
