//! Starts a history table's scan: selects its samples and nodes, and chooses between row versions and stored increases.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::{Stream, TryStreamExt, stream};

use super::functions::warn_of_absence;
use super::pruning::Pruning;
use super::request::Request;
use super::samples::omit_delayed;
use super::{files, increases, versions};
use crate::Error;

enum Scanner {
    Versions(Box<versions::Scanner>),
    Increases(Box<increases::scan::Scanner>),
}

pub(crate) fn run(request: Request) -> impl Stream<Item = Result<RecordBatch, Error>> + Send {
    let batches = |scanner: Scanner| {
        stream::try_unfold(scanner, |mut scanner| async move {
            let batch = match &mut scanner {
                Scanner::Versions(scanner) => scanner.next().await?,
                Scanner::Increases(scanner) => scanner.next().await?,
            };
            Ok::<_, Error>(batch.map(|batch| (batch, scanner)))
        })
    };
    stream::once(start(request)).map_ok(batches).try_flatten()
}

async fn start(mut request: Request) -> Result<Scanner, Error> {
    if let Some(present) = &request.table.present {
        request.view = Arc::clone(present);
    }
    let Request { view, table, .. } = &request;
    let pruning = Pruning::new(Arc::clone(&request.schema), request.origins(), request.predicate.as_ref());
    let samples = match &table.samples {
        Some(samples) => samples.clone(),
        None => {
            let mut samples =
                pruning.samples(view.state.history(), unum_dialect::variables::time_zone(&view.session))?;
            if pruning.is_open_ended(view.state.history())? {
                omit_delayed(view, &mut samples, 1);
            }
            warn_of_absence(view.state.history(), &table.name, &samples);
            samples
        }
    };
    request.warn_of_conversions(&samples);
    let store = files::store(view, request.written(&samples)).await?;
    let Some(plan) = increases::scan::Plan::new(&request, &store, &samples).await? else {
        return Ok(Scanner::Versions(Box::new(versions::Scanner::start(request, store, pruning, samples).await?)));
    };
    let nodes = request.nodes(&store, &pruning, &samples, plan.summaries()).await?;
    Ok(Scanner::Increases(Box::new(increases::scan::Scanner::new(request, store, pruning, plan, &nodes))))
}
