//! The renderer's node. It pushes in the background, so that a slow cluster never delays the removal of a backend.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use unum_agent::runtime::lease::release;
use unum_agent::runtime::push_loop::ttl_of;
use unum_sdk::{DataType, Error, Invalid, Publisher, Table, TableName, TableRefusal, Value};

use super::routes::RowSet;

/// The rule `render_failing` fires while this table is stale.
pub(super) const FILE_TABLE: &str = "rendered_file";

const FILE_COLUMNS: &[(&str, DataType, &str)] = &[
    ("path", DataType::Text, "Path of the file"),
    ("row_count", DataType::UInt64, "Rows of the result that are in the file"),
    ("skipped_count", DataType::UInt64, "Rows that were left out because of their values"),
    ("skipped_example", DataType::Text, "One of those rows, and the cause"),
];

const INTERVAL: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) fn ttl() -> Duration {
    ttl_of(INTERVAL)
}

/// The file that is in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct InForce {
    pub(super) row_count: usize,
    pub(super) skipped_count: usize,
    pub(super) skipped_example: Option<String>,
}

#[derive(Debug, Clone, Default)]
struct Report {
    /// It increases with each change of `routes`.
    number: u64,
    routes: Option<Arc<RowSet>>,
    file: Option<Result<InForce, String>>,
}

/// The number of the last report that was pushed, and the first revision with its routes.
type Receipt = Option<(u64, Result<u64, String>)>;

/// The renderer's side of the task that pushes.
#[derive(Debug)]
pub(super) struct Reporter {
    reports: watch::Sender<Report>,
    receipts: watch::Receiver<Receipt>,
}

/// The task that pushes.
#[derive(Debug)]
pub(super) struct Reporting {
    failure: oneshot::Receiver<Error>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Reporter {
    pub(super) fn start(publisher: Publisher, routes_name: Option<TableName>, path: &Path) -> (Self, Reporting) {
        let ((reports, reported), (receipt, receipts)) = (watch::channel(Report::default()), watch::channel(None));
        let ((fail, failure), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
        let path = std::path::absolute(path).as_deref().unwrap_or(path).display().to_string();
        let mut pusher = Pusher { publisher, path, routes_name, columns: Vec::new(), routes: None };
        let task = tokio::spawn(async move {
            tokio::select! {
                // Sending fails only if the command is stopping anyway.
                error = pusher.run(reported, &receipt) => drop(fail.send(error)),
                _ = stopped => {}
            }
            release(&mut pusher.publisher).await;
        });
        (Self { reports, receipts }, Reporting { failure, stop, task })
    }

    /// Reports the file in force, or why the latest result is not.
    pub(super) fn set_file(&self, file: Result<InForce, String>) {
        let file = Some(file);
        self.reports.send_if_modified(|report| std::mem::replace(&mut report.file, file) != report.file);
    }

    pub(super) fn set_routes(&self, routes: Arc<RowSet>) {
        self.reports.send_if_modified(|report| {
            let differs = report.routes.as_ref() != Some(&routes);
            if differs {
                (report.number, report.routes) = (report.number + 1, Some(routes));
            }
            differs
        });
    }

    /// Waits until the latest routes were pushed, and returns their revision.
    pub(super) async fn routes_revision(&mut self) -> Result<u64, String> {
        let number = self.reports.borrow().number;
        let receipt = self.receipts.wait_for(|receipt| receipt.as_ref().is_some_and(|(pushed, _)| *pushed == number));
        let receipt = receipt.await.ok().and_then(|receipt| receipt.clone());
        receipt.map_or(Err("the node has stopped".into()), |(_, outcome)| outcome)
    }
}

impl Reporting {
    /// Waits until the node cannot continue.
    pub(super) async fn failure(&mut self) -> Error {
        (&mut self.failure).await.unwrap_or_else(|_| Error::Refused("internal error: the node's task panicked".into()))
    }

    /// Releases the lease. The rows stay, because the program keeps its file.
    pub(super) async fn stop(self) {
        drop(self.stop);
        // `failure` has reported any panic.
        let _ = self.task.await;
    }
}

/// An empty table with these columns. They are all text, so that any renderers can share a table.
pub(super) fn routes_table(name: &TableName, columns: &[String]) -> Result<Table, Invalid> {
    Table::new(name.as_str(), &Vec::from_iter(columns.iter().map(|column| (column.as_str(), DataType::Text, ""))))
}

struct Pusher {
    publisher: Publisher,
    path: String,
    routes_name: Option<TableName>,
    /// The columns of all routes so far.
    columns: Vec<String>,
    /// The table of the report with this number.
    routes: Option<(u64, Table)>,
}

impl Pusher {
    /// Returns only an error that a retry cannot cure.
    async fn run(&mut self, mut reports: watch::Receiver<Report>, receipts: &watch::Sender<Receipt>) -> Error {
        let (mut has_pushed, mut was_failing) = (false, false);
        loop {
            let report = reports.borrow_and_update().clone();
            let pushed = self.push(&report).await;
            // With a later revision of the same routes, a renderer that is waiting for one might never catch up.
            if !matches!(*receipts.borrow(), Some((number, Ok(_))) if number == report.number) {
                receipts.send_replace(Some((report.number, pushed.as_ref().copied().map_err(Error::to_string))));
            }

            let pause = if pushed.is_ok() { INTERVAL.mul_f64(self.publisher.pace()) } else { RETRY_PAUSE };
            let was_already_failing = std::mem::replace(&mut was_failing, pushed.is_err());
            match pushed {
                Ok(_) => has_pushed = true,
                Err(error @ Error::OtherCluster(_)) => return error,
                Err(error @ Error::NotPermitted(_)) if !has_pushed => return error,
                Err(error) if self.publisher.has_lost_lease() => return error,
                Err(error) if !was_already_failing => tracing::warn!(%error, "cannot push; retrying"),
                Err(_) => {}
            }

            // Somebody waits for a changed report.
            let has_changed = tokio::select! {
                Ok(()) = reports.changed() => true,
                () = tokio::time::sleep(pause) => false,
            };
            self.publisher.set_urgent(has_changed);
        }
    }

    /// Returns the revision, or an error if the routes were rejected.
    async fn push(&mut self, report: &Report) -> Result<u64, Error> {
        let (mut tables, mut problems) = (Vec::new(), Vec::new());
        match &report.file {
            Some(Ok(file)) => tables.push(self.file_table(file)?.snapshot()),
            Some(Err(why)) => problems.push(TableRefusal::stale(FILE_TABLE, why)),
            None => {}
        }
        let routes = self.routes_table(report).map(|table| tables.extend(table.map(Table::snapshot)));

        self.publisher.leave_out(problems);
        let ack = self.publisher.push(tables).await?;
        routes?;
        let is_of_routes = |table: &str| self.routes_name.as_ref().is_some_and(|name| name.as_str() == table);
        match ack.refused.into_iter().find(|refusal| is_of_routes(&refusal.table)) {
            Some(refusal) => Err(Error::Refused(refusal.why)),
            None => Ok(ack.revision),
        }
    }

    fn file_table(&self, file: &InForce) -> Result<Table, Invalid> {
        Ok(Table::new(FILE_TABLE, FILE_COLUMNS)?.row([
            self.path.as_str().into(),
            Value::UInt64(file.row_count as u64),
            Value::UInt64(file.skipped_count as u64),
            file.skipped_example.clone().map_or(Value::Null, Value::from),
        ]))
    }

    /// Returns `None` while no column is known.
    fn routes_table(&mut self, report: &Report) -> Result<Option<Table>, Invalid> {
        let (Some(name), Some(routes)) = (&self.routes_name, &report.routes) else { return Ok(None) };
        if let Some((_, table)) = self.routes.as_ref().filter(|(number, _)| *number == report.number) {
            return Ok(Some(table.clone()));
        }

        // In a stable order, a push sends only the difference.
        let mut rows = Vec::from_iter(routes.iter());
        rows.sort_unstable_by_key(|row| row.digest);

        // The rows of the previous process can have other columns. Columns stay, so that an empty table has some.
        for (column, _) in rows.iter().flat_map(|row| row.cells()) {
            if !self.columns.contains(column) {
                self.columns.push(column.clone());
            }
        }
        if self.columns.is_empty() {
            return Ok(None);
        }

        let mut table = routes_table(name, &self.columns)?;
        for row in rows {
            table = table.row(self.columns.iter().map(|column| text(row.get(column))));
        }
        Ok(Some(self.routes.insert((report.number, table)).1.clone()))
    }
}

fn text(value: Option<&Json>) -> Value {
    match value {
        None | Some(Json::Null) => Value::Null,
        Some(Json::String(text)) => text.as_str().into(),
        // As SQL shows it, so that a condition on the column works.
        Some(Json::Bool(value)) => u8::from(*value).to_string().into(),
        Some(other) => other.to_string().into(),
    }
}
