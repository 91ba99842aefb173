//! Network frontends: they translate between wire protocols and the service layer, and hold no application logic.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! - [`grpc`]: clients and peer replicas. `flight` serves Arrow Flight SQL on the client port.
//! - [`mysql`]: MySQL clients.
//! - [`http`]: health checks, metrics and queries.
//! - `cells`: the conversion of Arrow batches to rows, which MySQL and HTTP share.
//! - `reply_buffers`: the output buffers that gRPC and HTTP reuse.
//! - `publishing`: the publisher protocol, which gRPC and HTTP share.
//! - [`listener`]: listening sockets.
//! - [`connections`], `connection_limits`: connection admission control.
//! - [`local_users`]: the local users that a replica without authentication serves.
//! - `overload`: load shedding, and the pacing of retries.
//! - [`tls`], [`revocations`], `credentials`: TLS and client credentials.
//! - `wrong_protocol`: errors for clients on the wrong port.

mod cells;
mod connection_limits;
mod connections;
mod credentials;
mod flight;
pub mod grpc;
pub mod http;
pub mod listener;
pub mod local_users;
pub mod mysql;
mod overload;
pub mod publishing;
mod reply_buffers;
pub mod revocations;
mod tls;
mod utc;
mod wrong_protocol;
