//! Watch workload: records every batch of a watch over both register tables.

use std::time::Duration;

use unum_client::{Error, WatchBatch};

use super::context::{Context, Endpoints, FIRST_REMOVABLE, failed};
use crate::op_log::{Action, Operation, Outcome, RowChange};

const INTERVAL: Duration = Duration::from_millis(100);

/// The longest pause of a watcher that falls behind, so that the SDK merges batches.
const LAG_MAX: Duration = Duration::from_millis(300);

/// The longest wait for a batch before checking whether to stop. The timeout also cancels pending calls during
/// failovers.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(250);

/// A push writes the same row to both tables, so every row of the result has two copies.
pub(super) fn statement() -> String {
    let select = |table| format!("SELECT owner, value FROM cluster_register_{table} WHERE owner < {FIRST_REMOVABLE}");
    format!("{} UNION ALL {}", select("a"), select("b"))
}

/// Watches until the workload stops. After an error it resumes the same watch, unless the cluster was recreated.
pub(super) async fn run(endpoints: Endpoints, mut context: Context) {
    let sql = statement();
    let mut client = endpoints.client();
    while context.next_iteration().await {
        if context.is_new_cluster() {
            client = endpoints.client();
        }
        let begin_us = context.recorder.now_us();
        let mut watch = match client.watch_with(&sql, [], INTERVAL).await {
            Ok(watch) => watch,
            Err(error) => {
                record(&context, begin_us, Err(error));
                tokio::time::sleep(INTERVAL).await;
                continue;
            }
        };
        while context.next_iteration().await {
            if context.is_new_cluster() {
                client = endpoints.client();
                break;
            }
            context.maybe_sleep(LAG_MAX).await;
            if let Ok(batch) = tokio::time::timeout(WAIT_MAX, watch.next()).await {
                record(&context, begin_us, batch);
            }
        }
    }
}

fn record(context: &Context, begin_us: u64, batch: Result<WatchBatch, Error>) {
    let (changes, outcome) = match batch.and_then(|batch| Ok((changes(&batch)?, batch.revision))) {
        Ok((changes, revision)) => (changes, Outcome::Done { end_us: context.recorder.now_us(), revision }),
        Err(error) => (Vec::new(), failed(&context.recorder, &error)),
    };
    context.recorder.add(Operation { client: context.client, begin_us, action: Action::Watch { changes }, outcome });
}

fn changes(batch: &WatchBatch) -> Result<Vec<RowChange>, Error> {
    let mut changes = Vec::new();
    for (count, row) in batch.changes() {
        let node = u32::try_from(row.get::<u64>("owner")?).unwrap_or(u32::MAX);
        changes.push(RowChange { node, value: row.get("value")?, count });
    }
    Ok(changes)
}
