//! Pushed tables: their schemas, each node's rows, and what is defined on them.
//!
//! - `table` and `records`: a table in memory, and as records.
//! - `schema` and `widening`: columns and their types. `declared_types` has those that users have fixed.
//! - `snapshots`, `rows`, `segments` and `unchanged`: the ways in which a push stores rows. `stored` has their layouts.
//! - `marks`: which of a node's tables are outdated.
//! - [`columnar`] and [`pushed_rows`]: reading rows, as Arrow arrays or one by one.
//! - `alter_table`, `drop_table` and `sweep`: changing and deleting tables.
//! - [`table_options`] and [`producers`]: keys, counters, and the processes that count.
//! - [`operator`]: tables that SQL statements write, stored like pushed ones.
//! - [`views`], [`collectors`] and [`kills`]: stored queries, and requests to end a session that a table shows.

pub(crate) mod alter_table;
pub mod collectors;
pub mod columnar;
pub(crate) mod declared_types;
mod drop_table;
pub mod kills;
mod marks;
pub(crate) mod omitted_columns;
pub mod operator;
pub mod producers;
pub mod pushed_rows;
pub(crate) mod records;
pub(crate) mod rows;
pub(crate) mod schema;
pub(crate) mod segments;
mod snapshots;
pub(crate) mod stored;
mod sweep;
pub(crate) mod table;
pub mod table_options;
mod unchanged;
pub(crate) mod unused;
pub(crate) mod usage;
pub mod views;
mod widening;
