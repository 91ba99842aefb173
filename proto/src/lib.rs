//! Types and protocols shared by Unum's server and clients.
//!
//! - [`wire`]: code generated from `proto/unum/v1/*.proto`, for use only in model conversions, transports and server
//!   frontends.
//! - [`model`]: validated types, which all code behind those boundaries uses instead of wire types.
//! - [`net`]: gRPC connections, DNS resolution and write coalescing.
//! - [`pki`]: mutual TLS, certificate issuance, enrollment, signed tokens and sealed secrets.
//! - [`schemas`]: the schemas of the tables that sources publish.
//!
//! This crate does not depend on the Raft, storage or SQL layers. It enables rustls's `ring` provider.

pub use unum_proto_core::*;
