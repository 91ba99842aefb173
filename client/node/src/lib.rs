//! Publishes a program's tables to a Unum cluster and receives its settings.
//!
//! This crate has a stable API and builds without Arrow. To run queries too, use `unum-client`.
//!
//! # Features
//!
//! TLS needs a rustls crypto provider, and this crate enables none by itself.
//!
//! - `ring`: use ring.
//! - `aws-lc-rs`: use aws-lc-rs, which is rustls's default. It overrides `ring`.
//!
//! Select the provider that the rest of the program uses: with both compiled in, rustls's `ClientConfig::builder`
//! panics unless a default is installed. With neither feature, [`Certificates::read`] uses the default that the program
//! has installed, and fails if there is none. This crate never installs one.

#![warn(missing_docs)]

// Re-export each item by name, because a released export can never be removed.
pub use unum_sdk::{Certificates, DataType, Error, Invalid, Value};
