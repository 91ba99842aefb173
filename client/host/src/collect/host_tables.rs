//! Collection and push schedule of the host tables.
//!
//! `node_info`, `load` and `processes` change constantly and are read every time, unless the process list is paced.
//! `hardware` and `systeminfo` rarely change: they are read once a minute and sent until a push that contains them is
//! acknowledged. After that they are sent on change, and every ten minutes in case the catalog was restored to an
//! earlier state.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use unum_proto::model::{Invalid, NodeDescription, Row, TableSnapshot, Value};
use unum_proto::schemas::PublishedTable;
use unum_sdk::Table;

use super::disk_space::Spaces;
use super::host;
use super::reader::{Busiest, HostReader, HostRequest, HostResponse, ProcessReader, Tables, Wanted};
use super::tables::{hardware, load, processes, systeminfo};
use crate::process::scan_pause;
use crate::subprocess::{Helper, HelperError, Program};

/// Read interval for tables that rarely change.
const STATIC_READ_INTERVAL: Duration = Duration::from_secs(60);

/// Unchanged tables are resent at this interval.
const STATIC_SEND_INTERVAL: Duration = Duration::from_secs(600);

/// Timeout for reading the host. Mounts have their own.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Default number of processes that an agent publishes.
pub const PROCESSES_DEFAULT: usize = 50;

/// Maximum number of published processes, chosen so that full-length command lines still fit in one push.
pub const PROCESSES_MAX: usize = 300;

/// Collects the host tables that an agent publishes. Rates cover the time since the previous call, so reuse one
/// instance.
///
/// Reads that can block forever run in child processes, so every call returns within seconds.
#[derive(Debug)]
pub struct HostTables {
    host: Helper<HostReader>,
    processes: Helper<ProcessReader>,
    spaces: Spaces,
    busiest: Busiest,
    paces_processes: bool,
    processes_read: Option<Instant>,
    /// Why the last read of `processes` failed.
    processes_error: Option<String>,
    whole: bool,
    started_at_us: i64,
    statics: [Static; 2],
    statics_read: Option<Instant>,
}

/// The result of one collection.
#[derive(Debug)]
pub struct Collected {
    /// The tables that are due to be pushed.
    pub tables: Vec<TableSnapshot>,
    /// Read errors. Each message stays identical while its fault lasts.
    pub unread: Vec<String>,
}

/// A table that rarely changes.
#[derive(Debug)]
struct Static {
    table: PublishedTable,
    /// `None` until the first read.
    rows: Option<Vec<Row>>,
    /// When the cluster last acknowledged these rows.
    acknowledged: Option<Instant>,
    /// Whether the last collection included this table.
    collected: bool,
}

impl HostTables {
    /// Creates a collector that reports up to `processes` processes; 0 leaves that table empty. Rates are measured from
    /// the first call.
    pub fn new(program: &Program, processes: usize) -> Self {
        let empty = |table| Static { table, rows: None, acknowledged: None, collected: false };
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            host: Helper::new(program),
            processes: Helper::new(program),
            spaces: Spaces::new(program),
            busiest: Busiest { most: processes.min(PROCESSES_MAX), command_lines: false },
            paces_processes: false,
            processes_read: None,
            processes_error: None,
            whole: false,
            started_at_us: started.as_micros().try_into().unwrap_or(i64::MAX),
            statics: [empty(hardware::TABLE), empty(systeminfo::TABLE)],
            statics_read: None,
        }
    }

    /// Makes `node_info` describe the whole host, ignoring this process's cgroup limits.
    #[must_use]
    pub fn of_whole_host(self) -> Self {
        Self { whole: true, ..self }
    }

    /// Adds command lines to `processes`. Only recognizable secrets are masked.
    #[must_use]
    pub fn with_command_lines(mut self) -> Self {
        self.busiest.command_lines = true;
        self
    }

    /// Collects `processes` less often on a host with more than 100 processes, to bound the cost of listing them.
    #[must_use]
    pub fn with_paced_processes(self) -> Self {
        Self { paces_processes: true, ..self }
    }

    /// Collects the tables that are due for `node`.
    ///
    /// # Errors
    /// Fails if the data exceeds the table limits, which would be a bug.
    pub async fn collect(&mut self, node: &NodeDescription) -> Result<Collected, Invalid> {
        let all = self.statics_read.is_none_or(|read| read.elapsed() >= STATIC_READ_INTERVAL);
        let wanted = if all { Wanted::All } else { Wanted::Moving };
        if all {
            // Set before the read, so that after a timeout the next round reads only the fast-changing tables.
            self.statics_read = Some(Instant::now());
        }
        let mut unread = Vec::new();
        let read = self.read(node, wanted, &mut unread).await;
        let pause = if self.paces_processes { scan_pause(process_count(&read.info)) } else { Duration::ZERO };
        let mut tables = vec![snapshot(&host::TABLE, vec![read.info])?];
        if let Some(rows) = read.load {
            tables.push(snapshot(&load::TABLE, rows)?);
        }
        if self.processes_read.is_none_or(|at| at.elapsed() >= pause) {
            let rows = self.busiest().await;
            // Pause after a failure too. On an overloaded host, each attempt scans until its timeout.
            self.processes_read = Some(Instant::now());
            self.processes_error = rows.as_ref().err().map(|silence| format!("processes: {silence}"));
            if let Ok(rows) = rows {
                tables.push(snapshot(&processes::TABLE, rows)?);
            }
        }
        unread.extend(self.processes_error.clone());
        if let (Some(hardware), Some(systeminfo)) = (read.hardware, read.systeminfo) {
            self.statics[0].update(hardware);
            self.statics[1].update(systeminfo);
        }
        for table in &mut self.statics {
            let due = table.due().cloned();
            table.collected = due.is_some();
            if let Some(rows) = due {
                tables.push(snapshot(&table.table, rows)?);
            }
        }
        Ok(Collected { tables, unread })
    }

    /// Collects only `node_info`, and returns it with any read errors.
    ///
    /// # Errors
    /// See [`HostTables::collect`].
    pub async fn collect_info(&mut self, node: &NodeDescription) -> Result<(TableSnapshot, Vec<String>), Invalid> {
        let mut unread = Vec::new();
        let read = self.read(node, Wanted::Info, &mut unread).await;
        Ok((snapshot(&host::TABLE, vec![read.info])?, unread))
    }

    /// Marks the last collection as committed. Until then, unchanged tables are sent again.
    pub fn acknowledged(&mut self) {
        for table in &mut self.statics {
            if std::mem::take(&mut table.collected) {
                table.acknowledged = Some(Instant::now());
            }
        }
    }

    /// Reads all wanted tables except `processes`. Returns only the host's identity if the helper does not respond.
    async fn read(&mut self, node: &NodeDescription, wanted: Wanted, unread: &mut Vec<String>) -> Tables {
        match self.ask(node, wanted, unread).await {
            Ok(tables) => {
                unread.extend(tables.cut.iter().cloned());
                tables
            }
            Err(silence) => {
                unread.push(format!("host: {silence}"));
                let info = host::unread(node, self.started_at_us);
                Tables { info, load: None, hardware: None, systeminfo: None, cut: Vec::new() }
            }
        }
    }

    async fn ask(
        &mut self,
        node: &NodeDescription,
        wanted: Wanted,
        unread: &mut Vec<String>,
    ) -> Result<Tables, HelperError> {
        let mounts = match self.host.ask(&HostRequest::Mounts, RESPONSE_TIMEOUT).await? {
            HostResponse::Mounts(mounts) => mounts,
            HostResponse::Tables(_) => return Err(other_answer()),
        };
        let mut round = self.spaces.ask(mounts).await;
        unread.append(&mut round.unread);
        let (node, started_at_us, whole) = (node.clone(), self.started_at_us, self.whole);
        let question = HostRequest::Tables { node, started_at_us, whole, spaces: round.spaces, wanted };
        match self.host.ask(&question, RESPONSE_TIMEOUT).await? {
            HostResponse::Tables(tables) => Ok(tables),
            HostResponse::Mounts(_) => Err(other_answer()),
        }
    }

    async fn busiest(&mut self) -> Result<Vec<Row>, HelperError> {
        match self.busiest.most {
            0 => Ok(Vec::new()),
            _ => self.processes.ask(&self.busiest, RESPONSE_TIMEOUT).await,
        }
    }
}

/// The number of processes according to a row of `node_info`, or 0 if it is unknown.
fn process_count(info: &[Value]) -> u64 {
    match host::TABLE.columns.iter().zip(info).find(|((name, ..), _)| *name == "processes") {
        Some((_, Value::UInt64(count))) => *count,
        _ => 0,
    }
}

fn other_answer() -> HelperError {
    HelperError::Fails("the helper process sent an unexpected reply".into())
}

impl Static {
    fn update(&mut self, rows: Vec<Row>) {
        if self.rows.as_ref() != Some(&rows) {
            (self.rows, self.acknowledged) = (Some(rows), None);
        }
    }

    /// Returns the rows if they need to be sent.
    fn due(&self) -> Option<&Vec<Row>> {
        self.rows.as_ref().filter(|_| self.acknowledged.is_none_or(|at| at.elapsed() >= STATIC_SEND_INTERVAL))
    }
}

fn snapshot(table: &PublishedTable, rows: Vec<Row>) -> Result<TableSnapshot, Invalid> {
    let table = Table::new(table.name, table.columns)?;
    Ok(rows.into_iter().fold(table, Table::row).snapshot())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collect::PUBLISHED_TABLES;

    #[test]
    fn static_table_is_collected_until_acknowledged_and_again_after_a_change() {
        let mut table = Static { table: hardware::TABLE, rows: None, acknowledged: None, collected: false };
        assert_eq!(table.due(), None, "the table has not been collected");
        table.update(vec![vec!["a".into()]]);
        assert!(table.due().is_some());
        table.acknowledged = Some(Instant::now());
        table.update(vec![vec!["a".into()]]);
        assert_eq!(table.due(), None);
        table.update(Vec::new());
        assert!(table.due().is_some());
    }

    #[test]
    fn every_published_table_has_a_schema() {
        for table in PUBLISHED_TABLES {
            Table::new(table.name, table.columns).unwrap();
            assert!(!table.comment.is_empty() && table.columns.iter().all(|(_, _, comment)| !comment.is_empty()));
        }
    }
}
