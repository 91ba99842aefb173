//! Table sizes, database sizes and auto-increment headroom, all from one read of `information_schema.TABLES`.
//!
//! TiDB runs two internal queries for each row of that view, and `max_execution_time` does not interrupt them. The agent
//! therefore asks for a bounded number of tables by name, those with the oldest values first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use mysql_async::{Conn, Error};

use super::schedule;
use super::tables::IS_USER_SCHEMA;
use crate::sources::context::Context;
use crate::sources::mysql::sequences;
use crate::sources::mysql::session::{integer, literal, named, rows};
use crate::sources::mysql::workload::{OBJECTS_MAX, TABLE_KEY, join};
use crate::sources::rows::{Named, text, text_ref};
use crate::sources::source::Missing;
use crate::sources::spec::SourceSpec;

const TABLES_PER_QUERY: usize = 100;
const QUERIES_PER_REFRESH: usize = 5;

/// `AUTO_INCREMENT` comes from this server's cache of IDs. It is 1 until this server inserts a row, however many rows
/// other servers have inserted.
const DETAILS: &str = "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, ENGINE AS engine, \
    TABLE_ROWS AS row_count, DATA_LENGTH AS data_bytes, INDEX_LENGTH AS index_bytes, \
    DATA_LENGTH + INDEX_LENGTH AS total_bytes, NULLIF(AUTO_INCREMENT, 1) AS next \
    FROM information_schema.TABLES WHERE TABLE_TYPE = 'BASE TABLE'";

/// A database name and a table name.
type Name = [String; 2];

#[derive(Debug, Default)]
pub(super) struct Catalog {
    tables: BTreeMap<Name, Entry>,
    refreshed_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Entry {
    read_at: Option<Instant>,
    /// `None` for a view, and before the first read.
    row: Option<Named>,
}

impl Catalog {
    /// The rows of `table_sizes`, `database_sizes` or `sequence_usage`.
    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        table: &'static str,
        spec: &SourceSpec,
        context: &Context,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Named>, Error> {
        // The three tables are normally due in the same poll, and share one refresh.
        if spec.is_due(self.refreshed_at, schedule::CATALOG / 2) {
            self.refresh(conn, spec, context).await?;
        }
        let unread = self.tables.values().filter(|entry| entry.read_at.is_none()).count();
        let oldest = self.tables.values().filter_map(|entry| entry.read_at).min();
        if unread > 0 {
            let why = format!("{unread} of {} tables have not been read yet", self.tables.len());
            missing.push(Missing::new(table, why, "wait, or set exclude_databases"));
        } else if let Some(oldest) = oldest.filter(|_| oldest < self.refreshed_at) {
            let why = format!("tables are read in turns, so values are up to {} s old", oldest.elapsed().as_secs());
            context.unavailable(Missing::new(table, why, "set exclude_databases to shorten that"));
        }
        let known = self.tables.values().filter_map(|entry| entry.row.clone());
        Ok(match table {
            "sequence_usage" => {
                sequences::with_headroom(known.filter(|row| text_ref(row, "column_name").is_some()).collect())
            }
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
             WHERE {IS_USER_SCHEMA} LIMIT {OBJECTS_MAX}"
        );
        let mut names: Vec<Name> = rows(conn, &sql).await?.iter().map(name_of).collect();
        names.retain(|[database, _]| !context.options().excludes(database));
        self.tables = names.iter().map(|name| (name.clone(), self.tables.remove(name).unwrap_or_default())).collect();
        names.sort_by_cached_key(|name| (self.tables[name].read_at, name.clone()));
        for batch in names.chunks(TABLES_PER_QUERY).take(QUERIES_PER_REFRESH) {
            let mut found = details(conn, batch).await?;
            for name in batch {
                self.tables.insert(name.clone(), Entry { read_at: Some(began), row: found.remove(name) });
            }
            if began.elapsed() > spec.timeout / 4 {
                break;
            }
        }
        self.refreshed_at = Some(began);
        Ok(())
    }
}

/// Each table's sizes, joined with its auto-increment column if it has one.
async fn details(conn: &mut Conn, names: &[Name]) -> Result<BTreeMap<Name, Named>, Error> {
    let [databases, tables] = [0, 1].map(|part| {
        let distinct: BTreeSet<_> = names.iter().map(|name| literal(&name[part])).collect();
        Vec::from_iter(distinct).join(", ")
    });
    let filter = format!("TABLE_SCHEMA IN ({databases}) AND TABLE_NAME IN ({tables})");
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
