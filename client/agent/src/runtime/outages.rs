//! Tracks which tables a source cannot read, so that their stored rows do not look fresh.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use unum_proto::model::CONFIG_TABLE;
use unum_proto::schemas;
use unum_sdk::Table;

use super::update::Outage;
use crate::engines::Engine;
use crate::source::{Reading, SourceSpec, TableSelection};

/// The table name that denotes an outage of the whole monitored program.
const WHOLE_NODE: &str = "";

/// The outage of a table that the cost budget has deferred since `due_at`. There is none for a table that is read
/// infrequently anyway, because readers do not take its rows for current.
pub(super) fn overdue(table: &str, due_at: Instant) -> Option<Outage> {
    let why = "it is read less often to stay within cost_budget; see cluster_source_costs".to_owned();
    TableSelection::pause(table).is_zero().then(|| Outage { table: table.to_owned(), why, since: Some(due_at) })
}

/// The current outages of one source.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Tables that were read at least once.
    known: BTreeSet<String>,
    current: BTreeMap<String, Outage>,
}

impl Outages {
    pub(super) fn all(&self) -> Vec<Outage> {
        self.current.values().cloned().collect()
    }

    /// Records a poll that failed entirely.
    pub(super) fn failed(
        &mut self,
        engine: &'static dyn Engine,
        spec: &SourceSpec,
        wanted: &TableSelection,
        began: Instant,
    ) {
        let mut tables: Vec<String> = match self.known.is_empty() {
            true => wanted
                .names()
                .iter()
                .map(|name| (*name).to_owned())
                .chain(spec.table.clone())
                .chain([WHOLE_NODE.to_owned()])
                .collect(),
            false => self.known.iter().cloned().collect(),
        };
        // A failing command or file says nothing about the node's database.
        tables.retain(|table| table != WHOLE_NODE || engine.has_server());
        for table in tables {
            self.begin(table, format!("the {} source is failing; see cluster_sources", engine.name()), began);
        }
    }

    /// Records a successful poll. Adds an empty table for each one that was never readable, so that queries of it warn.
    pub(super) fn succeeded(
        &mut self,
        engine: &dyn Engine,
        wanted: &TableSelection,
        reading: &mut Reading,
        began: Instant,
    ) {
        let names = reading.tables.iter().map(|table| table.schema.name.as_str());
        let read: BTreeSet<String> = names
            .chain(reading.config.is_some().then_some(CONFIG_TABLE))
            .chain([WHOLE_NODE])
            .map(str::to_owned)
            .collect();
        let is_missing = |table: &str| reading.missing.iter().any(|missing| missing.table == table);
        self.current.retain(|table, _| !read.contains(table) && (is_missing(table) || !wanted.has(table)));
        for missing in
            reading.missing.iter().filter(|missing| wanted.has(missing.table) && !read.contains(missing.table))
        {
            // Publish an empty snapshot of a table that was never read. The table may belong to the cluster's node
            // instead.
            if !engine.has_cluster_tables()
                && !self.known.contains(missing.table)
                && !self.current.contains_key(missing.table)
                && let Some(schema) = schemas::current::table(missing.table)
            {
                reading.tables.push(Table::new(schema.name, schema.columns).expect("a built-in schema").snapshot());
            }
            self.begin(
                missing.table.to_owned(),
                "the source cannot read this table; see cluster_sources".to_owned(),
                began,
            );
        }
        self.known.extend(read);
    }

    /// Ends the outages of tables that do not depend on the failing database.
    pub(super) fn exempt(&mut self, reading: &Reading) {
        self.current.retain(|table, _| !reading.has(table));
    }

    pub(super) fn was_read(&self, table: &str) -> bool {
        self.known.contains(table)
    }

    fn begin(&mut self, table: String, why: String, began: Instant) {
        let since =
            self.current.get(&table).map_or(self.known.contains(&table).then_some(began), |outage| outage.since);
        self.current.insert(table.clone(), Outage { table, why, since });
    }
}
