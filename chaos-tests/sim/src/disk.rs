//! A store whose syncs take time, and which loses unsynced writes in a crash.

use std::time::Duration;

use parking_lot::Mutex;
use rand::Rng;
use unum_common::fault_injection::{Bug, planted};
use unum_storage::{DefragStep, Engine, Error, MemoryEngine, Pairs, Tree};

/// The average time of a healthy sync.
pub(crate) const SYNC_TIME: Duration = Duration::from_millis(1);

type Writes = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// Like sled, it keeps a prefix of all writes. The high-water mark is a file of its own.
#[derive(Debug)]
pub(crate) struct Disk {
    trees: MemoryEngine,
    /// For each unsynced write, the one that undoes it.
    unsynced: Mutex<Vec<(Tree, Writes)>>,
    high_water: Mutex<HighWater>,
    sync_time: Mutex<Duration>,
}

#[derive(Debug, Default)]
struct HighWater {
    written: Option<Vec<u8>>,
    synced: Option<Vec<u8>>,
}

impl Disk {
    pub(crate) fn new() -> Self {
        let (trees, unsynced, high_water) = Default::default();
        Self { trees, unsynced, high_water, sync_time: Mutex::new(SYNC_TIME) }
    }

    pub(crate) fn set_sync_time(&self, average: Duration) {
        *self.sync_time.lock() = average;
    }

    /// Loses a random number of the latest unsynced writes, and returns that number.
    pub(crate) fn crash(&self, random: &mut impl Rng) -> usize {
        let unsynced = std::mem::take(&mut *self.unsynced.lock());
        let lost = random.random_range(0..=unsynced.len());
        for (tree, undo) in unsynced.into_iter().rev().take(lost) {
            self.trees.write(tree, undo).expect("memory does not fail");
        }

        let mut mark = self.high_water.lock();
        let kept = if random.random() { mark.written.clone() } else { mark.synced.clone() };
        *mark = HighWater { written: kept.clone(), synced: kept };
        lost
    }

    fn wait_for_drive(&self) {
        let average = *self.sync_time.lock();
        std::thread::sleep(average.mul_f64(rand::random_range(0.5..1.5)));
    }
}

impl Engine for Disk {
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.trees.get(tree, key)
    }

    fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error> {
        self.trees.scan(tree, from, to)
    }

    fn keys(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        self.trees.keys(tree, from, to)
    }

    fn write(&self, tree: Tree, writes: Writes) -> Result<(), Error> {
        let undo = writes.iter().map(|(key, _)| Ok((key.clone(), self.trees.get(tree, key)?)));
        let undo = undo.collect::<Result<Writes, Error>>()?;
        self.unsynced.lock().push((tree, undo));
        self.trees.write(tree, writes)
    }

    fn sync(&self) -> Result<(), Error> {
        // The real bug is in the layer below sled, which this disk replaces.
        if !planted(Bug::AckBeforeSync) {
            self.wait_for_drive();
            self.unsynced.lock().clear();
        }
        Ok(())
    }

    fn write_anew(&self, bytes: usize) -> Result<DefragStep, Error> {
        self.trees.write_anew(bytes)
    }

    fn disk_bytes(&self) -> u64 {
        self.trees.disk_bytes()
    }

    fn high_water(&self) -> Option<Vec<u8>> {
        self.high_water.lock().written.clone()
    }

    fn set_high_water(&self, mark: &[u8], durable: bool) -> Result<(), Error> {
        self.high_water.lock().written = Some(mark.to_vec());
        if durable { self.sync_high_water() } else { Ok(()) }
    }

    fn sync_high_water(&self) -> Result<(), Error> {
        let written = self.high_water();
        self.wait_for_drive();
        self.high_water.lock().synced = written;
        Ok(())
    }
}
