//! Queries over past samples: `AS OF`, the tables of schema `history`, and the table functions.
//!
//! All of them are a [`HistoryTable`], which defines its columns from the replicated sample index and the reader's
//! current privileges. Planning therefore needs no file access. At execution, `scan` prunes samples and nodes, and
//! `versions` reads one node's block at a time into a `timeline`, from which `changes` and `deltas` derive their rows.
//! `increases` stores the results of `deltas`, and answers the counter functions from them.

pub(crate) mod as_of;
mod changes;
mod column;
mod counters;
mod deltas;
mod files;
pub(crate) mod functions;
pub(crate) mod increases;
mod keys;
mod origin;
mod output;
mod pruning;
pub(crate) mod request;
mod resets;
pub(crate) mod samples;
pub(crate) mod scan;
pub(crate) mod signatures;
mod table;
pub(crate) mod time;
mod timeline;
mod types;
mod versions;
mod visible_columns;

use std::sync::Arc;

use datafusion::execution::memory_pool::MemoryReservation;
use unum_catalog::State;
use unum_catalog::history::{FEATURE, Sample};
use unum_proto::model::FeatureLevel;

pub(crate) use self::table::HistoryTable;
use crate::tables::past::{Call, TableAsOf};
use crate::{Error, analysis};

/// Fails if the cluster's feature level has no history.
pub(crate) fn check_level(state: &State) -> Result<(), Error> {
    state.level().require(FeatureLevel::V2, FEATURE).map_err(|invalid| Error::Invalid(invalid.to_string()))
}

/// The past data that one statement or view definition reads.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// Its table function calls.
    pub(crate) calls: Vec<Call>,
    /// Its analysis function calls.
    pub(crate) analyses: Vec<Arc<analysis::Call>>,
    /// Its tables that have an `AS OF` clause.
    pub(crate) tables: Vec<TableAsOf>,
    /// The sample that the state was loaded from.
    pub(crate) as_of: Option<Sample>,
    /// The memory reservation for the state at `as_of`, held until the statement ends.
    pub(crate) memory: Option<Arc<MemoryReservation>>,
}
