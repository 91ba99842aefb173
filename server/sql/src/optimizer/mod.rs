//! Additions to DataFusion's optimizer: cooperative scheduling of joins, guards for expressions that can fail,
//! faster windows, and workarounds for DataFusion bugs.

pub mod cooperative_joins;
pub(crate) mod guards;
pub(crate) mod rank_bounds;
pub(crate) mod window_sorts;
pub(crate) mod window_totals;
pub(crate) mod workarounds;
