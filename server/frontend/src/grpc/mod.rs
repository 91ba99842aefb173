//! The gRPC frontend, for clients and, on a separate port, for peer replicas.
//!
//! Each gRPC service has its own file. `status` maps service errors to gRPC statuses.

mod access;
mod admin;
mod admission;
mod arrow_stream;
pub(super) mod authorization;
mod bootstrap;
mod cluster;
mod collectors;
mod config;
mod export;
mod handshakes;
mod history;
mod ingest;
mod limits;
mod live_encoding;
mod live_query;
mod long_errors;
mod lookups;
mod push_pipeline;
mod query;
mod reject;
mod replica;
pub(super) mod replies;
mod request;
mod server;
pub(super) mod service;
mod sessions;
pub(super) mod status;
mod upgrade;
mod uploads;
mod watch;
mod zero_copy;

pub use bootstrap::serve_founder;
pub use limits::PortRole;
pub use server::{Services, serve_clients, serve_peers};
