//! TODO

pub mod cooperative_joins;
pub(crate) mod workarounds;
