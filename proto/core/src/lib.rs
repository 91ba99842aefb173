//! The implementation of `unum-proto`, which re-exports all of it. Unum's own crates import it as `unum_proto`.
//!
//! # Features
//!
//! - `full` (default): the whole API. Without it, the crate has only what a publisher needs. Enables `ring`.
//! - `ring`, `aws-lc-rs`: the TLS provider; `aws-lc-rs` overrides `ring`. With neither, TLS uses the default provider
//!   that the program has installed. This crate never installs one.

#![warn(missing_docs)]

#[doc(hidden)]
pub mod fallback;
#[doc(hidden)]
pub mod io_error;
pub mod model;
pub mod net;
#[doc(hidden)]
pub mod owner_only;
pub mod pki;
pub mod schemas;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod stored;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod syntax_error;
#[doc(hidden)]
pub mod thread;
pub mod wire;
