//! Plans that are used again.
//!
//! Planning takes most of the time of a small query. A statement that differs from an earlier one only in the values that
//! columns are compared with has the same plan: the [fingerprint](crate::syntax::fingerprint) is what two such statements share, [`parameterize`] plans with
//! the values left open, and [`cache`] keeps what was planned. [`texts`] finds the fingerprint of a statement with parameters without reading it. A plan names its tables and knows no state; it is bound to a
//! view, and to its values, each time it runs.
//!
//! A plan is kept only if nothing but the statement's text, its values, and the schemas of its tables went into it: not
//! what asks for the session, the user or the clock. When a schema grows, the plan is made anew.

mod apply;
pub mod cache;
pub mod errors;
pub mod origins;
pub mod parameterize;
// The one that the others are about.
#[allow(clippy::module_inception)]
pub mod plan;
pub mod planner;
pub mod text_cache;

pub use cache::{Found, PlanCache};
pub use plan::Plan;
pub use planner::Planner;
