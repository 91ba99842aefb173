//! A lock for each key, so that one client's requests wait for each other and not in front of other clients.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// One key's lock. Its strong count is the number of tasks that hold it or wait for it.
pub(crate) type Queue = Arc<tokio::sync::Mutex<()>>;

#[derive(Debug, Default)]
pub struct Turns<K>(Mutex<HashMap<K, Weak<tokio::sync::Mutex<()>>>>);

impl<K: Eq + Hash> Turns<K> {
    pub fn queue(&self, key: K) -> Queue {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(&key).and_then(Weak::upgrade) {
            return queue;
        }
        if queues.len() == queues.capacity() {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let queue = Queue::default();
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_key_waits_and_unused_keys_are_forgotten() {
        let turns = Turns::default();
        let _held = turns.queue(0).try_lock_owned().unwrap();
        assert!((1..10_000).all(|key| turns.queue(key).try_lock().is_ok()));
        assert!(turns.queue(0).try_lock().is_err());
        assert!(turns.0.lock().len() < 100);
    }
}
