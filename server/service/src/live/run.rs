//! One run of a feed's statement. It is an ordinary query of one member, on the state that the hub chose.

use std::sync::Arc;

use arrow::array::RecordBatch;
use tokio_util::sync::CancellationToken;
use unum_catalog::State;
use unum_proto::model::Query;
use unum_sql::tables::tracking::{Audience, Inputs, Trace};

use super::encoding::Summary;
use super::quota::Quota;
use super::version::Version;
use super::{Error, inline_if_small, result};
use crate::auth::principal::Requester;
use crate::cpu_time::CpuMeter;
use crate::query::{self, QueryService};

pub(super) type FeedId = u64;

#[derive(Debug)]
pub(super) struct Run {
    pub(super) feed: FeedId,
    pub(super) query: Query,
    pub(super) requester: Requester,
    pub(super) owner: Arc<str>,
    pub(super) state: Arc<State>,
    pub(super) previous: Option<Arc<Version>>,
    pub(super) cpu: CpuMeter,
    /// Cancelled when the feed has no members left, or must wait for its turn.
    pub(super) abandoned: CancellationToken,
}

#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) inputs: Inputs,
    pub(super) version: Result<Arc<Version>, Error>,
}

impl Run {
    pub(super) async fn execute(self, queries: Arc<QueryService>, memory: Arc<Quota>) -> Outcome {
        metrics::counter!("unum_live_runs_total").increment(1);
        let trace = Trace::default();
        let abandoned = self.abandoned.clone();
        let version = abandoned.run_until_cancelled(self.version(&queries, memory, &trace)).await;
        let version = version.unwrap_or_else(|| Err(query::Error::Gone.into()));
        let mut inputs = trace.take();
        // A denial names its user, and is audited for that user.
        if matches!(&version, Err(Error::Query(error)) if error.is_denied()) {
            inputs.restrict_to(Audience::User);
        }
        Outcome { inputs, version }
    }

    async fn version(self, queries: &QueryService, memory: Arc<Quota>, trace: &Trace) -> Result<Arc<Version>, Error> {
        let Self { query, requester, owner, state, previous, cpu, .. } = self;
        let (head, mut parts) = queries.execute_traced(query, requester, &cpu, state, trace).await?.head().await?;
        let (batches, footer) = result::collect(&mut parts).await?;
        let summary = Summary { header: head.header, footer };
        drop(parts);
        let previous_bytes = previous.as_ref().map_or(0, |previous| previous.memory.amount);
        let bytes = previous_bytes.max(batches.iter().map(RecordBatch::get_array_memory_size).sum());
        let admit = move |bytes| memory.reserve(&owner, bytes);
        let compare = move || Version::after(previous, (&head.schema, &batches), summary, &admit);
        inline_if_small(bytes, move || cpu.measure(compare)).await
    }
}
