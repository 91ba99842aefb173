//! The peer transport: openraft's messages and Unum's own RPCs over gRPC.
//!
//! - `dialer` opens connections, and `channels` keeps them and follows replicas that move. To avoid head-of-line
//!   blocking, each peer has one each for heartbeats, log entries, snapshots, ReadIndex, forwarded writes and the
//!   remaining RPCs.
//! - `network` is the client for openraft's messages, and [`PeerClient`] for Unum's own.
//! - `inbound` and `snapshot_transfer` are the receiving side, which `unum_frontend` calls.
//! - [`BootstrapClient`] is the client for cluster bootstrap.
//! - Raft trusts its input, so `roster` checks the sender, `validate` the content and `leader_check` leadership claims.
//!   `recovery::vote_guard` restricts a rejoining replica.
//! - [`Peers`] keeps a wiped replica from rejoining under its old id, and collects eviction notices for this one.
//! - `codec` encodes messages as a version byte and postcard. Other versions are rejected, so changing the version
//!   requires a full cluster restart instead of a rolling upgrade.

mod bootstrap_client;
mod channels;
mod codec;
mod commit_notices;
#[cfg(test)]
mod compatibility;
mod dialer;
pub mod error;
mod forwarded_write;
mod history;
pub mod inbound;
pub(crate) mod leader_check;
mod network;
mod peer_client;
pub(crate) mod roster;
mod snapshot_transfer;
pub mod stop;
mod store_ids;
pub(crate) mod validate;

pub use bootstrap_client::{BootstrapClient, BootstrapRequest};
pub use channels::{Channels, Destination};
pub use forwarded_write::{ForwardedWrite, WriteOutcome};
pub use history::{HistoryFile, Inventory, TotalsFile};
pub use network::Network;
pub use peer_client::{Kill, PeerClient, PeerError, Report, ReportAnswer, stores_from_wire, stores_to_wire};
pub use store_ids::{Peers, wiped};

/// The size limit of a peer message. It has room for one replication read (1 MiB) plus the largest entry.
pub const REPLICA_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
