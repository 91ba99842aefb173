//! The writer thread, which performs group commits, and its handle.
//!
//! The thread executes all writes in submission order. It writes what is queued, syncs once if any write requires it,
//! and then acknowledges them all. After a failure the disk's contents are unknown, so every later write returns the
//! same error and the replica stops.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};

use crate::engine::{DefragStep, Engine, Error, Pairs, Tree};
use crate::known_format::KnownFormat;
use crate::record::PartSize;
use crate::write_latency::WriteLatency;
use crate::{Batch, record};

/// The capacity of the write queue. Raft has only a few writes in flight, so a full queue means that the disk is too
/// slow, and callers then wait.
const QUEUED_WRITES_MAX: usize = 256;

/// Maximum writes per group commit.
const WRITES_PER_SYNC_MAX: usize = 64;

/// The minimum size of a defragmentation step. Steps run between group commits and delay queued writes.
const COPIED_BYTES: usize = 64 * 1024;

/// Group commits that take at least this long are logged.
const SLOW_ROUND: Duration = Duration::from_millis(500);

/// Called on the writer thread when a write reaches the requested durability or fails. Must not block.
type WriteCallback = Box<dyn FnOnce(Result<(), Error>) + Send>;

struct Job {
    tree: Tree,
    batch: Batch,
    durability: Durability,
    done: WriteCallback,
}

/// When a write is synced, and how it moves the high-water mark. The mark must never be ahead of the durable data, so
/// it is raised after a write and lowered before one.
#[derive(Debug)]
pub enum Durability {
    /// Do not wait for a sync. The write becomes durable with the next one.
    Later,
    /// Sync before acknowledging.
    Synced,
    /// Sync, then raise the high-water mark to this value.
    Raising(Vec<u8>),
    /// Durably lower the high-water mark to this value, then write and sync. For writes that remove data.
    Lowering(Vec<u8>),
}

/// A handle to an engine and its writer thread, which ends with the last handle.
#[derive(Debug, Clone)]
pub struct Store {
    engine: Arc<dyn Engine>,
    writer: Arc<Writer>,
}

#[derive(Debug)]
struct Writer {
    // Dropped before the thread is joined.
    jobs: Option<mpsc::Sender<Job>>,
    thread: Option<std::thread::JoinHandle<()>>,
    shared: Arc<Shared>,
}

/// State shared between the writer thread and its handles.
#[derive(Debug)]
struct Shared {
    pace: WriteLatency,
    format: KnownFormat,
    /// Callers waiting for defragmentation to finish.
    anew: Mutex<Vec<oneshot::Sender<bool>>>,
}

impl Shared {
    fn defrag_waiters(&self) -> MutexGuard<'_, Vec<oneshot::Sender<bool>>> {
        self.anew.lock()
    }

    /// Runs one defragmentation step if requested. Returns whether more steps are needed.
    fn write_anew(&self, engine: &dyn Engine, written: usize) -> Result<bool, Error> {
        if self.defrag_waiters().is_empty() {
            return Ok(false);
        }
        // Copy faster than new data arrives, or the copy would never finish.
        let is_done = match engine.write_anew(COPIED_BYTES.max(2 * written))? {
            DefragStep::InProgress => return Ok(true),
            DefragStep::Done => true,
            DefragStep::Abandoned => false,
        };
        for waits in self.defrag_waiters().drain(..) {
            // The caller may have been cancelled.
            let _ = waits.send(is_done);
        }
        Ok(false)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        drop(self.jobs.take());
        // Do not join the writer thread from itself, which happens if a write callback drops the last handle.
        if let Some(thread) = self.thread.take().filter(|t| t.thread().id() != std::thread::current().id())
            && thread.join().is_err()
        {
            tracing::error!("the storage writer panicked");
        }
    }
}

impl Store {
    /// Starts the writer thread of an engine.
    pub fn start(engine: Arc<dyn Engine>) -> Result<Self, Error> {
        let (jobs, receiver) = mpsc::channel(QUEUED_WRITES_MAX);
        let shared =
            Arc::new(Shared { pace: WriteLatency::new(), format: KnownFormat::default(), anew: Mutex::default() });
        let owned = (Arc::clone(&engine), Arc::clone(&shared));
        let thread = std::thread::Builder::new()
            .name("unum-storage".into())
            .spawn(move || run(owned.0.as_ref(), receiver, &owned.1))
            .map_err(|e| Error::Io(format!("cannot start the storage thread: {e}")))?;
        Ok(Self { engine, writer: Arc::new(Writer { jobs: Some(jobs), thread: Some(thread), shared }) })
    }

    pub(super) fn known_format(&self) -> &KnownFormat {
        &self.writer.shared.format
    }

    /// Queues a write that needs no sync of its own; it is durable with the next one that does.
    pub async fn write(&self, tree: Tree, batch: Batch) -> Result<(), Error> {
        self.submit(tree, batch, Durability::Later, Box::new(log_failure)).await
    }

    /// Writes a batch and waits for the requested durability.
    pub async fn write_as(&self, tree: Tree, batch: Batch, durability: Durability) -> Result<(), Error> {
        let (done, answer) = oneshot::channel();
        let done: WriteCallback = Box::new(move |result| {
            // The caller may have been cancelled.
            let _ = done.send(result);
        });
        self.submit(tree, batch, durability, done).await?;
        answer.await.unwrap_or_else(|_| Err(stopped()))
    }

    /// Queues a write and calls `done` from the writer thread when it is durable.
    pub async fn submit(
        &self,
        tree: Tree,
        batch: Batch,
        durability: Durability,
        done: WriteCallback,
    ) -> Result<(), Error> {
        let jobs = self.writer.jobs.as_ref().ok_or_else(stopped)?;
        jobs.send(Job { tree, batch, durability, done }).await.map_err(|_| stopped())
    }

    /// Syncs all earlier writes and the high-water mark.
    pub async fn close(&self) -> Result<(), Error> {
        self.write_as(Tree::Meta, Batch::default(), Durability::Synced).await?;
        self.engine.sync_high_water()
    }

    /// Defragments the store to reclaim disk space, while writes continue. Returns false if the attempt was abandoned.
    pub async fn write_anew(&self) -> Result<bool, Error> {
        let (done, answer) = oneshot::channel();
        self.writer.shared.defrag_waiters().push(done);
        // Wake the writer thread with an empty write.
        self.write(Tree::Meta, Batch::default()).await?;
        answer.await.map_err(|_| stopped())
    }

    /// The disk space in use. May block on I/O.
    pub fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }

    /// The duration of the longest group commit since the previous call, if there was one.
    pub fn longest_round(&self) -> Option<Duration> {
        self.writer.shared.pace.take_longest()
    }

    /// Writes and syncs the high-water mark.
    pub fn set_high_water(&self, mark: &[u8]) -> Result<(), Error> {
        self.engine.set_high_water(mark, true)
    }

    /// The high-water mark, if one was ever written.
    pub fn high_water(&self) -> Option<Vec<u8>> {
        self.engine.high_water()
    }

    /// Whether no tree holds anything.
    pub fn is_empty(&self) -> Result<bool, Error> {
        for tree in [Tree::Log, Tree::Catalog, Tree::Meta] {
            if !self.engine.keys(tree, &[], &[u8::MAX])?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads a record. All acknowledged writes are visible.
    pub fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let parts = self.engine.scan(tree, &record::part_key(key, 0), &record::end_key(key))?;
        Ok(record::join(parts)?.pop().map(|(_, value)| value))
    }

    /// Whether there is a record of that key.
    pub fn contains(&self, tree: Tree, key: &[u8]) -> Result<bool, Error> {
        Ok(self.engine.get(tree, &record::part_key(key, 0))?.is_some())
    }

    /// The records with keys in `[from, to)`, in order.
    pub fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error> {
        record::join(self.engine.scan(tree, from, to)?)
    }
}

fn stopped() -> Error {
    Error::Io("the storage writer has stopped".into())
}

fn log_failure(result: Result<(), Error>) {
    if let Err(error) = result {
        tracing::error!(%error, "a write failed");
    }
}

fn run(engine: &dyn Engine, mut jobs: mpsc::Receiver<Job>, shared: &Shared) {
    let mut failed: Option<Error> = None;
    let mut pending = Vec::with_capacity(WRITES_PER_SYNC_MAX);
    let (mut is_defragmenting, mut written_bytes) = (false, 0);
    while next(&mut jobs, &mut pending, !is_defragmenting || failed.is_some()) {
        if failed.is_none() {
            match shared.write_anew(engine, written_bytes) {
                Ok(in_progress) => is_defragmenting = in_progress,
                Err(error) => failed = Some(error),
            }
        }
        shared.pace.begin();
        let mut completions = Vec::with_capacity(pending.len());
        let part_size = shared.format.part_size();
        let mut round = Round { engine, part_size, unsynced: false, mark: None, bytes: 0 };
        let started = Instant::now();
        for Job { tree, batch, durability, done } in pending.drain(..) {
            if failed.is_none() {
                failed = round.write(tree, batch, durability).err();
            }
            completions.push(done);
        }
        let written = Instant::now();
        if failed.is_none() {
            failed = round.finish().err();
        }
        match &failed {
            None if completions.is_empty() => {}
            None => measure(written - started, written.elapsed(), completions.len()),
            Some(error) => tracing::error!(%error, "storage has failed; rejecting all further writes"),
        }
        for done in completions {
            done(failed.clone().map_or(Ok(()), Err));
        }
        written_bytes = round.bytes;
        if failed.is_some() {
            // Fail the callers waiting for defragmentation, which can no longer finish.
            shared.defrag_waiters().clear();
        }
        shared.pace.end();
    }
}

/// Moves queued jobs to `pending`, blocking for the first if `waits`. Returns false once the queue is closed and empty.
fn next(jobs: &mut mpsc::Receiver<Job>, pending: &mut Vec<Job>, waits: bool) -> bool {
    if waits {
        return jobs.blocking_recv_many(pending, WRITES_PER_SYNC_MAX) > 0;
    }
    while pending.len() < WRITES_PER_SYNC_MAX {
        match jobs.try_recv() {
            Ok(job) => pending.push(job),
            Err(mpsc::error::TryRecvError::Empty) => return true,
            Err(mpsc::error::TryRecvError::Disconnected) => return !pending.is_empty(),
        }
    }
    true
}

/// Records the latency of a group commit, and warns if it was slow.
fn measure(write: Duration, sync: Duration, writes: usize) {
    metrics::histogram!("unum_storage_write_seconds").record(write);
    metrics::histogram!("unum_storage_sync_seconds").record(sync);
    if write + sync >= SLOW_ROUND {
        let (write_ms, sync_ms) = (write.as_millis() as u64, sync.as_millis() as u64);
        tracing::warn!(write_ms, sync_ms, writes, "storage is slow; writes are delayed");
    }
}

/// One group commit: writes that share a sync.
struct Round<'a> {
    engine: &'a dyn Engine,
    part_size: PartSize,
    unsynced: bool,
    mark: Option<Vec<u8>>,
    /// Bytes written in this round.
    bytes: usize,
}

impl Round<'_> {
    fn write(&mut self, tree: Tree, batch: Batch, durability: Durability) -> Result<(), Error> {
        match durability {
            Durability::Later => {}
            Durability::Synced => self.unsynced = true,
            Durability::Raising(mark) => {
                self.unsynced = true;
                self.mark = Some(mark);
            }
            Durability::Lowering(mark) => {
                // Sync first: even the lowered mark may cover earlier writes that are not durable yet.
                self.engine.sync()?;
                self.engine.set_high_water(&mark, true)?;
                self.unsynced = true;
                self.mark = None;
            }
        }
        let writes = batch.resolve(self.engine, tree, self.part_size)?;
        if writes.is_empty() {
            return Ok(());
        }
        self.bytes += writes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum::<usize>();
        self.engine.write(tree, writes)
    }

    fn finish(&mut self) -> Result<(), Error> {
        if self.unsynced {
            self.engine.sync()?;
        }
        match &self.mark {
            Some(mark) => self.engine.set_high_water(mark, false),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use unum_proto::model::FeatureLevel;

    use super::*;
    use crate::encrypted::EncryptedEngine;
    use crate::store_key::StoreKey;
    use crate::{MemoryEngine, SledEngine};

    #[derive(Debug, Clone)]
    enum Step {
        Put(u8, usize),
        RemoveRange(u8, u8),
        /// Defragments concurrently with the following steps.
        WriteAnew,
    }

    fn steps() -> impl Strategy<Value = Vec<Vec<Step>>> {
        let step = prop_oneof![
            3 => (0..8u8, prop_oneof![Just(0usize), Just(10), Just(7_000), Just(100_000)]).prop_map(|(k, l)| Step::Put(k, l)),
            1 => (0..8u8, 0..9u8).prop_map(|(a, b)| Step::RemoveRange(a.min(b), a.max(b))),
            1 => Just(Step::WriteAnew),
        ];
        proptest::collection::vec(proptest::collection::vec(step, 1..5), 1..12)
    }

    /// Some keys are prefixes of others, like the node names `writer_1` and `writer_13`.
    const KEYS: [&[u8]; 8] = [b"k", b"k ", b"k0", b"k1", b"k10", b"k13", b"k1~", b"l"];

    fn key(k: u8) -> Vec<u8> {
        KEYS.get(usize::from(k)).map_or_else(|| b"m".to_vec(), |key| key.to_vec())
    }

    /// Runs the same steps on the engine and on a plain map, and compares what each holds.
    async fn check(engine: Arc<dyn Engine>, steps: &[Vec<Step>]) {
        let store = Store::start(engine).unwrap();
        let mut model: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let mut written_anew = Vec::new();
        for (round, steps) in steps.iter().enumerate() {
            // Switch to large parts midway, so that they overwrite small parts and coexist with them.
            if round == 3 {
                crate::format::raise(&store, FeatureLevel::V3).await.unwrap();
            }
            let mut batch = Batch::default();
            for step in steps {
                match *step {
                    Step::Put(k, length) => {
                        batch.put(key(k), vec![round as u8; length]);
                        model.insert(key(k), vec![round as u8; length]);
                    }
                    Step::RemoveRange(from, to) => {
                        batch.remove_range(key(from), key(to));
                        model.retain(|k, _| !(key(from)..key(to)).contains(k));
                    }
                    Step::WriteAnew => {
                        let store = store.clone();
                        written_anew.push(tokio::spawn(async move { store.write_anew().await }));
                    }
                }
            }
            store.write_as(Tree::Catalog, batch, Durability::Synced).await.unwrap();
        }
        for anew in written_anew {
            assert!(anew.await.unwrap().unwrap());
        }
        let all = store.scan(Tree::Catalog, b"k", b"m").unwrap();
        assert_eq!(all, model.clone().into_iter().collect::<Vec<_>>());
        for k in 0..8 {
            assert_eq!(store.get(Tree::Catalog, &key(k)).unwrap(), model.get(&key(k)).cloned());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn every_engine_is_an_ordered_map(steps in steps()) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(check(Arc::new(MemoryEngine::default()), &steps));
            let dir = tempfile::tempdir().unwrap();
            runtime.block_on(check(Arc::new(SledEngine::open(dir.path()).unwrap()), &steps));
            let dir = tempfile::tempdir().unwrap();
            let encrypted = EncryptedEngine::new(SledEngine::open(dir.path()).unwrap(), StoreKey::drawn());
            runtime.block_on(check(Arc::new(encrypted), &steps));
        }
    }

    #[tokio::test]
    async fn synced_writes_survive_reopening() {
        let dir = tempfile::tempdir().unwrap();
        // Repeat to hit the race in which sled still holds its lock.
        for round in 0..40u8 {
            let store = Store::start(Arc::new(SledEngine::open(dir.path()).unwrap())).unwrap();
            let before = round.checked_sub(1).map(|r| vec![r; 9_000]);
            assert_eq!(store.get(Tree::Meta, b"x").unwrap(), before);
            let mut batch = Batch::default();
            batch.put(b"x".to_vec(), vec![round; 9_000]);
            store.write_as(Tree::Meta, batch, Durability::Synced).await.unwrap();
        }
    }
}
