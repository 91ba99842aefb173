//! The totals of all statements. The errors of collectors are left out, because they would look like an outage.

use mysql_async::Error;

use super::gaps::Parts;
use super::session::{integer, literal};
use crate::readers::rows::Named;

/// Selects the total count, time and errors of all statements. Unlike the digest summary, the totals include prepared
/// statements. Statements inside stored programs have other event names and are excluded.
const ALL: &str = "SELECT SUM(COUNT_STAR) AS count, SUM(SUM_TIMER_WAIT) / 1e12 AS time_s, SUM(SUM_ERRORS) AS errors, \
    SUM(IF(SUBSTRING_INDEX(SUBSTRING_INDEX(EVENT_NAME, '/', -1), '_', 1) IN ('insert', 'update', 'delete', 'replace', 'load'), \
        SUM_ERRORS, 0)) AS write_errors, \
    SUM(IF(EVENT_NAME IN ('statement/com/Prepare', 'statement/com/Execute'), SUM_ERRORS, 0)) AS prepared_errors, \
    @@GLOBAL.read_only + 0 AS read_only \
    FROM performance_schema.events_statements_summary_global_by_event_name \
    WHERE EVENT_NAME LIKE 'statement/sql/%' OR EVENT_NAME LIKE 'statement/com/%'";

const ERROR_COLUMNS: [&str; 2] = ["errors", "prepared_errors"];

/// How often the totals are read while collectors keep failing in between.
const READS_MAX: usize = 3;

#[derive(Debug)]
pub(super) struct Totals {
    collector_user: Option<String>,
    /// All errors at the last read, and the collectors' part of [`ERROR_COLUMNS`].
    known: Option<(u64, [u64; 2])>,
}

impl Totals {
    pub(super) fn new(collector_user: Option<&str>) -> Self {
        Self { collector_user: collector_user.map(str::to_owned), known: None }
    }

    /// Empty if the account cannot read them.
    pub(super) async fn read(&mut self, parts: &mut Parts<'_>) -> Result<Named, Error> {
        let mut all = parts.optional("statement totals", ALL).await?.concat();
        let Some(user) = self.collector_user.as_deref().filter(|_| !all.is_empty()) else { return Ok(all) };
        let mut own = self.known.map(|(_, own)| own);
        if self.known.is_none_or(|(errors, _)| errors != integer(&all, "errors")) {
            // The totals fit the collectors' errors only if those are the same before and after.
            for _ in 0..READS_MAX {
                let after = Some(errors_of(parts, user).await?);
                if std::mem::replace(&mut own, after) == after {
                    break;
                }
                all = parts.optional("statement totals", ALL).await?.concat();
            }
        }
        let own = own.unwrap_or_default();
        self.known = Some((integer(&all, "errors"), own));
        for (column, own) in ERROR_COLUMNS.into_iter().zip(own) {
            let others = integer(&all, column).saturating_sub(own);
            all.retain(|(name, _)| name != column);
            all.push((column.to_owned(), others.to_string().into()));
        }
        Ok(all)
    }
}

async fn errors_of(parts: &mut Parts<'_>, user: &str) -> Result<[u64; 2], Error> {
    let sql = format!(
        "SELECT SUM(SUM_ERRORS) AS errors, \
         SUM(IF(EVENT_NAME IN ('statement/com/Prepare', 'statement/com/Execute'), SUM_ERRORS, 0)) AS prepared_errors \
         FROM performance_schema.events_statements_summary_by_user_by_event_name \
         WHERE USER = {} AND (EVENT_NAME LIKE 'statement/sql/%' OR EVENT_NAME LIKE 'statement/com/%')",
        literal(user)
    );
    let row = parts.optional("the errors of collectors", &sql).await?.concat();
    Ok(ERROR_COLUMNS.map(|column| integer(&row, column)))
}
