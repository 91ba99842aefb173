//! Reads from the server's other databases. Each needs its own short-lived connection.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tokio::time::Instant;

use super::session::{limited, told};
use super::{Postgres, queries};
use crate::sources::rows::{Named, text};
use crate::sources::source::Missing;

impl Postgres {
    async fn query_in(&self, database: &str, sql: &str, deadline: Instant) -> Result<Vec<Named>, String> {
        let query = async {
            let session = self.open(Some(database)).await?;
            let rows = limited(&session.client, sql, self.spec.timeout / 4).await.map_err(|e| told(&e));
            session.close().await;
            rows
        };
        let result = if Instant::now() < deadline { tokio::time::timeout_at(deadline, query).await.ok() } else { None };
        result.unwrap_or_else(|| Err("out of time".into()))
    }

    /// Adds the tables of `databases`, with `database.schema` as their schema. Reports the databases that were skipped.
    pub(super) async fn add_table_sizes(&self, sizes: &mut Vec<Named>, databases: &[Named]) -> Option<Missing> {
        let sql = format!("{} LIMIT {}", queries::TABLE_SIZES, self.spec.rows_max);
        let (deadline, mut skipped) = (Instant::now() + self.spec.timeout / 3, Vec::new());
        for database in databases.iter().filter_map(|row| text(row, "datname")) {
            match self.query_in(&database, &sql, deadline).await {
                Ok(rows) => sizes.extend(rows.into_iter().map(|mut row| {
                    let schema = format!("{database}.{}", text(&row, "schema_name").unwrap_or_default());
                    row.push(("schema_name".into(), schema.into()));
                    row
                })),
                Err(why) => skipped.push(format!("{database} ({why})")),
            }
            sizes.sort_by_cached_key(|row| {
                Reverse(text(row, "total_bytes").and_then(|bytes| bytes.parse::<u64>().ok()))
            });
            sizes.truncate(self.spec.rows_max);
        }
        let remedy = "allow the agent to connect to them, or raise timeout";
        (!skipped.is_empty())
            .then(|| Missing::new("table_sizes", format!("skipped databases {}", skipped.join(", ")), remedy))
    }

    /// Replaces the OIDs of locked relations in other databases with `database.schema.table`.
    pub(super) async fn name_relations(&self, waits: &mut [Named]) -> Option<Missing> {
        let (deadline, mut names, mut missing) = (Instant::now() + self.spec.timeout / 4, BTreeMap::new(), None);
        for wait in waits {
            let oid = text(wait, "object").and_then(|oid| oid.parse::<u32>().ok());
            let Some(key) = text(wait, "database").zip(oid) else { continue };
            let (database, oid) = &key;
            if !names.contains_key(&key) {
                let sql = format!(
                    "SELECT relnamespace::regnamespace || '.' || relname AS name FROM pg_class WHERE oid = {oid}"
                );
                let found = self.query_in(database, &sql, deadline).await.unwrap_or_else(|why| {
                    missing = Some(Missing::new(
                        "lock_waits",
                        format!("cannot look up table names in {database}: {why}"),
                        "",
                    ));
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
