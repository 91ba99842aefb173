//! Types and protocols shared by Unum's server and clients.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` or `unum-node` instead.
//!
//! - [`wire`]: code generated from `proto/unum/v1/*.proto`, for use only in model conversions, transports and server
//!   frontends.
//! - [`model`]: validated types, which all code behind those boundaries uses instead of wire types.
//! - [`net`]: gRPC connections, DNS resolution and write coalescing.
//! - [`pki`]: mutual TLS, certificate issuance, enrollment, signed tokens and sealed secrets.
//! - [`schemas`]: the schemas of the tables that sources publish.
//!
//! # Features
//!
//! - `full` (default): the whole API. Without it, the crate has only what a publisher needs. Enables `ring`.
//! - `ring`, `aws-lc-rs`: the TLS provider; `aws-lc-rs` overrides `ring`. With neither, TLS uses the default provider
//!   that the program has installed. This crate never installs one.

#![warn(missing_docs)]

pub mod io_error;
pub mod model;
pub mod net;
pub mod owner_only;
pub mod pki;
pub mod schemas;
#[cfg(feature = "full")]
pub mod stored;
pub mod stored_text;
pub mod syntax_error;
pub mod text;
pub mod thread;
pub mod wire;
