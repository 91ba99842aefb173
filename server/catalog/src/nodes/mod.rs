//! Nodes: their liveness and last push, the leases on their names, and the pace at which they push.

pub(crate) mod addresses;
pub(crate) mod fences;
pub(crate) mod milestones;
pub(crate) mod node;
pub mod pace;
pub(crate) mod presence;
pub(crate) mod publisher;
pub(crate) mod publisher_identity;
pub(crate) mod records;
pub(crate) mod refusal;
