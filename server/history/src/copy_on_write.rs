//! A shared value whose readers never wait, because its writer may be a preempted low-priority thread.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

const READERS_POLL_INTERVAL: Duration = Duration::from_micros(200);

#[derive(Debug, Default)]
pub(crate) struct CopyOnWrite<T> {
    current: ArcSwap<T>,
    writer: Mutex<()>,
}

impl<T: Clone> CopyOnWrite<T> {
    /// The current value. Treat it like a read lock: [`Self::update`] does not return until it is dropped.
    pub(crate) fn read(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Publishes a changed copy. The old value is dropped here and never by a reader, because that can delete files.
    pub(crate) fn update<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let _writer = self.writer.lock();
        let mut copy = T::clone(&self.read());
        let result = change(&mut copy);
        let old = self.current.swap(Arc::new(copy));
        while Arc::strong_count(&old) > 1 {
            std::thread::sleep(READERS_POLL_INTERVAL);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_neither_wait_for_an_update_nor_drop_the_old_value() {
        let shared = CopyOnWrite::<u8>::default();
        std::thread::scope(|scope| {
            let old = shared.read();
            scope.spawn(|| shared.update(|value| *value = *shared.read() + 1));
            while *shared.read() == 0 {
                std::thread::yield_now();
            }
            assert!(Arc::into_inner(old).is_none());
        });
    }
}
