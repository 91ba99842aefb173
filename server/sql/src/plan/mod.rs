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
pub(crate) mod cache;
pub(crate) mod errors;
mod history;
mod json_table;
mod lineage;
pub(crate) mod local_times;
mod omitted;
pub(crate) mod origins;
pub(crate) mod parameterize;
// Defines `Plan`, the central type of this module.
#[allow(clippy::module_inception)]
pub(crate) mod plan;
pub(crate) mod planner;
mod positions;
mod resolve;
pub(crate) mod text_cache;
pub(crate) mod view_changes;
mod views;
mod widened;

pub(crate) use cache::{Found, PlanCache};
pub(crate) use history::{first_analysis, named_tables};
pub(crate) use plan::Plan;
pub(crate) use planner::Planner;
