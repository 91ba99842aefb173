//! The test harness: Unum clusters, third-party databases and clients, sandboxes and other host fixtures.

pub mod cluster;
pub mod databases;
pub mod host;
pub mod hung_mount;
pub mod namespace;
pub mod release;
pub mod sandbox;
pub mod terminal;
pub mod third_party;
