//! The latest items of each class. Separate limits keep a flood of one class from displacing the others.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// How long an item stays after it was last reported.
const AGE_MAX: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug)]
struct Entry<T> {
    time_us: i64,
    reported_at: Instant,
    item: T,
}

#[derive(Debug)]
pub(super) struct Recent<T> {
    items_max: usize,
    /// Each class is ordered by time.
    classes: BTreeMap<&'static str, VecDeque<Entry<T>>>,
}

impl<T> Recent<T> {
    pub(super) fn new(items_max: usize) -> Self {
        Self { items_max, classes: BTreeMap::new() }
    }

    /// Finds an item by its time and content, and renews it.
    pub(super) fn find(&mut self, class: &str, is_match: impl Fn(i64, &T) -> bool) -> Option<&mut T> {
        let entry = self.classes.get_mut(class)?.iter_mut().rfind(|entry| is_match(entry.time_us, &entry.item))?;
        entry.reported_at = Instant::now();
        Some(&mut entry.item)
    }

    pub(super) fn insert(&mut self, class: &'static str, time_us: i64, item: T) {
        let entries = self.classes.entry(class).or_default();
        let position = entries.partition_point(|entry| entry.time_us <= time_us);
        entries.insert(position, Entry { time_us, reported_at: Instant::now(), item });
        if entries.len() > self.items_max {
            entries.pop_front();
        }
    }

    /// Drops the expired items, and returns the others with their times.
    pub(super) fn unexpired(&mut self) -> impl Iterator<Item = (i64, &T)> {
        let now = Instant::now();
        self.classes.values_mut().for_each(|entries| entries.retain(|entry| now - entry.reported_at < AGE_MAX));
        self.classes.values().flatten().map(|entry| (entry.time_us, &entry.item))
    }
}
