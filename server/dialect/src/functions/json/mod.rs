//! JSON functions: construction, inspection, search and modification.
//!
//! Each call parses its documents from text and serializes the result in MySQL's format (`value`). Path expressions are
//! in `path`. An invalid document is an error, as in MySQL.

mod args;
mod change;
pub(crate) mod make;
mod merge;
mod parse;
pub(crate) mod path;
mod read;
mod search;
pub(crate) mod sort_key;
pub mod value;

pub(crate) use read::json_scalar;

use crate::functions::definition::Definition;

/// All JSON functions.
pub(crate) static FUNCTIONS: &[&[Definition]] =
    &[change::FUNCTIONS, make::FUNCTIONS, merge::FUNCTIONS, read::FUNCTIONS, search::FUNCTIONS];
