//! Table sizes, database sizes and auto-increment headroom, all from one read of `information_schema.TABLES`.
//!
//! TiDB runs two internal queries for each row of that view, and `max_execution_time` does not interrupt them. The agent
//! therefore asks for a bounded number of tables by name, those with the oldest values first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Instant;

use mysql_async::{Conn, Error};

use super::schedule;
use super::tables::IS_USER_SCHEMA;
use crate::engines::mysql::sequences;
use crate::engines::mysql::session::{integer, literal, named, rows};
use crate::engines::mysql::workload::{OBJECTS_MAX, TABLE_KEY, join, too_many_tables};
use crate::readers::context::Context;
use crate::readers::rows::{Named, text, text_ref};
use crate::source::{Missing, SourceSpec};

pub(super) const TABLES: [&str; 3] = ["table_sizes", "database_sizes", "sequence_usage"];

const TABLES_PER_QUERY: usize = 100;
const TABLES_PER_REFRESH: usize = 500;

/// `AUTO_INCREMENT` comes from this server's cache of IDs. It is 1 until this server inserts a row, however many rows
/// other servers have inserted.
const DETAILS: &str = "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, ENGINE AS engine, \
    TABLE_ROWS AS row_count, DATA_LENGTH AS data_bytes, INDEX_LENGTH AS index_bytes, \
    DATA_LENGTH + INDEX_LENGTH AS total_bytes, NULLIF(AUTO_INCREMENT, 1) AS next, TIDB_TABLE_ID AS table_id \
    FROM information_schema.TABLES WHERE TABLE_TYPE = 'BASE TABLE'";

/// A database name and a table name.
type Name = [String; 2];

#[derive(Debug, Default)]
pub(super) struct Catalog {
    tables: BTreeMap<Name, Entry>,
    refreshed_at: Option<Instant>,
    /// Whether the server has more than [`OBJECTS_MAX`] tables.
    is_truncated: bool,
}

#[derive(Debug, Default)]
struct Entry {
    read_at: Option<Instant>,
    /// `None` for a view, and before the first read.
    row: Option<Named>,
}

impl Entry {
    /// Keeps the last known auto-increment value, so that a restart or a change of server does not hide a full column.
    fn update(&mut self, mut row: Option<Named>, now: Instant) {
        if let (Some(old), Some(new)) = (&self.row, &mut row)
            && text_ref(new, "next").is_none()
            && text_ref(old, "table_id") == text_ref(new, "table_id")
        {
            new.push(("next".into(), text(old, "next").into()));
        }
        *self = Self { read_at: Some(now), row };
    }
}

impl Catalog {
    fn is_complete(&self) -> bool {
        self.tables.values().all(|entry| entry.read_at.is_some())
    }

    /// The number of poll intervals between two refreshes.
    pub(super) fn period(&self) -> u32 {
        if self.is_complete() { schedule::CATALOG } else { schedule::INCOMPLETE_CATALOG }
    }

    /// The rows of one of [`TABLES`].
    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        table: &'static str,
        spec: &SourceSpec,
        context: &Context,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Named>, Error> {
        // The three tables are normally due in the same poll, and share one refresh.
        if spec.is_due(self.refreshed_at, self.period() / 2) {
            self.refresh(conn, spec, context).await?;
        }
        if self.is_truncated {
            missing.push(too_many_tables(table));
        }
        if !self.is_complete() {
            missing.push(Missing::new(table, "some tables have not been read yet", "wait, or set exclude_databases"));
        }
        if self.tables.values().any(|entry| entry.read_at < self.refreshed_at) {
            let why = "tables are read in turns, so some values are older than collected_at";
            context.unavailable(Missing::new(table, why, "set exclude_databases to read fewer"));
        }
        let known = self.tables.values().filter_map(|entry| entry.row.clone());
        Ok(match table {
            "sequence_usage" => {
                let columns: Vec<_> = known.filter(|row| text_ref(row, "column_name").is_some()).collect();
                if columns.iter().any(|column| text_ref(column, "next").is_none()) {
                    let why = "this server knows the headroom only of tables into which it has inserted";
                    context.unavailable(Missing::new(table, why, ""));
                }
                sequences::with_headroom(columns)
            }
            // Any database may have tables that were not listed.
            "database_sizes" if self.is_truncated => Vec::new(),
            "database_sizes" => largest_first(self.database_sizes()),
            _ => largest_first(known.collect()),
        })
    }

    /// Omits databases with unread tables, whose sums would be too low.
    fn database_sizes(&self) -> Vec<Named> {
        let mut sizes = BTreeMap::new();
        for ([database, _], entry) in &self.tables {
            let bytes = entry.read_at.map(|_| entry.row.as_ref().map_or(0, |row| integer(row, "total_bytes")));
            let sum = sizes.entry(database.as_str()).or_insert(Some(0u64));
            *sum = sum.zip(bytes).map(|(sum, bytes)| sum.saturating_add(bytes));
        }
        let row = |(database, sum): (&str, Option<u64>)| {
            Some(named([("schema_name", database.into()), ("total_bytes", sum?.to_string().into())]))
        };
        sizes.into_iter().filter_map(row).collect()
    }

    async fn refresh(&mut self, conn: &mut Conn, spec: &SourceSpec, context: &Context) -> Result<(), Error> {
        let began = Instant::now();
        // TiDB answers from memory if a query mentions only these two columns.
        let sql = format!(
            "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name FROM information_schema.TABLES \
             WHERE {IS_USER_SCHEMA} LIMIT {}",
            OBJECTS_MAX + 1
        );
        let mut names: Vec<Name> = rows(conn, &sql).await?.iter().map(name_of).collect();
        self.is_truncated = names.len() > OBJECTS_MAX;
        names.retain(|[database, _]| !context.spec().excludes(database));
        self.tables = names.iter().map(|name| (name.clone(), self.tables.remove(name).unwrap_or_default())).collect();
        names.sort_by_cached_key(|name| (self.tables[name].read_at, name.clone()));
        names.truncate(TABLES_PER_REFRESH);
        let batches: Vec<_> =
            names.chunk_by(|a, b| a[0] == b[0]).flat_map(|same| same.chunks(TABLES_PER_QUERY)).collect();
        for batch in batches {
            let mut found = details(conn, batch).await?;
            for name in batch {
                self.tables.entry(name.clone()).or_default().update(found.remove(name), began);
            }
            if began.elapsed() > spec.timeout / 4 {
                break;
            }
        }
        self.refreshed_at = Some(began);
        Ok(())
    }
}

/// Each table's sizes, joined with its auto-increment column if it has one. The tables are in one database.
async fn details(conn: &mut Conn, names: &[Name]) -> Result<BTreeMap<Name, Named>, Error> {
    let tables: Vec<_> = names.iter().map(|[_, table]| literal(table)).collect();
    let filter = format!("TABLE_SCHEMA = {} AND TABLE_NAME IN ({})", literal(&names[0][0]), tables.join(", "));
    let mut found = rows(conn, &format!("{DETAILS} AND {filter}")).await?;
    join(conn, &mut found, &TABLE_KEY, &format!("{} AND {filter}", sequences::auto_increment_columns())).await?;
    Ok(found.into_iter().map(|row| (name_of(&row), row)).collect())
}

fn name_of(row: &Named) -> Name {
    TABLE_KEY.map(|column| text(row, column).unwrap_or_default())
}

fn largest_first(mut found: Vec<Named>) -> Vec<Named> {
    found.sort_by_cached_key(|row| Reverse(integer(row, "total_bytes")));
    found
}
