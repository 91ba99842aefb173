//! The background half of a watch: applies a replica's batches to a copy of the result, and fails over.
//!
//! It reads continuously. An unread stream would queue outdated batches, and would use up the flow-control window that
//! it shares with the client's other requests.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch::Sender;
use unum_proto::model::{DiagnosticCode, Query, ResultFooter, ResultHeader};

use crate::Error;
use crate::attempt::{Attempt, Time};
use crate::multiset::Multiset;
use crate::retry::{self, Repeat};
use crate::transport::{Endpoint, Endpoints, RawBatch, Update, WatchStream};

/// The maximum number of rows in a watched result. A replica's own limit is much lower.
const ROWS_MAX: u64 = 1_000_000;

/// The result after a batch.
#[derive(Debug, Clone)]
pub(super) struct Position {
    pub(super) rows: Arc<Multiset>,
    pub(super) header: ResultHeader,
    pub(super) footer: ResultFooter,
    resume_token: String,
}

/// Why a batch cannot be applied.
#[derive(Debug, PartialEq, Eq)]
enum Mismatch {
    Columns,
    Malformed(String),
}

impl Position {
    /// Applies a batch, and verifies the replica's guarantees.
    fn after(previous: Option<&Self>, batch: RawBatch) -> Result<Self, Mismatch> {
        let RawBatch { header, footer, update, resume_token } = batch;
        let malformed = |why: String| Err(Mismatch::Malformed(why));
        if let Some(previous) = previous.filter(|previous| previous.header.revision > header.revision) {
            return malformed(format!(
                "the revision decreased from {} to {}",
                previous.header.revision, header.revision
            ));
        }
        let rows = match (previous, update) {
            (Some(previous), Update::Snapshot(rows) | Update::Changes(rows))
                if !rows.has_columns_of(&previous.rows) =>
            {
                return Err(Mismatch::Columns);
            }
            (_, Update::Snapshot(rows)) => Arc::new(rows),
            (Some(previous), Update::Changes(changes)) => {
                Arc::new(previous.rows.plus(&changes).map_err(|error| Mismatch::Malformed(error.to_string()))?)
            }
            (Some(previous), Update::Unchanged) => Arc::clone(&previous.rows),
            (None, _) => return malformed("the watch did not start with a snapshot".to_owned()),
        };
        if rows.counts().iter().any(|count| *count < 0) {
            return malformed("a batch removes a row that the result does not have".to_owned());
        }
        if rows.total().unsigned_abs() != footer.rows || footer.rows > ROWS_MAX {
            return malformed(format!("the result has {} rows, and the replica reports {}", rows.total(), footer.rows));
        }
        Ok(Self { rows, header, footer, resume_token })
    }
}

/// What is needed to open a stream on any replica.
#[derive(Debug)]
pub(super) struct Follower {
    pub(super) endpoints: Endpoints,
    /// The watched query. Its timeout also limits each failover.
    pub(super) query: Query,
    /// `None` if the query runs on change.
    pub(super) interval: Option<Duration>,
}

impl Follower {
    /// Opens a stream and applies its first batch. `failure` ended the previous stream, and counts as the first
    /// attempt.
    pub(super) async fn connect(
        &self,
        previous: Option<&Position>,
        mut failure: Option<Attempt>,
    ) -> Result<(WatchStream, Position), Error> {
        let resume_token = previous.map_or("", |previous| previous.resume_token.as_str());
        let attempt = |endpoint: Endpoint, time: Time| {
            let failure = failure.take();
            async move {
                failure.map_or(Ok(()), Err)?;
                let request = (&self.query, self.interval);
                let mut stream = WatchStream::open(endpoint, request, resume_token, time).await?;
                let position = advance(&mut stream, previous).await?;
                Ok((stream, position))
            }
        };
        retry::over_endpoints(&self.endpoints, self.query.timeout, Repeat::Read, attempt).await
    }

    /// Publishes the result after each batch, until an error that failover cannot resolve.
    pub(super) async fn run(self: Arc<Self>, mut stream: Option<WatchStream>, latest: Sender<Position>) -> Error {
        loop {
            let previous = latest.borrow().clone();
            let mut failure = None;
            if let Some(mut open) = stream.take() {
                match advance(&mut open, Some(&previous)).await {
                    Ok(position) => {
                        latest.send_replace(position);
                        stream = Some(open);
                        continue;
                    }
                    Err(attempt) => failure = Some(attempt),
                }
            }
            match self.connect(Some(&previous), failure).await {
                Ok((open, position)) => {
                    latest.send_replace(position);
                    stream = Some(open);
                }
                Err(error) => return error,
            }
        }
    }
}

async fn advance(stream: &mut WatchStream, previous: Option<&Position>) -> Result<Position, Attempt> {
    let batch = stream.next().await?;
    Position::after(previous, batch).map_err(|mismatch| match mismatch {
        Mismatch::Columns => {
            let message = "the columns of the watched result changed; start a new watch";
            Attempt::Final(Error::statement(DiagnosticCode::SchemaChanged, message))
        }
        Mismatch::Malformed(why) => stream.malformed(why),
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, RecordBatch};

    use super::*;

    fn rows(column: &str, values: &[i64], counts: &[i64]) -> Multiset {
        let values: ArrayRef = Arc::new(Int64Array::from(values.to_vec()));
        let batch = RecordBatch::try_from_iter([(column, values)]).unwrap();
        Multiset::new(&batch.schema(), &[batch], counts).unwrap()
    }

    fn batch(revision: u64, rows: u64, update: Update) -> RawBatch {
        let header = ResultHeader { revision, replica: 1.into(), nodes_up: 0, nodes_total: 0 };
        let footer = ResultFooter { rows, ..ResultFooter::default() };
        RawBatch { header, footer, update, resume_token: String::new() }
    }

    #[test]
    fn watch_batches_inconsistent_with_the_previous_result_are_rejected() {
        let first = Position::after(None, batch(5, 2, Update::Snapshot(rows("a", &[1], &[2])))).unwrap();
        let second = Position::after(Some(&first), batch(5, 1, Update::Changes(rows("a", &[1, 2], &[-2, 1])))).unwrap();
        assert_eq!(second.rows.rows(), rows("a", &[2], &[1]).rows());
        for (previous, batch, expected) in [
            (None, batch(5, 0, Update::Unchanged), "did not start with a snapshot"),
            (Some(&first), batch(4, 2, Update::Unchanged), "decreased from 5 to 4"),
            (Some(&first), batch(6, 3, Update::Unchanged), "has 2 rows"),
            (Some(&first), batch(6, 1, Update::Changes(rows("a", &[2], &[-1]))), "removes a row"),
            (None, batch(6, 1 << 40, Update::Snapshot(rows("a", &[2], &[1 << 40]))), "has 1099511627776 rows"),
            (Some(&first), batch(6, 2, Update::Snapshot(rows("b", &[1], &[2]))), "Columns"),
        ] {
            let mismatch = format!("{:?}", Position::after(previous, batch).unwrap_err());
            assert!(mismatch.contains(expected), "{mismatch}");
        }
    }
}
