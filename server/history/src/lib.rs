//! The history files of one replica: samples of the catalog, stored as Parquet.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! A [`Writer`] stores each sample as one file with what changed. [`Store::seal`] merges the samples of a
//! finished block into one file. [`Store::scan`] reads a table over many samples, and
//! [`Store::records`] rebuilds the catalog records of one. Missing or corrupt data is always an [`Error`].
//!
//! The layers of a file, from the bottom:
//!
//! - `frames`: checksums or encryption for every 64 KiB.
//! - `file` and `manifest`: the samples of a [`Unit`], and one section per table version.
//! - `section` and `index`: three series of records (readings, rows and changes), and each node's place in them.
//! - The layout of the rows and changes: `cells` from feature level 4 on, and `row_writer` and `merge` before.
//! - `chunk` and `columns`: up to 8,192 records of a series as a Parquet file.
//!
//! All calls block. This crate has no threads and is independent of Raft, the network and SQL; the caller decides
//! which samples exist and when to seal, fetch and delete. `docs/design/history.md` gives the reasons for the format.

mod budget;
mod cells;
mod chunk;
mod columns;
mod copy_on_write;
mod cursor;
pub mod derived;
mod diff;
mod error;
mod export;
mod file;
mod frames;
mod index;
mod index_cache;
mod keys;
mod live_rows;
mod manifest;
mod merge;
mod nodes;
mod purge;
mod records;
mod rescan;
mod row_writer;
mod scan;
mod seal;
mod section;
mod state_rows;
mod store;
mod suspects;
#[cfg(test)]
mod tests;
mod transfer;
mod units;
mod usage;
mod writer;

pub use budget::{Budget, Refused, Reservation};
pub use columns::{Reading, Version};
pub use error::{Error, Result};
pub use export::{ExportSink, export_marker};
pub use file::UnitInfo;
pub use keys::key_of;
pub use manifest::{SampleRef, Unit};
pub use merge::NodeFilter;
pub use nodes::{node_columns, node_of, nodes_table};
pub use scan::{NodeHistory, Scan, ScanRequest};
pub use state_rows::scan_state;
pub use store::{DIRECTORY, Store};
pub use transfer::{Download, PinnedUnit};
pub use unum_storage::StoreKey;
pub use usage::Usage;
pub use writer::Writer;
