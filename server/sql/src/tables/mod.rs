//! The tables visible to SQL.
//!
//! - System tables, one per file, each with commented columns and a function that produces its rows. Those that
//!   can be large are also listed in `streamed`.
//! - For each pushed table `T`: `T` has the local replica's own rows, and `cluster_T` has the rows of all nodes
//!   that run. `last_known.T` has those of the others too.
//! - Operator tables, under their own names. Within a write, `target` has the rows that it may change.
//! - [`information_schema`]: MySQL-compatible metadata tables and Unum's own.
//! - [`mysql_user`]: the only table in the `mysql` schema.
//! - `inspection`: rules and findings.
//! - The system tables of the [`crate::Application`].
//! - For each sampled table `T`: `history.T`, which `past` resolves.
//! - Stored views, which `plan::views` expands.
//!
//! All of them read from a [`crate::ReadContext`], which `visibility` filters by the user's privileges. Names are compared in
//! lowercase; each table defines the case in which its columns are displayed.

pub mod collectors;
pub(crate) mod coverage;
mod entry;
pub mod information_schema;
mod input_hash;
pub(crate) mod inspection;
mod last_known;
pub mod lookup;
pub mod mysql_user;
mod outdated_definitions;
pub(crate) mod overdue;
pub mod parameter;
mod parts;
pub(crate) mod past;
mod predicate;
pub mod provider;
pub mod read_context;
pub mod reader;
pub mod registry;
pub mod rollouts;
pub mod scan;
pub(crate) mod scope;
mod service_changes;
pub(crate) mod stored_views;
mod system_scan;
pub(crate) mod target;
pub mod tracking;
mod truncation;
pub mod unum;
mod verdicts;
pub mod view_table;
mod visibility;
pub(crate) mod warnings;

pub use self::entry::Entry;
