//! TiDB's slow queries. To answer a query of `SLOW_QUERY`, the server parses its log file, so a local file is preferred.

use std::path::PathBuf;
use std::time::Instant;

use mysql_async::{Conn, Error};
use unum_host::Program;
use unum_proto::model::{DataType, TableSnapshot, Value};
use unum_proto::schemas::slow_query::TABLE;

use super::views::{Views, is_published};
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::rows;
use crate::engines::mysql::slow::{SlowQueries, Throttle};
use crate::readers::rows::{Named, number};
use crate::source::{Missing, SourceSpec, now_us};

/// How far the server's clock may be ahead of the agent's.
const CLOCK_SKEW_MAX_S: i64 = 86_400;

/// The longest pause after an expensive read, in poll intervals.
const REST_INTERVALS_MAX: u32 = 12;

#[derive(Debug)]
pub(super) struct SlowLog {
    queries: SlowQueries,
    /// Whether entries are read from the log file instead of through SQL. Fixed at the first slow query, which creates
    /// the file, because switching later would repeat entries.
    reads_file: Option<bool>,
    newest_us: Option<i64>,
    throttle: Throttle,
}

impl SlowLog {
    pub(super) fn new(spec: &SourceSpec, program: &Program) -> Self {
        let reads_file = spec.slow_log.is_some().then_some(true);
        Self { queries: SlowQueries::new(spec, program), reads_file, newest_us: None, throttle: Throttle::default() }
    }

    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        views: &mut Views,
        spec: &SourceSpec,
        local_file: Option<PathBuf>,
    ) -> Result<Result<TableSnapshot, Missing>, Error> {
        // Without redaction the plans are published, and only the server can decode them.
        let file = spec.slow_log.clone().or(local_file.filter(|_| spec.redact));
        if let Some(path) = file.filter(|_| self.reads_file != Some(false)) {
            self.queries.follow(path);
            let read = self.queries.read_file(Flavor::Tidb).await;
            if read.is_ok() || self.reads_file == Some(true) {
                self.reads_file = Some(true);
                let columns = views.columns(conn, "SLOW_QUERY").await?;
                let entries =
                    self.queries.take_new(spec.rows_max()).map(|entry| with_defaults(entry, columns)).collect();
                let table = self.queries.table_with(entries, spec);
                return Ok(read.map(|()| table));
            }
        }
        if !self.throttle.is_due() {
            return Ok(Ok(self.queries.table_with(Vec::new(), spec)));
        }
        let select = views.select(conn, "SLOW_QUERY", &TABLE, |column| is_published(column, spec)).await?;
        // TiDB skips a file that ends before the lower bound. Without an upper bound, it searches only one day.
        let filter = self.newest_us.map(|newest| newest + 1).map_or_else(String::new, |from| {
            let (seconds, micros) = (from / 1_000_000, from % 1_000_000);
            let until = from.max(now_us()) / 1_000_000 + CLOCK_SKEW_MAX_S;
            format!("WHERE Time >= FROM_UNIXTIME({seconds}.{micros:06}) AND Time <= FROM_UNIXTIME({until})")
        });
        let began = Instant::now();
        let mut found = rows(conn, &format!("{select} {filter} ORDER BY Time DESC LIMIT {}", spec.rows_max())).await?;
        self.throttle.rest_after(began, spec.interval * REST_INTERVALS_MAX);
        let newest = found.first().and_then(|row| number(row, "time"));
        self.newest_us = newest.map(|seconds| (seconds * 1e6).round() as i64).or(self.newest_us);
        self.reads_file = self.newest_us.map(|_| false);
        found.reverse();
        Ok(Ok(self.queries.table_with(found, spec)))
    }
}

/// The file omits fields that are zero or empty. Adds them for the server's `columns`, as its own table does.
fn with_defaults(mut entry: Named, columns: &[String]) -> Named {
    entry.retain(|(_, value)| *value != Value::Null);
    for (name, data_type, _) in TABLE.columns {
        if columns.iter().any(|column| column == name) && !entry.iter().any(|(own, _)| own == name) {
            let zero = if *data_type == DataType::Text { "" } else { "0" };
            entry.push(((*name).to_owned(), zero.into()));
        }
    }
    entry
}
