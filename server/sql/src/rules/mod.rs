//! Rules: stored SELECTs whose rows are findings. `unum_catalog::rules` has the findings' life cycle.
//!
//! - `builtin.sql`: the rules that a new cluster has.
//! - `inputs`: the tables that a rule reads, and whether they exist and are current.
//! - `dependents`: the rules that read a table or view.
//! - `evaluation`: validating a new rule, and running a rule on a sample.
//! - `collected`: converting a rule's result to rows, within limits.
//! - `lost_columns`: the columns that a rule reads, but nodes no longer publish.
//! - `last_results`: skipping a rule whose inputs are unchanged.

mod collected;
mod dependents;
mod evaluation;
mod inputs;
mod last_results;
mod lost_columns;

use unum_proto::stored::RuleDefinition;

pub use self::dependents::RemovedInput;
pub use self::evaluation::{MEMORY_BYTES_MAX, failed, lacks_sample, owner};
pub(crate) use self::inputs::Inputs;
pub(crate) use self::last_results::LastResults;
use crate::analysis::CURRENT_INCIDENTS;
pub use crate::statement::rule::builtin_definitions;

/// Whether a rule calls `current_incidents()`. It then has higher limits, and its findings are incidents.
pub fn follows_incidents(rule: &RuleDefinition) -> bool {
    rule.select.to_lowercase().split(CURRENT_INCIDENTS).skip(1).any(|rest| rest.trim_start().starts_with('('))
}
