//! The table `table_definitions`, and the `ddl` events that its changes cause.
//!
//! An engine lists a database's tables with a cheap signature of each, and then reads only those that are due.

mod masking;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use unum_proto::model::{DiagnosticCode, TableSnapshot, Value};
use unum_proto::schemas::current::TABLE_DEFINITIONS;
use unum_proto::schemas::definition::differences;

use self::text::Definition;
pub(crate) use self::text::{Lines, line};
use super::context::Context;
use super::evidence::{Event, EventKind};
use super::rows::Rows;
use crate::source::{Missing, now_us};

pub(crate) const TABLE: &str = TABLE_DEFINITIONS.name;

/// The number of tables that one query reads.
pub(crate) const BATCH_TABLES: usize = 100;

/// A signature can miss a change, so every table is read again after this time.
const AGE_MAX: Duration = Duration::from_secs(3600);

/// A changed table is read in two polls, because MySQL's signature misses a second change in the same second.
const READS_PER_CHANGE: u8 = 2;

/// A table's `schema_name` and `table_name`.
pub(crate) type Name = (String, String);

/// All tables of a database, each with a text that changes with its definition. `None` if it cannot be read now.
pub(crate) type Listing = BTreeMap<Name, Option<String>>;

#[derive(Debug, Default)]
struct Table {
    definition: Option<Definition>,
    signature: Option<String>,
    reads_due: u8,
    read_at: Option<Instant>,
    /// Whether the last listing could not check the table.
    is_unchecked: bool,
}

#[derive(Debug, Default)]
struct Database {
    tables: BTreeMap<Name, Table>,
    is_complete: bool,
}

/// The last known definitions of one server, by database.
#[derive(Debug, Default)]
pub(crate) struct Definitions(BTreeMap<String, Database>);

fn event((schema, table): &Name, message: String) -> Event {
    Event { kind: EventKind::Ddl, message, object: Some(format!("{schema}.{table}")), ..Event::default() }
}

fn table_event(name: &Name, verb: &str) -> Event {
    event(name, format!("Table {}.{} was {verb}", name.0, name.1))
}

impl Definitions {
    /// Forgets the other databases. That is no event, because they may only have become invisible.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_kept(name));
    }

    /// Records which tables a database has, and returns those to read, the changed ones first. `rows_max` applies to
    /// all databases together.
    pub(crate) fn list(
        &mut self,
        database: &str,
        listing: Listing,
        rows_max: usize,
        mut report: impl FnMut(Event),
    ) -> Vec<Name> {
        let mut old = self.0.remove(database).unwrap_or_default();
        let room = rows_max.saturating_sub(self.0.values().map(|other| other.tables.len()).sum());
        let mut new = Database { tables: BTreeMap::new(), is_complete: listing.len() <= room };
        let mut due = Vec::new();
        for (name, signature) in listing.into_iter().take(room) {
            let known = old.tables.remove(&name);
            let is_created = known.is_none() && old.is_complete;
            if is_created {
                report(table_event(&name, "created"));
            }
            let mut table = known.unwrap_or_default();
            table.is_unchecked = signature.is_none();
            if signature.is_some() {
                if is_created || (table.signature.is_some() && table.signature != signature) {
                    table.reads_due = READS_PER_CHANGE;
                }
                table.signature = signature;
                if table.reads_due > 0 || table.read_at.is_none_or(|at| at.elapsed() >= AGE_MAX) {
                    due.push((table.reads_due == 0, table.read_at, name.clone()));
                }
            }
            new.tables.insert(name, table);
        }
        if new.is_complete {
            old.tables.keys().for_each(|name| report(table_event(name, "dropped")));
        }
        self.0.insert(database.to_owned(), new);
        due.sort();
        due.into_iter().map(|(.., name)| name).collect()
    }

    /// Records all lines of a listed table.
    pub(crate) fn store(&mut self, database: &str, name: &Name, lines: Lines, mut report: impl FnMut(Event)) {
        let Some(table) = self.0.get_mut(database).and_then(|own| own.tables.get_mut(name)) else { return };
        (table.reads_due, table.read_at) = (table.reads_due.saturating_sub(1), Some(Instant::now()));
        let new = Definition::of(lines, now_us());
        match &table.definition {
            // The row keeps its time, or the history would store every table again each hour.
            Some(old) if old.fingerprint == new.fingerprint && old.details == new.details => return,
            Some(old) if old.fingerprint == new.fingerprint => {}
            Some(old) if old.is_cut || new.is_cut => report(table_event(name, "changed")),
            Some(old) => {
                for difference in differences(&old.text, &new.text) {
                    report(event(name, difference.describe(&name.0, &name.1)));
                }
            }
            None => {}
        }
        table.definition = Some(new);
    }

    /// Builds the table, and reports what it lacks. `sees_all` tells whether no database is hidden or excluded, if the
    /// engine can know.
    pub(crate) fn table(&self, engine: &str, sees_all: Option<bool>, context: &Context) -> TableSnapshot {
        let is_server_complete = sees_all.map(|sees_all| sees_all && self.0.values().all(|own| own.is_complete));
        let (mut rows, mut unread) = (Vec::new(), Vec::new());
        for database in self.0.values() {
            for ((schema, name), table) in &database.tables {
                let definition = table.definition.as_ref();
                let is_unverified = definition.is_none() || table.is_unchecked || table.reads_due == READS_PER_CHANGE;
                unread.extend(is_unverified.then_some((schema, name)));
                // `Rows::add` would truncate the definition to its own limit.
                rows.push(vec![
                    Value::from(schema.as_str()),
                    name.as_str().into(),
                    definition.map(|own| own.fingerprint.as_str()).into(),
                    definition.map(|own| own.text.as_str()).into(),
                    definition.map_or(Value::Null, |own| Value::Timestamp(own.seen_at_us)),
                    engine.into(),
                    database.is_complete.into(),
                    definition.is_some_and(|own| own.is_cut).into(),
                    is_unverified.into(),
                    definition.map(|own| own.details.as_str()).into(),
                    is_server_complete.into(),
                ]);
            }
        }
        let tables = self.0.values().flat_map(|database| database.tables.values());
        context.note_backlog(TABLE, tables.filter(|table| table.read_at.is_none()).count());
        if let Some((schema, name)) = unread.first() {
            let why = format!("locked, unreadable or unread tables: {}, such as {schema}.{name}", unread.len());
            context.unavailable(Missing::new(TABLE, why, ""));
        }
        if self.0.values().any(|database| !database.is_complete) {
            let truncated = Missing::new(TABLE, format!("truncated to {} rows", rows.len()), "raise rows_max");
            context.unavailable(truncated.with_code(DiagnosticCode::Truncated));
        }
        Rows::with(&TABLE_DEFINITIONS, rows).snapshot()
    }
}
