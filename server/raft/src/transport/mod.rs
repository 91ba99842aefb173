//! How replicas talk: openraft's messages and our own over gRPC.
//!
//! - `dialer` makes connections; `channels` holds the long-lived ones: one each for heartbeats, log and raft snapshots to every
//!   replica, so that none waits behind another, and one for ReadIndex and relayed pushes. They follow a replica that moves.
//! - `network` is openraft's client side, [`PeerClient`] ours; [`inbound`] is the receiving side, which `frontend` calls.
//! - [`FounderClient`] is what replicas have before they are a group.
//! - Who may say something is in [`roster`], what can be true at all in [`legal`], whose lead is believed in [`lead`]: Raft trusts
//!   whatever it is told.
//! - `standing` is what a replica that came back may do.
//! - [`Peers`] keeps a wiped replica from coming back as itself, and what others say of this one.
//! - `codec` turns messages into bytes: postcard behind a version byte. A message of another version is refused, so
//!   a rolling upgrade across versions of this format is a restart of the group.

mod bootstrap_client;
mod channels;
mod codec;
#[cfg(test)]
mod compatibility;
mod dialer;
pub mod error;
pub mod inbound;
pub(crate) mod leader_check;
mod network;
mod peer_client;
pub(crate) mod roster;
mod snapshot_transfer;
pub mod stop;
mod store_ids;
pub(crate) mod validate;

pub use bootstrap_client::{FounderClient, Founding};
pub use channels::{Channels, To};
pub use network::Network;
pub use peer_client::{Kill, PeerClient, PeerError, Report, ReportAnswer, stores_from_wire, stores_to_wire};
pub use store_ids::{Peers, wiped};

/// Bytes of one message between replicas: one read of the log (1 MiB), or one entry beyond it, with room for both.
pub const REPLICA_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
