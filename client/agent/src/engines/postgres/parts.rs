//! Tables that are the union of independent queries. Managed services reject some of them, such as Aurora those on WAL.

use std::time::{Duration, Instant};

use tokio_postgres::Error;

use super::failures::Failures;
use super::gaps::Gap;
use super::session::Session;
use crate::readers::rows::Named;

/// Runs `queries`, normally as one statement, so all must have the same column names and types. Returns the rows of
/// the successful queries (`None` if all fail) and the reasons for any failures.
pub(super) async fn read(
    session: &Session,
    failures: &mut Failures,
    table: &'static str,
    queries: &[String],
    limit: Duration,
) -> Result<(Option<Vec<Named>>, Vec<Gap>), Error> {
    let (mut separate, healthy): (Vec<_>, Vec<_>) = queries.iter().partition(|sql| failures.gap(sql).is_some());
    separate.retain(|sql| !failures.is_paused(sql, Instant::now()));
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
                failures.clear(sql);
                rows.get_or_insert_default().extend(more);
            }
            Err(error) => failures.record(sql, Gap::of(table, &error, session).ok_or(error)?, Instant::now()),
        }
    }
    Ok((rows, queries.iter().filter_map(|sql| failures.gap(sql)).collect()))
}
