//! TiDB's few status variables. Listing any of them runs several transactions in TiKV, so they are cached.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mysql_async::{Conn, Error};

use crate::engines::mysql::session::rows;
use crate::readers::rows::text;

pub(super) const GLOBAL_STATUS: &str = "SHOW GLOBAL STATUS";

pub(super) const CONNECTIONS: &str =
    "SELECT 'Threads_connected' AS variable_name, COUNT(*) AS value FROM information_schema.PROCESSLIST";

pub(super) const UPTIME: &str = "Uptime";

#[derive(Debug, Default)]
pub(super) struct GlobalStatus(Option<(Instant, BTreeMap<String, String>)>);

impl GlobalStatus {
    /// Values that are at most `age_max` old, and the current uptime.
    pub(super) async fn get(&mut self, conn: &mut Conn, age_max: Duration) -> Result<BTreeMap<String, String>, Error> {
        let (read_at, found) = match self.0.take().filter(|(read_at, _)| read_at.elapsed() < age_max) {
            Some(cached) => cached,
            None => (Instant::now(), variables(conn, GLOBAL_STATUS).await?),
        };
        let mut current = found.clone();
        if let Some(uptime) = found.get(UPTIME).and_then(|seconds| seconds.parse::<u64>().ok()) {
            current.insert(UPTIME.into(), uptime.saturating_add(read_at.elapsed().as_secs()).to_string());
        }
        self.0 = Some((read_at, found));
        Ok(current)
    }
}

pub(super) async fn variables(conn: &mut Conn, sql: &str) -> Result<BTreeMap<String, String>, Error> {
    let found = rows(conn, sql).await?;
    Ok(found
        .iter()
        .filter_map(|row| Some((text(row, "variable_name")?, text(row, "value").unwrap_or_default())))
        .collect())
}
