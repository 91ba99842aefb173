//! The rules for settings of feature levels 1 to 4, which level 5 has replaced.
//!
//! - `change`: starting a change, its reports, and `RESET CONFIG`.
//! - `type_values`: a type's values, which these rules store in the details of one target.
//! - `in_memory`: their inheritance, which copies them to the node.
//! - `conversion`: the step to level 5.

mod change;
mod conversion;
mod in_memory;
mod type_values;

pub(crate) use self::type_values::{HeldTypeValues, index_type_value};
