//! Status variables, with the server-wide figures that `SHOW GLOBAL STATUS` lacks.

use std::time::{Duration, Instant};

use mysql_async::{Conn, Error};
use unum_proto::model::TableSnapshot;

use super::flavor::Flavor;
use super::gaps::{self, Parts};
use super::session::{is_refusal, rows};
use super::totals::Totals;
use crate::readers::identity::Servers;
use crate::readers::rows::{Named, number, text};
use crate::readers::status::{Counters, Names};

/// `SHOW BINARY LOGS` opens every file, so it runs at most this often.
const BINLOG_INTERVAL: Duration = Duration::from_secs(60);

/// The pause after `SHOW BINARY LOGS` hung, as it does on a full disk. MySQL has no time limit for `SHOW`.
const BINLOG_PAUSE: Duration = Duration::from_secs(900);

/// Selects the deadlock count and the history list length from `INNODB_METRICS`. MariaDB exposes both as status
/// variables.
const INNODB_METRICS: &str = "SELECT IF(NAME = 'lock_deadlocks', 'Innodb_deadlocks', 'Innodb_history_list_length') AS variable_name, \
    COUNT AS value FROM information_schema.INNODB_METRICS WHERE NAME IN ('lock_deadlocks', 'trx_rseg_history_len') AND STATUS = 'enabled'";

/// The status variables of one poll.
#[derive(Debug)]
pub(super) struct Variables(Vec<(String, String)>);

impl Variables {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    async fn read(parts: &mut Parts<'_>, totals: &mut Totals) -> Result<Self, Error> {
        let pair = |row: Named| Some((text(&row, "variable_name")?, text(&row, "value").unwrap_or_default()));
        let mut found = Self(rows(parts.conn, "SHOW GLOBAL STATUS").await?.into_iter().filter_map(pair).collect());
        if parts.server.flavor == Flavor::Mysql && found.get("Innodb_deadlocks").is_none() {
            found.0.extend(parts.optional("InnoDB metrics", INNODB_METRICS).await?.into_iter().filter_map(pair));
        }
        if parts.server.has_performance_schema {
            let totals = totals.read(parts).await?;
            let total = |name| Some((format!("statements.{name}"), text(&totals, name)?));
            let names = ["count", "time_s", "errors", "write_errors", "prepared_errors"];
            found.0.extend(names.into_iter().filter_map(total));
            found.0.extend(text(&totals, "read_only").map(|value| ("writes.read_only".to_owned(), value)));
        }
        Ok(found)
    }
}

/// The state that is kept between polls of one server.
#[derive(Debug)]
pub(super) struct Status {
    pub(super) counters: Counters,
    pub(super) totals: Totals,
    current: Option<Variables>,
    /// The value, and when it expires.
    binlog_bytes: (String, Instant),
}

impl Status {
    pub(super) fn new(collector_user: Option<&str>) -> Self {
        Self {
            counters: Counters::new(Names::Mysql),
            totals: Totals::new(collector_user),
            current: None,
            binlog_bytes: (String::new(), Instant::now()),
        }
    }

    /// Starts a new poll.
    pub(super) fn expire(&mut self) {
        self.current = None;
    }

    /// The variables, which are read once per poll. Other tables use them to skip queries that would find nothing new.
    pub(super) async fn current(&mut self, parts: &mut Parts<'_>) -> Result<&Variables, Error> {
        let variables = match self.current.take() {
            Some(variables) => variables,
            None => Variables::read(parts, &mut self.totals).await?,
        };
        Ok(self.current.insert(variables))
    }

    pub(super) async fn read(&mut self, parts: &mut Parts<'_>, servers: &Servers) -> Result<TableSnapshot, Error> {
        if self.binlog_bytes.1 <= Instant::now() {
            // Store the failure in advance, so that it remains if the query hangs and the poll is cancelled.
            self.binlog_bytes = ("unavailable: SHOW BINARY LOGS did not respond".into(), Instant::now() + BINLOG_PAUSE);
            let bytes = binlog_bytes(parts.conn).await;
            self.binlog_bytes.1 = Instant::now() + BINLOG_INTERVAL;
            self.binlog_bytes.0 = match bytes {
                Err(error) if is_refusal(&error) => gaps::refused("unavailable", &error, parts.server).to_string(),
                bytes => bytes?.to_string(),
            };
        }
        let mut variables = self.current(parts).await?.0.clone();
        variables.push(("Binlog_total_bytes".into(), self.binlog_bytes.0.clone()));
        Ok(self.counters.table(variables, servers))
    }
}

async fn binlog_bytes(conn: &mut Conn) -> Result<u64, Error> {
    // Without a binary log, the statement would fail and count among the server's errors.
    if rows(conn, "SELECT 1 FROM DUAL WHERE @@GLOBAL.log_bin").await?.is_empty() {
        return Ok(0);
    }
    Ok(rows(conn, "SHOW BINARY LOGS").await?.iter().filter_map(|file| number(file, "file_size")).sum::<f64>() as u64)
}
