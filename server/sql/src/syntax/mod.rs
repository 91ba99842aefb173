//! What a text is, before anything is known of tables or plans: tokens, names, and how much of them there may be.

pub mod call;
pub mod complexity;
pub mod cursor;
pub mod dialect;
mod digest;
pub mod fingerprint;
mod items;
pub mod modes;
pub mod names;
mod offsets;
pub mod script;
mod spelling;
pub mod tokens;

pub use digest::Digest;
pub use fingerprint::{Fingerprint, Template};
pub use tokens::Tokens;
