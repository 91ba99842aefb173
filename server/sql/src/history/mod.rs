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
mod ended;
mod error;
mod files;
pub(crate) mod functions;
pub(crate) mod increases;
mod lookup;
mod origin;
mod output;
mod present;
mod processes;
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

pub use self::error::history_error;
pub(crate) use self::table::HistoryTable;
