//! Tokenizing, parsing, identifiers and complexity limits. Nothing here depends on tables or plans.

pub(crate) mod as_of;
pub(crate) mod call;
pub(crate) mod complexity;
pub(crate) mod cursor;
pub(crate) mod dialect;
mod digest;
pub(crate) mod fingerprint;
pub(crate) mod integer_parameters;
mod items;
pub(crate) mod modes;
pub mod names;
mod offsets;
pub(crate) mod script;
mod spelling;
pub(crate) mod tokens;
pub(crate) mod visit;

pub use digest::Digest;
pub(crate) use fingerprint::{Fingerprint, Template};
pub(crate) use tokens::Tokens;
