//! Asynchronous access to the replica's history files. Reads run on blocking threads, except in background analyses.

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;
use unum_catalog::access::TableVisibility;
use unum_catalog::history::Sample;
use unum_history::{NodeFilter, NodeHistory, SampleRef, Scan, Store};
use unum_proto::model::{NodeKey, TableName};

use crate::Error;
use crate::exec::shared_memory::Account;
use crate::history::history_error;
use crate::tables::read_context::ReadContext;

/// The replica's store, once the samples that it is still writing are on disk.
pub(super) async fn store(view: &ReadContext, samples: &[Sample]) -> Result<Store, Error> {
    let store = view.live.history().ok_or_else(|| Error::unavailable("this replica stores no history"))?;
    if samples.iter().rev().any(|sample| !sample.is_summarized && !store.has(sample.into())) {
        view.live.wait_for_history(view.state.revision).await;
    }
    Ok(store)
}

pub(super) fn references<'a>(samples: impl IntoIterator<Item = &'a Sample>) -> Vec<SampleRef> {
    samples.into_iter().map(SampleRef::from).collect()
}

/// The nodes whose rows of a table the reader may see.
pub(super) fn permitted_nodes(view: &ReadContext, table: &TableName) -> NodeFilter {
    let rights = view.rights().clone();
    match rights.seen(table.as_str()) {
        TableVisibility::Configured => Some(Arc::new(move |node: &NodeKey| rights.configures(node))),
        TableVisibility::All | TableVisibility::Columns => None,
        TableVisibility::Nothing => only(Vec::new()),
    }
}

/// A filter for these nodes, which must be sorted.
pub(super) fn only(nodes: Vec<NodeKey>) -> NodeFilter {
    Some(Arc::new(move |node: &NodeKey| nodes.binary_search(node).is_ok()))
}

/// Runs `work` on a blocking thread once the query's user has a permit, unless the query has ended by then.
pub(super) async fn blocking<T: Send + 'static>(
    account: &Arc<Account>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if account.reads_files_inline() {
        account.check_running().map_err(history_error)?;
        return Ok(work());
    }
    let (permits, account) = (account.file_reads(), Arc::clone(account));
    let run = move |permit: OwnedSemaphorePermit| async move {
        account.check_running().map_err(history_error)?;
        let work = move || {
            let _permit = permit;
            work()
        };
        tokio::task::spawn_blocking(work).await.map_err(failed)
    };
    if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
        return run(permit).await;
    }
    // Use a separate task: a query that waits for a slow client is not polled, and would hold an unused permit.
    tokio::spawn(async move { run(permits.acquire_owned().await.map_err(failed)?).await }).await.map_err(failed)?
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Internal(format!("reading history failed: {error}"))
}

/// The next item of a scan. Leaves `None` in `scan` at its end.
pub(super) async fn next(account: &Arc<Account>, scan: &mut Option<Scan>) -> Result<Option<NodeHistory>, Error> {
    let Some(mut running) = scan.take() else { return Ok(None) };
    let (item, running) = blocking(account, move || (running.next(), running)).await?;
    let item = item.transpose().map_err(history_error)?;
    *scan = item.is_some().then_some(running);
    Ok(item)
}
