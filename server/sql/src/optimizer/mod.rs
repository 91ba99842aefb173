//! Additions to DataFusion's optimizer: cooperative scheduling of joins, and workarounds for DataFusion bugs.

pub mod cooperative_joins;
pub(crate) mod workarounds;
