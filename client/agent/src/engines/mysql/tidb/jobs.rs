//! The cluster's DDL and `ANALYZE` jobs. Finished DDL jobs are events, and running jobs are `maintenance_progress`.

use std::collections::BTreeSet;
use std::time::Instant;

use mysql_async::{Conn, Error};

use super::schedule;
use crate::engines::mysql::session::rows;
use crate::readers::context::Context;
use crate::readers::evidence::{Event, EventKind};
use crate::readers::rows::{Named, number, text, text_ref};
use crate::source::SourceSpec;

/// Selects the running DDL jobs, followed by the latest finished ones. A `WHERE` or `ORDER BY` would make TiDB read the
/// whole job history.
const DDL_JOBS: &str = "SELECT JOB_ID AS id, DB_NAME AS db, CONCAT_WS('.', DB_NAME, NULLIF(TABLE_NAME, '')) AS object, \
    UPPER(JOB_TYPE) AS operation, SCHEMA_STATE AS phase, STATE AS state, UNIX_TIMESTAMP(END_TIME) AS ended_at, \
    UNIX_TIMESTAMP(COALESCE(END_TIME, NOW(6))) - UNIX_TIMESTAMP(START_TIME) AS seconds, LEFT(`QUERY`, 16384) AS statement \
    FROM information_schema.DDL_JOBS LIMIT 64";

/// Selects the running `ANALYZE` jobs. `seconds` is NULL for a start time in the future, which TiDB can report after a
/// change of the global time zone.
const ANALYZE_JOBS: &str = "SELECT 'ANALYZE' AS operation, CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) AS object, STATE AS phase, \
    CASE WHEN START_TIME <= NOW(6) THEN UNIX_TIMESTAMP(NOW(6)) - UNIX_TIMESTAMP(START_TIME) END AS seconds \
    FROM information_schema.ANALYZE_STATUS WHERE STATE = 'running' LIMIT 64";

#[derive(Debug, Default)]
pub(super) struct Jobs {
    ddl: Running,
    analyze: Running,
    /// The finished jobs of the last reading.
    reported: BTreeSet<Option<String>>,
}

#[derive(Debug, Default)]
struct Running {
    jobs: Vec<Named>,
    read_at: Option<Instant>,
}

impl Running {
    fn new(jobs: Vec<Named>) -> Self {
        Self { jobs, read_at: Some(Instant::now()) }
    }

    fn is_due(&self, spec: &SourceSpec, idle_polls: u32) -> bool {
        spec.is_due(self.read_at, if self.jobs.is_empty() { idle_polls } else { 1 })
    }
}

impl Jobs {
    /// Reports the DDL jobs that have changed the schema since the last call.
    pub(super) async fn refresh(&mut self, conn: &mut Conn, spec: &SourceSpec, context: &Context) -> Result<(), Error> {
        if !self.ddl.is_due(spec, schedule::DDL_JOBS) {
            return Ok(());
        }
        let mut jobs = rows(conn, DDL_JOBS).await?;
        // The parts of an ALTER TABLE with several changes follow their job, and have its ID.
        jobs.dedup_by_key(|job| text(job, "id"));
        jobs.retain(|job| {
            !matches!(text_ref(job, "db"), Some("mysql" | "sys"))
                && !matches!(text_ref(job, "state"), Some("cancelled" | "rollback done"))
        });
        let (finished, running): (Vec<_>, _) =
            jobs.into_iter().partition(|job| text_ref(job, "state") == Some("synced"));
        for job in finished.iter().rev().filter(|job| !self.reported.contains(&text(job, "id"))) {
            context.event(Event {
                time_us: number(job, "ended_at").map_or(0, |seconds| (seconds * 1e6).round() as i64),
                kind: EventKind::Ddl,
                message: text(job, "operation").unwrap_or_default(),
                duration_s: number(job, "seconds"),
                object: text(job, "object"),
                statement: text(job, "statement"),
                ..Event::default()
            });
        }
        self.reported = finished.iter().map(|job| text(job, "id")).collect();
        self.ddl = Running::new(running);
        Ok(())
    }

    pub(super) async fn progress(
        &mut self,
        conn: &mut Conn,
        spec: &SourceSpec,
        context: &Context,
    ) -> Result<Vec<Named>, Error> {
        self.refresh(conn, spec, context).await?;
        if self.analyze.is_due(spec, schedule::ANALYZE_JOBS) {
            self.analyze = Running::new(rows(conn, ANALYZE_JOBS).await?);
        }
        Ok([self.ddl.jobs.as_slice(), &self.analyze.jobs].concat())
    }
}
