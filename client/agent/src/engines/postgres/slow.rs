//! The `slow_query` table, from statements that were seen running in `pg_stat_activity`.
//!
//! A statement is published only after it has ended, so that its row never changes and history counts it once.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use unum_proto::model::{Row, TableSnapshot, Value};
use unum_proto::schemas::slow_query::TABLE;

use super::queries;
use super::session::Session;
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Rows, text, text_ref};
use crate::source::SourceSpec;

/// The duration from which a statement is slow.
const THRESHOLD: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct SlowQueries {
    /// The last observation of each running statement, by process ID and start time.
    running: BTreeMap<String, Row>,
    /// The latest finished statements, oldest first.
    ended: VecDeque<Row>,
}

impl SlowQueries {
    pub(super) fn has_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Updates the durations of running statements, and records those that have ended.
    pub(super) async fn observe(&mut self, session: &Session, spec: &SourceSpec) -> Result<(), tokio_postgres::Error> {
        let pids = self.running.keys().filter_map(|key| key.split(' ').next()).collect::<Vec<_>>().join(",");
        let found = session.rows(&queries::slow(&session.server, &pids, THRESHOLD, spec.rows_max())).await?;
        let mut ended = std::mem::take(&mut self.running);
        for row in found {
            let key = text(&row, "key").unwrap_or_default();
            let is_running = text(&row, "session_state").is_some_and(|state| state == "active");
            // An idle session has the exact duration of its last statement, but shows it at every poll.
            let mut rows = Rows::of(&TABLE);
            match ended.remove(&key) {
                // The text is already redacted. A digest appears only once the server has parsed the statement.
                Some(known) => {
                    let cell = |name: &'static str| Some((name, Value::from(text_ref(&row, name)?)));
                    rows.add_to(known, ["time", "query_time", "digest"].into_iter().filter_map(cell));
                }
                None if is_running => rows.add_named(&redact::row(row, Dialect::Postgres, spec.redact)),
                None => continue,
            }
            let target = if is_running { &mut self.running } else { &mut ended };
            target.extend(rows.into_rows().pop().map(|row| (key, row)));
        }
        self.ended.extend(ended.into_values());
        self.ended.drain(..self.ended.len().saturating_sub(spec.rows_max()));
        Ok(())
    }

    pub(super) fn table(&self) -> TableSnapshot {
        Rows::with(&TABLE, self.ended.iter().cloned().collect()).snapshot()
    }
}
