//! Rewrites of query forms that need no table schemas, such as `EXCEPT ALL`. The others are in `crate::analyzer`.

mod names;
pub mod select;
mod sets;

pub use names::name_as_typed;
pub use sets::numbered_set_operation;
