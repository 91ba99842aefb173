//! Durable storage: ordered trees of records, on sled or in memory.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! - [`Engine`] is the key-value interface. [`SledEngine`] and [`MemoryEngine`] pass the same tests.
//! - [`Batch`] updates one tree atomically. Records are split into checksummed parts, because large values can end up
//!   in blob files that sled never syncs.
//! - [`Store`] owns the only writer thread. It syncs a durable write before acknowledging it.
//! - A high-water mark outside the trees detects when sled silently loses the tail of its log.
//! - [`keys`] defines all keys. [`DataDir`] is the data directory with its lock and identity.
//! - `encrypted` optionally encrypts values, with a key that an external key file unlocks (`store_key`).
//!
//! Records are opaque to this crate; `unum_raft` interprets them.

mod batch;
mod data_dir;
mod encrypted;
mod engine;
pub mod format;
mod high_water;
pub mod keys;
mod known_format;
mod memory;
mod record;
mod sled;
mod store;
mod store_key;
mod write_latency;

pub use batch::Batch;
pub use data_dir::{DataDir, DirectoryId, Identity, StoreId};
pub use engine::{DefragStep, Engine, Error, Pairs, Tree};
pub use high_water::peek as peek_high_water;
pub use memory::MemoryEngine;
pub use store::{Durability, Store};
pub use store_key::StoreKey;

pub use self::sled::SledEngine;
