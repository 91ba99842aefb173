//! One poll of a source. A slow table does not keep the other tables from being published.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use tokio_util::sync::CancellationToken;
use unum_host::Program;
use unum_proto::schemas::evidence::{PLANS, SESSION_ACTIVITY};
use unum_proto::schemas::workload::SESSION_SAMPLES;
use unum_sdk::{DiagnosticCode, NodeKey, TableSnapshot};

use crate::engines::Engine;
use crate::readers::budget::{self, Budget};
use crate::readers::context::{Context, Progress};
use crate::source::{Cause, Missing, Reading, Source, SourceError, SourceSpec, TableSelection, URGENT};

/// How often a running poll publishes the tables that it has finished reading. A poll that completes within this time
/// results in a single push.
const PART_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Poll {
    pub reading: Reading,
    /// The table at which the poll timed out.
    pub interrupted_at: Option<&'static str>,
    /// Tables that failed after using much of the timeout.
    pub slow: Vec<&'static str>,
}

#[derive(Debug)]
pub(super) enum Abort {
    Timeout(Duration),
    Panic,
}

impl std::fmt::Display for Abort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Timeout(timeout) => write!(f, "no answer within {}", humantime::format_duration(*timeout)),
            Self::Panic => f.write_str("internal error: the source panicked; see the agent's log"),
        }
    }
}

impl From<Abort> for SourceError {
    fn from(abort: Abort) -> Self {
        Self::new(if matches!(abort, Abort::Timeout(_)) { Cause::Timeout } else { Cause::Own }, abort.to_string())
    }
}

/// Runs `call` with the source's timeout, and catches panics. After a timeout or a panic, the source uses a new
/// connection.
pub(super) async fn supervised<T>(source: &Numbered, call: impl Future<Output = T>) -> Result<T, Abort> {
    let result = tokio::time::timeout(source.spec.timeout, AssertUnwindSafe(call).catch_unwind()).await;
    result.map_err(|_| Abort::Timeout(source.spec.timeout))?.map_err(|_| Abort::Panic)
}

/// Polls once. A timeout is a failure only if no table was read before it.
pub(super) async fn run(source: &Numbered, wanted: &TableSelection) -> Result<Poll, SourceError> {
    let read = budget::measured(supervised(source, source.source.read(wanted)));
    let ((result, requests), Progress { mut reading, begun }) = source.context.observe(wanted, read).await;
    source.budget.charge_poll(&requests, &begun, |table| source.period(table));
    let mut interrupted_at = None;
    match (result, begun.last()) {
        (Ok(rest), _) => {
            let mut rest = rest?;
            reading.append(&mut rest);
            reading.cluster = rest.cluster;
        }
        (Err(timeout @ Abort::Timeout(_)), Some((table, _))) if !reading.tables.is_empty() => {
            let missing = Missing::new(table, timeout, "raise timeout, or omit the table from tables");
            reading.missing.push(missing.with_code(DiagnosticCode::Timeout));
            interrupted_at = Some(*table);
        }
        (Err(abort), _) => return Err(abort.into()),
    }
    for gap in reading.missing.iter_mut().filter(|gap| gap.remedy.is_empty()) {
        let change =
            if gap.table == PLANS.name { "remove plans = true" } else { "list only the others in tables = […]" };
        gap.remedy = format!("to do without this table, {change} in agent.toml");
    }
    let ends = begun.iter().skip(1).map(|(_, at)| *at).chain([Instant::now()]);
    let slow = begun.iter().zip(ends).filter(|((_, start), end)| *end - *start > source.spec.timeout / 4);
    let has_failed = |table: &&str| reading.lacks(table) && !reading.has(table);
    // Keep `URGENT` tables out of `slow`, so that they are retried without a pause. The exception is a table at which
    // the poll timed out, because it kept the poll from reading the remaining tables.
    let may_pause = |table: &&str| !URGENT.contains(table) || interrupted_at == Some(*table);
    let mut slow: Vec<_> = slow.map(|((table, _), _)| *table).filter(has_failed).filter(may_pause).collect();
    if wanted.has(SESSION_ACTIVITY.name) && has_failed(&SESSION_SAMPLES.name) {
        reading.missing.push(Missing::new(SESSION_ACTIVITY.name, "see session_samples", ""));
        slow.extend(slow.contains(&SESSION_SAMPLES.name).then_some(SESSION_ACTIVITY.name));
    }
    source.spec.mask_settings.apply(&mut reading);
    Ok(Poll { reading, interrupted_at, slow })
}

/// Like [`run`], but meanwhile passes finished tables to `publish`, which returns whether they were stored.
/// Also returns the stored tables.
pub(super) async fn run_publishing<F: Future<Output = bool>>(
    source: &Numbered,
    wanted: &TableSelection,
    mut publish: impl FnMut(Vec<TableSnapshot>) -> F,
) -> (Result<Poll, SourceError>, Vec<TableSnapshot>) {
    let ended = CancellationToken::new();
    let parts = async {
        let mut published = Vec::new();
        while tokio::time::timeout(PART_INTERVAL, ended.cancelled()).await.is_err() {
            let tables = source.context.finished_tables(&published);
            if !tables.is_empty() && publish(tables.clone()).await {
                published.extend(tables);
            }
        }
        published
    };
    tokio::join!(run(source, wanted).inspect(|_| ended.cancel()), parts)
}

/// A source and its index within its node.
#[derive(Debug, Clone)]
pub(crate) struct Numbered {
    pub number: usize,
    pub node: NodeKey,
    /// The name shown in the `sources` table.
    pub name: String,
    pub engine: &'static dyn Engine,
    pub spec: SourceSpec,
    pub source: Arc<dyn Source>,
    pub wanted: TableSelection,
    pub context: Context,
    pub program: Program,
    pub(super) budget: Arc<Budget>,
}

impl Numbered {
    /// The time between two reads of `table`, unless the budget extends it.
    pub(super) fn period(&self, table: &str) -> Duration {
        self.context.period(table, &self.spec)
    }
}
