//! Keeps recently decoded file indexes, because a scan opens each file again for every group of nodes.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;

use crate::Result;

/// After this wait, a reader bypasses the cache: a preempted low-priority job may be holding the lock.
const WAIT_MAX: Duration = Duration::from_micros(200);

#[derive(Debug)]
pub(crate) struct IndexCache<K: Hash + Eq, I> {
    entries: Mutex<Entries<K, I>>,
    bytes_max: usize,
    /// Estimates the memory of an index.
    bytes_of: fn(&I) -> usize,
}

#[derive(Debug)]
struct Entries<K: Hash + Eq, I> {
    /// Each index with its size.
    lru: LruCache<K, (Arc<I>, usize)>,
    bytes: usize,
}

impl<K: Hash + Eq, I> IndexCache<K, I> {
    pub(crate) fn new(bytes_max: usize, bytes_of: fn(&I) -> usize) -> Self {
        Self { entries: Mutex::new(Entries { lru: LruCache::unbounded(), bytes: 0 }), bytes_max, bytes_of }
    }

    pub(crate) fn get_or_read(&self, key: K, read: impl FnOnce() -> Result<I>) -> Result<Arc<I>> {
        if let Some(mut entries) = self.entries.try_lock_for(WAIT_MAX)
            && let Some((index, _)) = entries.lru.get(&key)
        {
            return Ok(Arc::clone(index));
        }
        let index = Arc::new(read()?);
        let bytes = (self.bytes_of)(&index);
        let Some(mut entries) = self.entries.try_lock_for(WAIT_MAX) else { return Ok(index) };
        let replaced = entries.lru.put(key, (Arc::clone(&index), bytes));
        entries.bytes = entries.bytes + bytes - replaced.map_or(0, |(_, bytes)| bytes);
        while entries.bytes > self.bytes_max
            && let Some((_, (_, bytes))) = entries.lru.pop_lru()
        {
            entries.bytes -= bytes;
        }
        Ok(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_is_read_again_only_after_its_eviction() {
        let (cache, mut reads) = (IndexCache::new(20, |_: &char| 10), String::new());
        for key in "abacab".chars() {
            let read = || {
                reads.push(key);
                Ok(key)
            };
            assert_eq!(*cache.get_or_read(key, read).unwrap(), key);
        }
        assert_eq!(reads, "abcb");
    }
}
