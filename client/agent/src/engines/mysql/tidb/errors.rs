//! Error counts and deadlocks.

use mysql_async::{Conn, Error};

use super::locks::locked_table;
use crate::engines::mysql::session::rows;
use crate::readers::evidence::{Event, EventKind};
use crate::readers::rows::{Named, number, text, text_ref};

/// The maximum number of rows read from `DEADLOCKS`, which has one per participating transaction. TiDB keeps 10
/// deadlocks by default.
const PARTICIPANTS_MAX: usize = 100;

/// Errors by code and user. TiDB's messages are templates without values.
pub(super) async fn counts(conn: &mut Conn, most: usize) -> Result<Vec<Named>, Error> {
    let sql = format!(
        "SELECT ERROR_NUMBER AS code, `USER` AS user, ERROR_MESSAGE AS message, ERROR_COUNT AS error_count, \
         UNIX_TIMESTAMP(FIRST_SEEN) AS first_seen, UNIX_TIMESTAMP(LAST_SEEN) AS last_seen \
         FROM information_schema.CLIENT_ERRORS_SUMMARY_BY_USER WHERE ERROR_COUNT > 0 ORDER BY 6 DESC LIMIT {most}"
    );
    rows(conn, &sql).await
}

/// Returns the deadlocks whose ID is above `reported`, and advances `reported`. TiDB does not report which transaction
/// was rolled back.
pub(super) async fn deadlocks(conn: &mut Conn, reported: &mut u64) -> Result<Vec<Event>, Error> {
    let sql = format!(
        "SELECT DEADLOCK_ID AS id, UNIX_TIMESTAMP(OCCUR_TIME) AS time, CURRENT_SQL_DIGEST AS digest, \
         CURRENT_SQL_DIGEST_TEXT AS statement, KEY_INFO FROM information_schema.DEADLOCKS \
         WHERE DEADLOCK_ID > {reported} ORDER BY DEADLOCK_ID DESC, TRY_LOCK_TRX_ID DESC LIMIT {PARTICIPANTS_MAX}"
    );
    let found = rows(conn, &sql).await?;
    *reported = found.first().and_then(|row| text_ref(row, "id")?.parse().ok()).unwrap_or(*reported);
    let event = |cycle: &[Named]| Event {
        time_us: number(&cycle[0], "time").map_or(0, |seconds| (seconds * 1e6).round() as i64),
        kind: EventKind::Deadlock,
        message: format!("deadlock of {} transactions", cycle.len()),
        object: locked_table(&cycle[0]),
        digest: text(&cycle[0], "digest"),
        statement: text(&cycle[0], "statement"),
        other_statement: cycle.get(1).and_then(|other| text(other, "statement")),
        ..Event::default()
    };
    Ok(found.chunk_by(|a, b| text_ref(a, "id") == text_ref(b, "id")).rev().map(event).collect())
}
