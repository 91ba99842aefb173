//! TODO

pub(crate) mod aggregate_constraints;
pub(crate) mod filter_projection;
pub(crate) mod global_aggregate_filter;
pub(crate) mod group_keys;
pub(crate) mod merge_order;
pub(crate) mod missing_sort;
pub(crate) mod outer_join_constants;
pub(crate) mod property_mask;
pub(crate) mod sort_expressions;
pub(crate) mod window_monotonicity;
