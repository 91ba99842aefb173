//! Watches: streams of the changes of a query's result.

mod follower;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use tokio::sync::watch::{self, Receiver};
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::{Query, Value};

use self::follower::{Follower, Position};
use crate::multiset::Multiset;
use crate::session::Session;
use crate::transport::WatchStream;
use crate::{Client, Error, QueryResult, Row};

/// The changes of a query's result, from [`Client::watch`]. Dropping it ends the watch.
///
/// Applying every batch to an empty result gives the query's result at the last batch's revision. Revisions never
/// decrease, also across failover. Intermediate states may be skipped.
#[derive(Debug)]
pub struct Watch {
    follower: Arc<Follower>,
    session: Session,
    latest: Receiver<Position>,
    /// `None` after an error.
    task: Option<AbortOnDropHandle<Error>>,
    /// The sum of the batches returned so far.
    delivered: Arc<Multiset>,
}

/// The changes since the previous batch, to be applied together.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct WatchBatch {
    /// The revision of the result after this batch.
    pub revision: u64,
    /// The rows that were added or removed, each once. The node counts and warnings are those of the whole result.
    pub rows: QueryResult,
    /// For each row, the number of copies that were added, or removed if negative.
    pub counts: Vec<i64>,
    position: Position,
}

impl Client {
    /// Watches a `SELECT`, which a replica reruns at most once a second. The first batch is linearizable. Each run has the
    /// client's timeout, and the SQL session as it is now.
    ///
    /// # Errors
    /// Those of [`Client::query`]. The error is [`Error::Statement`] if the statement is not a `SELECT`, reads the
    /// history or has too large a result.
    pub async fn watch(&self, sql: &str) -> Result<Watch, Error> {
        self.watch_with(sql, [], Watch::DEFAULT_INTERVAL).await
    }

    /// Like [`Client::watch`], with values for the `?` placeholders and an interval from 100 ms to one minute.
    ///
    /// # Errors
    /// Those of [`Client::watch`], and [`Error::Statement`] if the interval is out of range.
    pub async fn watch_with(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
        interval: Duration,
    ) -> Result<Watch, Error> {
        self.open_watch(sql, parameters.into_iter().collect(), Some(interval)).await
    }

    /// Like [`Client::watch_with`], but the query runs as soon as its inputs change.
    ///
    /// # Errors
    /// Those of [`Client::watch`].
    pub async fn watch_on_change(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Result<Watch, Error> {
        self.open_watch(sql, parameters.into_iter().collect(), None).await
    }

    async fn open_watch(&self, sql: &str, parameters: Vec<Value>, interval: Option<Duration>) -> Result<Watch, Error> {
        let query = self.statement(sql, parameters, self.sql_session())?;
        let query = Query { timeout: self.timeout, ..query };
        let follower = Arc::new(Follower { endpoints: self.endpoints.for_watch(), query, interval });
        let (stream, position) = follower.connect(None, None).await?;
        let delivered = Arc::new(position.rows.cleared());
        let (mut latest, task) = spawn(&follower, Some(stream), position);
        latest.mark_changed();
        Ok(Watch { follower, session: self.session.clone(), latest, task: Some(task), delivered })
    }
}

fn spawn(
    follower: &Arc<Follower>,
    stream: Option<WatchStream>,
    position: Position,
) -> (Receiver<Position>, AbortOnDropHandle<Error>) {
    let (sender, latest) = watch::channel(position);
    (latest, AbortOnDropHandle::new(tokio::spawn(Arc::clone(follower).run(stream, sender))))
}

fn protocol_error(why: impl ToString) -> Error {
    Error::Protocol(why.to_string())
}

impl Watch {
    /// The shortest time between runs for [`Client::watch`].
    pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

    /// Waits for the next batch. The first adds the whole result. A batch without changes confirms that the result is
    /// still current. If several runs have finished since the last call, one batch has all their changes.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Those of [`Client::watch`], for example if no replica has a quorum within the client's timeout, access was
    /// revoked or the watch was killed. The code is `SchemaChanged` if the result's columns changed. Calling this method again tries to resume after the last batch.
    pub async fn next(&mut self) -> Result<WatchBatch, Error> {
        let task = self.task.get_or_insert_with(|| {
            let position = self.latest.borrow().clone();
            let (latest, task) = spawn(&self.follower, None, position);
            self.latest = latest;
            task
        });
        // If the background task has ended, return its error instead of an undelivered batch, which may be stale.
        if self.latest.changed().await.is_err() || self.latest.has_changed().is_err() {
            let error = task.await.unwrap_or_else(protocol_error);
            self.task = None;
            return Err(error);
        }
        let position = self.latest.borrow_and_update().clone();
        let changes = match Arc::ptr_eq(&self.delivered, &position.rows) {
            true => position.rows.cleared(),
            false => self.delivered.changes_to(&position.rows).map_err(protocol_error)?,
        };
        self.delivered = Arc::clone(&position.rows);
        let revision = position.header.revision;
        self.session.observe(revision);
        let rows = result_of(&position, changes.rows().clone());
        Ok(WatchBatch { revision, rows, counts: changes.counts().to_vec(), position })
    }
}

fn result_of(position: &Position, rows: RecordBatch) -> QueryResult {
    QueryResult::from_batch(position.header, position.footer.clone(), rows)
}

impl WatchBatch {
    /// Iterates over the changed rows with their counts. An update is a removal and an addition.
    pub fn changes(&self) -> impl Iterator<Item = (i64, Row<'_>)> {
        self.counts.iter().copied().zip(self.rows.rows())
    }

    /// Returns the number of rows in the whole result.
    pub fn result_row_count(&self) -> u64 {
        self.position.footer.rows
    }

    /// Returns the whole result at this batch's revision, in no particular order.
    ///
    /// # Errors
    /// [`Error::Protocol`] if the replica sent a result that is too large for Arrow.
    pub fn result(&self) -> Result<QueryResult, Error> {
        Ok(result_of(&self.position, self.position.rows.expanded().map_err(protocol_error)?))
    }
}
