//! The `unum` schema: system tables for nodes, replicas, tables and configuration.

pub mod agents;
pub mod alarms;
pub mod catalog_usage;
pub mod columns;
pub mod config;
pub mod nodes;
pub mod publishers;
pub mod replicas;
// A file is named after its table.
#[allow(clippy::module_inception)]
pub mod tables;

use super::entry::Entry;

/// The registry entries of this module's tables.
pub(super) const ENTRIES: &[Entry] = &[
    Entry::projected(&nodes::TABLE, nodes::rows),
    Entry::small(&replicas::TABLE),
    Entry::small(&alarms::TABLE),
    Entry::small(&tables::TABLE),
    Entry::streamed(&catalog_usage::TABLE, catalog_usage::rows),
    Entry::streamed(&columns::TABLE, columns::rows),
    Entry::streamed(&agents::TABLE, agents::rows),
    Entry::streamed(&publishers::TABLE, publishers::rows),
    Entry::streamed(&config::changes::TABLE, config::changes::rows),
    Entry::streamed(&config::change_nodes::TABLE, config::change_nodes::rows),
    Entry::streamed(&config::history::TABLE, config::history::rows),
    Entry::stateful(&config::drift::TABLE, config::drift::rows),
];
