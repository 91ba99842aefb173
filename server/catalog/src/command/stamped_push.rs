//! The content hash by which a retried push is recognized.

use serde::{Deserialize, Serialize};
use unum_proto::model::Push;
use xxhash_rust::xxh3::xxh3_64;

use super::push_encoding;
use unum_proto::model::TableRefusal;

use crate::{State, replay};

/// A push and the hash of its content, computed once by the leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StampedPush {
    /// The push as the node sent it.
    pub push: Push,
    /// XXH3-64 of the encoded tables and description. Distinguishes a retry from another push with the same sequence.
    pub content_hash: u64,
}

impl StampedPush {
    /// Stamps a push with the hash of its content.
    pub fn new(push: Push) -> Self {
        let content = (&push.node, &push.tables, &push.refused, push.whole);
        let mut content = postcard::to_stdvec(&content).expect("model types always encode");
        let placements = push_encoding::placements(std::iter::once(&push));
        if !placements.is_empty() {
            content = postcard::to_extend(&placements, content).expect("model types always encode");
        }
        if !push.unchanged.is_empty() {
            content = postcard::to_extend(&push.unchanged, content).expect("model types always encode");
        }
        Self { push, content_hash: xxh3_64(&content) }
    }
}

impl State {
    /// Computes a push's content hash. It ignores the wording of refusals, so that a leader of a later version
    /// recognizes a retry.
    pub fn stamp(&self, push: Push) -> StampedPush {
        let stamped = StampedPush::new(push);
        let push = &stamped.push;
        if push.refused.is_empty() || replay::refusals::hashes_wording(self, &stamped) {
            return stamped;
        }
        let mut push = stamped.push;
        let unworded = push.refused.iter().map(|refusal| TableRefusal::new(&refusal.table, "")).collect();
        let refused = std::mem::replace(&mut push.refused, unworded);
        let mut stamped = StampedPush::new(push);
        stamped.push.refused = refused;
        stamped
    }
}
