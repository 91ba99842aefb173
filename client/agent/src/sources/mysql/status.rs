//! Status variables, with the server-wide figures that `SHOW GLOBAL STATUS` lacks.

use std::time::{Duration, Instant};

use mysql_async::Conn;
use unum_proto::model::TableSnapshot;

use super::session::{Flavor, Server, is_refusal, rows, told};
use crate::sources::rows::{number, text};
use crate::sources::status::{Counters, Names};

/// `SHOW BINARY LOGS` opens every file, so it runs at most this often.
const BINLOG_INTERVAL: Duration = Duration::from_secs(60);

/// The error number for a server without a binary log.
const NO_BINARY_LOGGING: u16 = 1381;

/// MariaDB has these as status variables.
const INNODB_METRICS: &str = "SELECT IF(NAME = 'lock_deadlocks', 'Innodb_deadlocks', 'Innodb_history_list_length') AS variable_name, \
    COUNT AS value FROM information_schema.INNODB_METRICS WHERE NAME IN ('lock_deadlocks', 'trx_rseg_history_len') AND STATUS = 'enabled'";

/// Unlike the digests, these include prepared statements. Statements in stored programs have other event names.
const STATEMENT_TOTALS: &str = "SELECT SUM(COUNT_STAR) AS count, SUM(SUM_TIMER_WAIT) / 1e12 AS time_s \
    FROM performance_schema.events_statements_summary_global_by_event_name \
    WHERE EVENT_NAME LIKE 'statement/sql/%' OR EVENT_NAME LIKE 'statement/com/%'";

/// What is kept between polls.
#[derive(Debug)]
pub(super) struct Status {
    pub(super) counters: Counters,
    binlog_bytes: Option<(Instant, String)>,
}

/// The value of an optional figure. If the server refuses it, the value is the reason.
fn or_reason(value: Result<String, mysql_async::Error>) -> Result<String, mysql_async::Error> {
    value.or_else(|error| if is_refusal(&error) { Ok(format!("unavailable: {}", told(&error))) } else { Err(error) })
}

impl Status {
    pub(super) fn new() -> Self {
        Self { counters: Counters::new(Names::Mysql), binlog_bytes: None }
    }

    pub(super) async fn read(&mut self, conn: &mut Conn, server: &Server) -> Result<TableSnapshot, mysql_async::Error> {
        let mut found = rows(conn, "SHOW GLOBAL STATUS").await?;
        let has_deadlocks = found.iter().any(|row| text(row, "variable_name").as_deref() == Some("Innodb_deadlocks"));
        if server.flavor == Flavor::Mysql && server.sees_all && !has_deadlocks {
            found.extend(rows(conn, INNODB_METRICS).await?);
        }
        let pair = |row| Some((text(row, "variable_name")?, text(row, "value").unwrap_or_default()));
        let mut variables: Vec<(String, String)> = found.iter().filter_map(pair).collect();
        if server.has_performance_schema {
            match rows(conn, STATEMENT_TOTALS).await {
                Ok(totals) => variables.extend(["count", "time_s"].map(|name| {
                    (format!("statements.{name}"), totals.first().and_then(|row| text(row, name)).unwrap_or_default())
                })),
                Err(error) => variables.push(("statements.count".into(), or_reason(Err(error))?)),
            }
        }
        if server.flavor != Flavor::Tidb {
            variables.push(("Binlog_total_bytes".into(), self.binlog_bytes(conn).await?));
        }
        Ok(self.counters.table(variables))
    }

    async fn binlog_bytes(&mut self, conn: &mut Conn) -> Result<String, mysql_async::Error> {
        if let Some((_, bytes)) = self.binlog_bytes.as_ref().filter(|(at, _)| at.elapsed() < BINLOG_INTERVAL) {
            return Ok(bytes.clone());
        }
        let files = match rows(conn, "SHOW BINARY LOGS").await {
            Err(mysql_async::Error::Server(error)) if error.code == NO_BINARY_LOGGING => Ok(Vec::new()),
            files => files,
        };
        let bytes = files.map(|files| files.iter().filter_map(|file| number(file, "file_size")).sum::<f64>() as u64);
        let bytes = or_reason(bytes.map(|bytes| bytes.to_string()))?;
        self.binlog_bytes = Some((Instant::now(), bytes.clone()));
        Ok(bytes)
    }
}
