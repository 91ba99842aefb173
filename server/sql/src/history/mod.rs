//! Queries over past samples: `AS OF`, the tables of schema `history`, and the table functions.
//!
//! All of them are a [`HistoryTable`], which defines its columns from the replicated sample index and the reader's
//! current privileges. Planning therefore needs no file access. At execution, `scan` prunes samples and nodes and reads
//! one node's block at a time into a `timeline`, from which `changes` and `deltas` derive their rows.

pub(crate) mod as_of;
mod changes;
mod column;
mod counters;
mod deltas;
mod files;
pub(crate) mod functions;
mod keys;
mod output;
mod pruning;
mod resets;
pub(crate) mod samples;
pub(crate) mod scan;
mod table;
mod timeline;

use std::sync::Arc;

use datafusion::execution::memory_pool::MemoryReservation;
use unum_catalog::State;
use unum_catalog::history::{FEATURE, Sample};
use unum_proto::model::FeatureLevel;

pub(crate) use self::table::HistoryTable;
use crate::Error;

/// Fails if the cluster's feature level has no history.
pub(crate) fn check_level(state: &State) -> Result<(), Error> {
    state.level().require(FeatureLevel::V2, FEATURE).map_err(|invalid| Error::Invalid(invalid.to_string()))
}

/// The past data that one statement reads.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// The sample of its `AS OF` clause.
    pub(crate) as_of: Option<Sample>,
    /// Its table function calls, under generated names in schema `history`.
    pub(crate) calls: Vec<(String, Arc<HistoryTable>)>,
    /// Accounts for the state at `as_of` until the statement ends.
    pub(crate) _memory: Option<MemoryReservation>,
}
