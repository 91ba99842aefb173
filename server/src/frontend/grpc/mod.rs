//! gRPC, for clients and, at a port of their own, for other replicas: a file a service. `status` is where errors of services become statuses.

mod access;
mod admin;
mod arrow_stream;
mod asked;
mod cluster;
mod config;
mod founding;
mod ingest;
mod limited;
mod lookups;
pub(super) mod permitted;
mod query;
mod replica;
pub(super) mod replies;
mod server;
pub(super) mod status;
mod turned;
mod uncopied;
mod upgrade;
mod uploads;

pub use founding::serve_founder;
pub use limited::Asks;
pub use server::{Services, serve, serve_peers};
