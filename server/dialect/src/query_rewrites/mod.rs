//! Rewrites of query forms that need no table schemas, such as `EXCEPT ALL`. The others are in `unum_sql::analyzer`.

mod names;
pub mod select;
mod sets;
pub(crate) mod windows;

pub(crate) use names::name_as_typed;
pub(crate) use sets::{ROW_NUMBER, numbered_set_operation};
