//! Tokenizing, parsing, identifiers and complexity limits. Nothing here depends on tables or plans.

pub mod as_of;
pub mod call;
pub mod complexity;
pub mod cursor;
pub mod dialect;
mod digest;
pub mod fingerprint;
pub mod integer_parameters;
mod items;
pub mod modes;
pub mod names;
mod offsets;
pub mod script;
mod spelling;
pub(crate) mod tokens;
pub mod visit;

pub use digest::Digest;
pub use fingerprint::{Fingerprint, Template};
pub use tokens::{Tokens, is_word};
