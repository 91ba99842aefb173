//! Names the relations that server-wide views identify only by an OID in another database.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::{Instant, timeout_at};

use super::Postgres;
use super::session::error_text;
use crate::sources::rows::{Named, text, text_ref};
use crate::sources::source::Missing;

fn relation(row: &Named) -> Option<(String, u32)> {
    text(row, "database").zip(text_ref(row, "object")?.parse().ok())
}

impl Postgres {
    /// Replaces `object` with `database.schema.table`, or with `database.OID` if the lookup fails.
    pub(super) async fn name_relations(&self, table: &'static str, rows: &mut [Named]) -> Option<Missing> {
        let mut oids: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
        for (database, oid) in rows.iter().filter_map(relation).filter(|(database, _)| !self.is_excluded(database)) {
            oids.entry(database).or_default().insert(oid);
        }
        let (deadline, mut names, mut missing) = (Instant::now() + self.spec.timeout / 5, BTreeMap::new(), None);
        for (database, oids) in oids {
            match timeout_at(deadline, self.look_up(&database, &oids)).await.unwrap_or(Err("out of time".into())) {
                Ok(found) => names.extend(found.into_iter().map(|(oid, name)| ((database.clone(), oid), name))),
                Err(why) => {
                    missing = Some(Missing::new(table, format!("cannot look up table names in {database}: {why}"), ""))
                }
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        for row in rows {
            let Some(key) = relation(row) else { continue };
            let name = names.get(&key).cloned().unwrap_or_else(|| key.1.to_string());
            row.push(("object".into(), format!("{}.{name}", key.0).into()));
        }
        missing
    }

    async fn look_up(&self, database: &str, oids: &BTreeSet<u32>) -> Result<Vec<(u32, String)>, String> {
        let oids = oids.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let sql = format!(
            "SELECT oid, relnamespace::regnamespace || '.' || relname AS name FROM pg_class WHERE oid = ANY ('{{{oids}}}')"
        );
        let session = self.open(Some(database)).await.map_err(|error| error.to_string())?;
        let rows = session.rows(&sql).await.map_err(|error| error_text(&error))?;
        session.close().await;
        Ok(rows.iter().filter_map(|row| text_ref(row, "oid")?.parse().ok().zip(text(row, "name"))).collect())
    }
}
