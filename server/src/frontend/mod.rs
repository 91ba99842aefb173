//! The edges: what is said over a wire, in and out. Bytes in, model through, bytes out; nothing here decides anything.
//!
//! - [`grpc`]: clients and other replicas; [`flight`]: clients of Arrow Flight SQL, at the same port.
//! - [`mysql`]: clients of MySQL.
//! - [`http`]: probes and metrics.
//! - [`listener`]: the sockets of all.
//! - [`connections`]: who is accepted there; [`places`]: how many; [`secured`]: who shows who it is.

mod connection_limits;
pub mod connections;
mod credentials;
mod flight;
pub mod grpc;
pub mod http;
pub mod listener;
pub mod mysql;
pub mod revocations;
pub mod tls;
mod utc;

// Names in earlier releases.
#[doc(hidden)]
pub use tls as secured;
