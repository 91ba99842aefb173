//! Names the relations that server-wide views identify only by an OID in another database.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::Postgres;
use super::session::OpenError;
use crate::readers::rows::{Named, text, text_ref};
use crate::source::Missing;

/// How long a name is remembered. Each lookup needs a new connection.
const NAME_AGE_MAX: Duration = Duration::from_secs(300);

/// The pauses after a lookup failed, and after the login was rejected, which the server logs.
const FAILED_PAUSE: Duration = Duration::from_secs(60);
const REFUSED_PAUSE: Duration = Duration::from_secs(3600);

/// The results of recent lookups, each with its expiry.
#[derive(Debug, Default)]
pub(super) struct RelationNames {
    /// By database and OID. `None` if the relation is not visible.
    names: BTreeMap<(String, u32), (Option<String>, Instant)>,
    /// By database.
    failures: BTreeMap<String, (String, Instant)>,
}

fn relation(row: &Named) -> Option<(String, u32)> {
    text(row, "database").zip(text_ref(row, "object")?.parse().ok())
}

impl Postgres {
    /// Replaces `object` with `database.schema.table`, or with `database.OID` if the lookup fails.
    pub(super) async fn name_relations(
        &self,
        table: &'static str,
        rows: &mut [Named],
        known: &mut RelationNames,
    ) -> Option<Missing> {
        let now = Instant::now();
        known.names.retain(|_, (_, expiry)| now < *expiry);
        known.failures.retain(|_, (_, expiry)| now < *expiry);
        let mut oids: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
        for row in rows.iter() {
            let Some(key) = relation(row) else { continue };
            if self.is_excluded(&key.0) || known.names.contains_key(&key) {
                continue;
            }
            if text_ref(row, "may_connect") == Some("f") {
                known.failures.insert(key.0.clone(), ("the role lacks the CONNECT privilege".into(), now));
            }
            oids.entry(key.0).or_default().insert(key.1);
        }
        let (deadline, mut missing) = (now + self.spec.timeout / 5, None);
        for (database, oids) in oids {
            if !known.failures.contains_key(&database) && Instant::now() < deadline {
                let found = timeout_at(deadline, self.look_up(&database, &oids)).await;
                match found.unwrap_or_else(|_| Err(OpenError::Failed("out of time".into()))) {
                    Ok(mut names) => {
                        for oid in oids {
                            known.names.insert((database.clone(), oid), (names.remove(&oid), now + NAME_AGE_MAX));
                        }
                        continue;
                    }
                    Err(error) => {
                        let pause = if matches!(error, OpenError::Refused(_)) { REFUSED_PAUSE } else { FAILED_PAUSE };
                        known.failures.insert(database.clone(), (error.to_string(), now + pause));
                    }
                }
            }
            let why = known.failures.get(&database).map_or("out of time", |(why, _)| why.as_str());
            missing = Some(Missing::new(table, format!("cannot look up table names in {database}: {why}"), ""));
        }
        for row in rows {
            let Some(key) = relation(row) else { continue };
            let name = known.names.get(&key).and_then(|(name, _)| name.clone()).unwrap_or_else(|| key.1.to_string());
            row.push(("object".into(), format!("{}.{name}", key.0).into()));
        }
        missing
    }

    async fn look_up(&self, database: &str, oids: &BTreeSet<u32>) -> Result<BTreeMap<u32, String>, OpenError> {
        let oids = oids.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let sql = format!(
            "SELECT oid, relnamespace::regnamespace || '.' || relname AS name FROM pg_class WHERE oid = ANY ('{{{oids}}}')"
        );
        let session = self.open(Some(database)).await?;
        let rows = session.rows(&sql).await;
        session.close().await;
        let name = |row: &Named| text_ref(row, "oid")?.parse::<u32>().ok().zip(text(row, "name"));
        Ok(rows?.iter().filter_map(name).collect())
    }
}
