//! gRPC, for clients and, at a port of their own, for other replicas: a file a service. `status` is where errors of services become statuses.

mod access;
mod admin;
mod arrow_stream;
pub(super) mod authorization;
mod bootstrap;
mod cluster;
mod config;
mod ingest;
mod limits;
mod lookups;
mod query;
mod reject;
mod replica;
pub(super) mod replies;
mod request;
mod server;
pub(super) mod status;
mod upgrade;
mod uploads;
mod zero_copy;

pub use bootstrap::serve_founder;
pub use limits::Asks;
pub use server::{Services, serve, serve_peers};
