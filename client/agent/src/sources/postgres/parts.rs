//! Tables that are the union of independent queries. Managed services reject some of them, such as Aurora those on WAL.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tokio_postgres::Error;

use super::gaps::Gap;
use super::session::Session;
use crate::sources::rows::Named;

/// The pause after a failure. Each attempt adds an error to the server's log and a rollback to its statistics.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
const UNAVAILABLE_RETRY_PAUSE: Duration = Duration::from_secs(3600);

/// The queries that failed, and when to run them again.
#[derive(Debug, Default)]
pub(super) struct Parts {
    failed: HashMap<String, (Gap, Instant)>,
}

impl Parts {
    /// Runs `queries`, normally as one statement, so all must have the same column names and types. Returns the rows of
    /// the successful queries (`None` if all fail) and the reasons for any failures.
    pub(super) async fn read(
        &mut self,
        session: &Session,
        table: &'static str,
        queries: &[String],
        limit: Duration,
    ) -> Result<(Option<Vec<Named>>, Vec<Gap>), Error> {
        let (mut separate, healthy): (Vec<_>, Vec<_>) = queries.iter().partition(|sql| self.failed.contains_key(*sql));
        separate.retain(|sql| self.failed[*sql].1 <= Instant::now());
        let mut rows = None;
        if healthy.len() > 1 {
            let union = healthy.iter().map(|sql| format!("({sql})")).collect::<Vec<_>>().join(" UNION ALL ");
            match session.rows_within(&union, limit).await {
                Err(error) if Gap::of(table, &error, session).is_some() => {}
                result => rows = Some(result?),
            }
        }
        if rows.is_none() {
            separate.extend(healthy);
        }
        for sql in separate {
            match session.rows_within(sql, limit).await {
                Ok(more) => {
                    self.failed.remove(sql);
                    rows.get_or_insert_default().extend(more);
                }
                Err(error) => {
                    let gap = Gap::of(table, &error, session).ok_or(error)?;
                    let pause = if matches!(gap, Gap::Unavailable(_)) { UNAVAILABLE_RETRY_PAUSE } else { RETRY_PAUSE };
                    self.failed.insert(sql.clone(), (gap, Instant::now() + pause));
                }
            }
        }
        Ok((rows, queries.iter().filter_map(|sql| Some(self.failed.get(sql)?.0.clone())).collect()))
    }
}
