//! Rewrites query forms that DataFusion lacks into ones that it supports.
//!
//! These include `x > ALL (SELECT …)`, `(a, b) IN (SELECT …)`, `EXCEPT ALL`, `GROUP BY 1 WITH ROLLUP` and aliases in
//! HAVING.

mod distinct;
mod having;
mod names;
mod order_by;
mod quantified;
mod rollup;
mod select;
mod sets;

pub use distinct::distinct;
pub use having::having;
pub use names::name_as_typed;
pub use order_by::ordered;
pub use quantified::{Quantifier, quantified};
pub use rollup::rollup;
pub use sets::numbered_set_operation;
