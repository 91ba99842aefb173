//! Remedies for failed statements, including Unum's equivalents of other databases' names and syntax.
//!
//! Hints never change an error's code. They do not quote string literals, which can be secrets.

mod equivalents;
pub(crate) mod names;
mod query;
pub(crate) mod result;
pub(crate) mod statement;
pub(crate) mod text;
mod values;
mod words;
