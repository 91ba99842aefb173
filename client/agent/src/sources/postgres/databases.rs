//! Reads from the server's other databases. Each needs its own short-lived connection.

use std::collections::BTreeMap;

use tokio::time::{Instant, timeout_at};

use super::session::told;
use super::{Postgres, queries, workload};
use crate::sources::rows::{Named, number, text};
use crate::sources::source::Missing;

const OUT_OF_TIME: &str = "out of time";

/// A table that has rows from every database.
pub(super) struct PerDatabase {
    pub(super) table: &'static str,
    pub(super) sql: String,
    /// The column by which the highest rows are kept.
    rank: &'static str,
    pub(super) rows: Vec<Named>,
}

impl PerDatabase {
    /// None if the table is server-wide.
    pub(super) fn of(table: &'static str, version: u32, most: usize) -> Option<Self> {
        let (sql, rank) = match table {
            "table_sizes" => (queries::TABLE_SIZES.to_owned(), "total_bytes"),
            "table_activity" => (workload::TABLE_ACTIVITY.to_owned(), "rank"),
            "index_usage" => (workload::index_usage(version), "rank"),
            "sequence_usage" => (workload::SEQUENCE_USAGE.to_owned(), "rank"),
            _ => return None,
        };
        Some(Self { table, sql: format!("{sql} LIMIT {most}"), rank, rows: Vec::new() })
    }

    /// Starts with the rows of the session's database.
    pub(super) fn with_rows(self, rows: Vec<Named>) -> Self {
        Self { rows, ..self }
    }

    /// Adds another database's rows, with `database.schema` as their schema.
    fn add(&mut self, database: &str, rows: Vec<Named>, most: usize) {
        self.rows.extend(rows.into_iter().map(|mut row| {
            let schema = format!("{database}.{}", text(&row, "schema_name").unwrap_or_default());
            row.push(("schema_name".into(), schema.into()));
            row
        }));
        let ranked = self.rows.drain(..).map(|row| (number(&row, self.rank).unwrap_or(-1.0), row));
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
        self.rows.extend(ranked.into_iter().take(most).map(|(_, row)| row));
    }
}

impl Postgres {
    /// The result of each query in another database.
    async fn query_in(&self, database: &str, queries: &[String], deadline: Instant) -> Vec<Result<Vec<Named>, String>> {
        let mut results = Vec::new();
        let run = async {
            if Instant::now() >= deadline {
                return Err(OUT_OF_TIME.to_owned());
            }
            let session = self.open(Some(database)).await?;
            for sql in queries {
                results.push(session.rows_within(sql, self.spec.timeout / 4).await.map_err(|e| told(&e)));
            }
            session.close().await;
            Ok(())
        };
        let ended = timeout_at(deadline, run).await;
        if let Err(why) = ended.unwrap_or_else(|_| Err(OUT_OF_TIME.to_owned())) {
            results.resize(queries.len(), Err(why));
        }
        results
    }

    /// Adds the rows of `databases` to all tables, with one connection each. Reports the databases that were skipped.
    pub(super) async fn add_databases(&self, tables: &mut [PerDatabase], databases: &[Named]) -> Vec<Missing> {
        let deadline = Instant::now() + self.spec.timeout / 3;
        let queries: Vec<String> = tables.iter().map(|table| table.sql.clone()).collect();
        let mut skipped: BTreeMap<&'static str, Vec<String>> = BTreeMap::new();
        for database in databases.iter().filter_map(|row| text(row, "datname")) {
            let results = self.query_in(&database, &queries, deadline).await;
            for (table, result) in tables.iter_mut().zip(results) {
                match result {
                    Ok(rows) => table.add(&database, rows, self.spec.rows_max + 1),
                    Err(why) => skipped.entry(table.table).or_default().push(format!("{database} ({why})")),
                }
            }
        }
        let remedy = "allow the agent to connect to them, or raise timeout";
        let missing =
            |(table, why): (_, Vec<_>)| Missing::new(table, format!("skipped databases {}", why.join(", ")), remedy);
        skipped.into_iter().map(missing).collect()
    }

    /// Replaces the OIDs of relations in other databases with `database.schema.table`.
    pub(super) async fn name_relations(&self, table: &'static str, waits: &mut [Named]) -> Option<Missing> {
        let (deadline, mut names, mut missing) = (Instant::now() + self.spec.timeout / 4, BTreeMap::new(), None);
        for wait in waits {
            let oid = text(wait, "object").and_then(|oid| oid.parse::<u32>().ok());
            let Some(key) = text(wait, "database").zip(oid) else { continue };
            let (database, oid) = &key;
            if !names.contains_key(&key) {
                let sql = format!(
                    "SELECT relnamespace::regnamespace || '.' || relname AS name FROM pg_class WHERE oid = {oid}"
                );
                let found = self.query_in(database, &[sql], deadline).await.remove(0).unwrap_or_else(|why| {
                    missing = Some(Missing::new(table, format!("cannot look up table names in {database}: {why}"), ""));
                    Vec::new()
                });
                let name = found.first().and_then(|row| text(row, "name")).unwrap_or_else(|| oid.to_string());
                names.insert(key.clone(), format!("{database}.{name}"));
            }
            wait.push(("object".into(), names[&key].as_str().into()));
        }
        missing
    }
}
