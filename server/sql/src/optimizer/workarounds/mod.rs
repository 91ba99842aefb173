//! Workarounds for defects in DataFusion's optimizer, one per file.
//!
//! Each file describes its defect. `server/tests/sql/workarounds.tsv` has a query for each one that goes wrong
//! without its workaround, so a test fails once DataFusion no longer needs it.

pub(crate) mod aggregate_constraints;
pub(crate) mod constraint_mask;
pub(crate) mod filter_projection;
pub(crate) mod global_aggregate_filter;
pub(crate) mod group_keys;
pub(crate) mod missing_sort;
pub(crate) mod window_monotonicity;

use std::cell::RefCell;

thread_local! {
    static DISABLED: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// For tests: disables one workaround in the engines that this thread creates and runs.
pub fn disable_workaround(name: Option<&str>) {
    DISABLED.set(name.map(str::to_owned));
}

/// Whether a workaround applies, which is always true outside tests.
pub(crate) fn is_enabled(name: &str) -> bool {
    DISABLED.with_borrow(|disabled| disabled.as_deref() != Some(name))
}
