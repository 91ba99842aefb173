//! Bytes that survive: ordered trees of records, on sled or in memory.
//!
//! - [`Engine`] is what a key-value store has to do. [`SledEngine`] and [`MemoryEngine`] are held to the same tests.
//! - [`Batch`] changes one tree at once. Its records may be of any length: they are split over keys, because sled
//!   keeps values past some 6 KiB in files of their own that nothing syncs, and each part carries a checksum.
//! - [`Store`] owns the writer thread, the only place that writes. What is acknowledged was synced before.
//! - A high-water mark outside the trees tells what they must at least hold: sled loses its end without a word.
//! - [`keys`] has every key, [`DataDir`] the directory with its lock and identity.
//! - Values may be encrypted between the two ([`encrypted`]), under a key that a file elsewhere opens ([`store_key`]).
//!
//! It does not know what the records mean: that is the business of `consensus`.

mod batch;
mod data_dir;
mod encrypted;
mod engine;
pub mod format;
mod high_water;
pub mod keys;
mod memory;
mod record;
mod sled;
mod store;
mod store_key;
mod write_latency;

pub use batch::Batch;
pub use data_dir::{DataDir, Identity, Place, StoreId};
pub use engine::{Engine, Error, Pairs, Tree};
pub use high_water::peek as peek_high_water;
pub use memory::MemoryEngine;
pub use store::{Durability, Store};

pub use self::sled::SledEngine;
