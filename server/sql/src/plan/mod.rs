//! Query planning and the plan cache.
//!
//! Planning dominates the run time of a small query, so statements that differ only in the literals compared with
//! columns share a plan. `syntax::fingerprint` computes the cache key, `parameterize` replaces those literals with
//! parameters, and `cache` stores the plans. `text_cache` finds the fingerprint of a parameterized statement without
//! tokenizing it. A plan refers to tables by name and holds no data; each execution binds it to a view and to parameter
//! values.
//!
//! A plan is cached only if it depends on nothing but the statement's text, its values and the schemas of its tables:
//! not on the session, the user, the clock or the history. A schema change causes replanning.

mod apply;
pub mod cache;
pub mod errors;
mod history;
pub mod local_times;
pub mod origins;
pub mod parameterize;
// The one that the others are about.
#[allow(clippy::module_inception)]
pub mod plan;
pub mod planner;
pub mod text_cache;
pub mod view_changes;
mod views;

pub use cache::{Found, PlanCache};
pub use history::named_tables;
pub use plan::Plan;
pub use planner::Planner;
