//! The history's background tasks. The catalog has the index of samples, and each replica keeps its own files.
//!
//! - `sampler`: on the leader, commits a sample marker once per interval.
//! - `writer`: writes the state at each marker. It skips samples rather than delay a push or fill the disk.
//! - `upkeep`: deletes purged data, seals finished blocks, verifies files and writes summaries.
//! - `budget`: chooses the blocks to summarize or expire, so that the history fits its size limit.
//! - `derived`: stores the increases of counters, and rebuilds missing ones.
//! - `rest`: slows down sealing and merging on a busy host.
//! - `backfill`: copies missing samples from other members, and commits those that no member has as lost.
//! - `totals`: copies the totals of expired samples from other members.
//! - `recovery`: notices files that disappear or return, and commits lost samples as found.
//! - `space`: deletes expired files, and gives up the oldest blocks when the disk is nearly full.
//! - `health`: metrics, and alarms for late or lost samples and early expiry.
//! - `transfer`: serves the files to other members.
//! - [`archive`]: the files in backups and recovery.
//! - `export`: the history as plain Parquet files.
//! - `removal`: keeps a membership change from removing the only copy of a sample or its totals.

pub mod archive;
mod backfill;
mod budget;
mod derived;
pub mod export;
mod health;
mod recovery;
mod removal;
mod rest;
mod sampler;
mod space;
mod totals;
mod transfer;
mod upkeep;
mod writer;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{Mutex, MutexGuard, Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use unum_catalog::change::Changed;
use unum_catalog::history::{History, Sample, samples_of};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_common::disk::DiskSpace;
use unum_common::tasks::TaskGroup;
use unum_common::tunable::Tunable;
use unum_history::{Store, StoreKey};
use unum_proto::stored::SampleRange;
use unum_proto::stored::history_step::Kind as Step;
use unum_raft::Group;

pub(crate) use self::removal::check_removal;
pub use self::transfer::BLOCKS_PER_LIST_MAX;
use super::proposal::try_commit;

/// One replica's history. Clones share it.
#[derive(Debug, Clone)]
pub struct HistoryService {
    group: Group,
    store: Store,
    disk: DiskSpace,
    disk_reserve_bytes: Tunable<u64>,
    /// Held while `CREATE SAMPLE` commits its marker.
    manual_sample: Arc<Mutex<()>>,
    /// Locked while blocks are deleted. Holds the earliest time at which another block may be deleted to free space.
    deletion: Arc<Mutex<Instant>>,
    /// The result of the last disk space check, which is reported to other members.
    is_low_on_space: Arc<AtomicBool>,
    free_bytes: Arc<AtomicU64>,
    /// Whether the previous sample took so long to write that queries should not wait for the next.
    writes_slowly: Arc<AtomicBool>,
    export_slots: Arc<Semaphore>,
    /// Holds the catalog state of the latest sample until the rule evaluator consumes it.
    unevaluated: watch::Sender<Option<Arc<State>>>,
    totals: watch::Sender<totals::Progress>,
    /// The setting `sql.hide_history_schemas`.
    pub hides_schemas: bool,
}

/// A failed operation on the history files.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The files are missing, corrupt or cannot be written.
    #[error(transparent)]
    Store(#[from] unum_history::Error),
    /// Another member did not deliver a file.
    #[error(transparent)]
    Peer(#[from] unum_raft::transport::PeerError),
    /// The increases of counters cannot be computed.
    #[error(transparent)]
    Increases(#[from] unum_sql::Error),
    /// The operation panicked. History is not essential, so the replica continues.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl HistoryService {
    /// Opens the files in a data directory. The tasks do not run until [`HistoryService::start`].
    ///
    /// # Errors
    /// When the directory cannot be accessed, or a file has an unsupported format.
    pub async fn open(
        group: Group,
        data_dir: &Path,
        key: Option<StoreKey>,
        disk_reserve_bytes: Tunable<u64>,
        disk: DiskSpace,
    ) -> Result<Self, Error> {
        let directory = data_dir.join(unum_history::DIRECTORY);
        let store = tokio::task::spawn_blocking(move || Store::open(&directory, key.as_ref())).await??;
        let export_slots = Arc::new(Semaphore::new(export::EXPORTS_MAX));
        let unevaluated = watch::Sender::new(None);
        Ok(Self {
            group,
            store,
            disk,
            disk_reserve_bytes,
            manual_sample: Arc::default(),
            deletion: Arc::new(Mutex::new(Instant::now())),
            is_low_on_space: Arc::default(),
            free_bytes: Arc::default(),
            writes_slowly: Arc::default(),
            export_slots,
            unevaluated,
            totals: watch::Sender::default(),
            hides_schemas: false,
        })
    }

    /// Starts the tasks, which run as long as the replica.
    pub fn start(&self, tasks: &TaskGroup) {
        tasks.spawn("history sampler", sampler::run(self.clone()));
        tasks.spawn("history writer", writer::run(self.clone()));
        tasks.spawn("history upkeep", upkeep::run(self.clone()));
        tasks.spawn("history increases", derived::run(self.clone()));
        tasks.spawn("history backfill", backfill::run(self.clone()));
        tasks.spawn("history totals", totals::run(self.clone()));
        tasks.spawn("history recovery", recovery::run(self.clone()));
        tasks.spawn("history space", space::run(self.clone()));
        tasks.spawn("history health", health::run(self.clone()));
    }

    /// This replica's files.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Returns once the samples up to `revision` are written or skipped, or at the deadline.
    pub(crate) async fn wait_for_writes(&self, revision: u64, deadline: Instant) {
        // Reading a sample that is still pending fails with a retryable error.
        let _ = timeout_at(deadline, self.group.pending_samples().wait_through(revision)).await;
    }

    /// The oldest sample that is still being written, if writes are slow.
    pub(crate) fn delayed_sample(&self) -> Option<u64> {
        self.group.pending_samples().oldest().filter(|_| self.writes_slowly.load(Ordering::Relaxed))
    }

    /// Waits for a sample that this replica has written or skipped. Has a single consumer.
    pub(crate) async fn next_sample(&self) -> Arc<State> {
        loop {
            // The sender lives as long as self.
            let _ = self.unevaluated.subscribe().wait_for(Option::is_some).await;
            if let Some(state) = self.unevaluated.send_replace(None) {
                return state;
            }
        }
    }

    /// Waits until a manual sample may be committed. A burst of samples would overflow every replica's write queue.
    pub(crate) async fn turn_to_sample(&self, deadline: Instant) -> MutexGuard<'_, ()> {
        let turn = self.manual_sample.lock().await;
        self.wait_for_writes(u64::MAX, deadline).await;
        turn
    }

    /// The last sample up to which this replica has applied every marker and has no write pending.
    fn settled_through(&self) -> u64 {
        // Read the state before the queue, because a sample is queued before its state is published.
        let latest = self.group.state_reader().newest().history().latest_id();
        self.group.pending_samples().oldest().map_or(latest, |pending| latest.min(pending - 1))
    }

    /// The samples that this replica should have but lacks, oldest first.
    fn missing(&self, history: &History) -> Vec<Sample> {
        let settled = self.settled_through();
        let open = history.blocks().into_iter().filter(|block| !self.store.is_complete(*block));
        let samples = open.flat_map(|block| history.samples_in(samples_of(block)));
        let is_missing =
            |sample: &&Sample| sample.id <= settled && !sample.is_lost && !self.store.has((*sample).into());
        samples.filter(is_missing).copied().collect()
    }

    /// The newest sample index that this replica has applied.
    fn index(&self) -> History {
        self.group.state_reader().newest().history().clone()
    }

    /// Runs file I/O off the serving threads.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, unum_history::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let store = self.store.clone();
        Ok(tokio::task::spawn_blocking(move || work(&store)).await??)
    }

    /// Runs a CPU-heavy job in the replica's [background queue](unum_common::background). Later jobs wait for all of it.
    async fn background<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, unum_history::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let store = self.store.clone();
        Ok(self.group.background().run(move |_| work(&store)).await??)
    }

    /// Proposes a change to the sample index, and returns whether it took effect. Callers retry in their next iteration
    /// if necessary.
    async fn propose(&self, step: Step) -> bool {
        let proposal = Proposal::step_history(clock::now_us(), step);
        try_commit("a history step", self.group.propose_anywhere(&proposal)).await == Some(Changed::Made)
    }
}

/// Groups ascending sample IDs into ranges of consecutive IDs.
fn ranges(ids: &[u64]) -> Vec<SampleRange> {
    ids.chunk_by(|a, b| a + 1 == *b).map(|run| SampleRange { first: run[0], last: run[run.len() - 1] }).collect()
}
