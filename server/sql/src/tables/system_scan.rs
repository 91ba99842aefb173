//! Scans a system table in batches, reserving memory as it builds them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::channel::mpsc;
use futures::stream::{self, PollNext};
use futures::{FutureExt, SinkExt, Stream, StreamExt};
use unum_catalog::tables::columnar;
use unum_history::Refused;
use unum_proto::model::{Row, Value, ValueRef};

use super::read_context::{ReadContext, SystemTable};
use super::registry;
use crate::Error;
use crate::exec::batches::{BATCH_BYTES, BATCH_ROWS, BATCHES_IN_FLIGHT};
use crate::exec::shared_memory::Account;
use crate::history::history_error;

/// What a query needs from a system table.
pub(super) struct SystemScan {
    pub(super) view: Arc<ReadContext>,
    pub(super) table: &'static SystemTable,
    /// The positions of the columns to return.
    pub(super) columns: Arc<[usize]>,
    /// The schema of the requested columns.
    pub(super) schema: SchemaRef,
    pub(super) account: Arc<Account>,
    /// The strings that columns must equal, by position. A table may use them to skip rows.
    pub(super) equalities: Vec<(usize, String)>,
}

impl SystemScan {
    pub(super) fn run(self) -> impl Stream<Item = Result<RecordBatch, Error>> + Send {
        // The row iterator borrows from the view, so both live in one future, which runs while the channel is empty.
        let (sender, batches) = mpsc::channel(0);
        let failure = self.produce(sender).into_stream().flat_map(|result| stream::iter(result.err()));
        let failure = failure.map(|refused| Err(history_error(refused)));
        stream::select_with_strategy(failure, batches.map(Ok), |_: &mut ()| PollNext::Left)
    }

    async fn produce(self, mut sender: mpsc::Sender<RecordBatch>) -> Result<(), Refused> {
        let (mut iterator_memory, mut batch_memory) = (self.account.reservation(), self.account.reservation());
        let streamed =
            registry::streamed_rows(self.table, &self.view, &self.columns, &self.equalities, &mut iterator_memory)?;
        // Small tables reserve nothing, so that `SHOW PROCESSLIST` works while memory is exhausted.
        let is_large = streamed.is_some();
        let small = || registry::project(Box::new((self.table.rows)(&self.view).into_iter()), &self.columns);
        let mut rows = streamed.unwrap_or_else(small).peekable();
        loop {
            let (mut pending, mut bytes) = (Vec::new(), 0);
            while pending.len() < BATCH_ROWS
                && bytes < BATCH_BYTES
                && let Some(row) = rows.next()
            {
                self.account.check_running()?;
                bytes += size_of_val(row.as_slice()) + row.iter().map(Value::bytes).sum::<usize>();
                if is_large {
                    batch_memory.grow_to(BATCHES_IN_FLIGHT * bytes)?;
                }
                pending.push(row);
            }
            let is_dropped = sender.send(self.batch(pending)).await.is_err();
            if is_dropped || rows.peek().is_none() {
                return Ok(());
            }
            tokio::task::yield_now().await;
        }
    }

    fn batch(&self, rows: Vec<Row>) -> RecordBatch {
        let columns = self.columns.iter().enumerate().map(|(at, position)| {
            columnar::build(self.table.columns[*position].1, rows.iter().map(|row| ValueRef::from(&row[at])))
        });
        columnar::batch(Arc::clone(&self.schema), columns.collect(), rows.len())
    }
}
