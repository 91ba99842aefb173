//! Statement shapes whose lookup a replica declined because it had no cached plan.
//!
//! One `Execute` usually caches the plan, so concurrent callers wait for it and repeat their lookup. Some plans are never
//! cached. Each further miss therefore doubles the number of statements that skip the lookup.

use std::collections::HashMap;

use tokio::sync::watch;

/// The maximum number of statement shapes that are tracked.
const SHAPES_MAX: usize = 1024;

/// The maximum backoff exponent: at least one in 2^6 statements of a shape still tries a lookup.
const DOUBLINGS_MAX: u32 = 6;

/// A guard that a caller holds until its `Execute` call has been planned or has failed. Dropping it wakes the callers
/// that wait for the plan.
pub(super) type Planning = watch::Sender<()>;

/// What a caller does after its lookup was declined.
#[derive(Debug)]
pub(super) enum Next {
    Execute(Option<Planning>),
    /// Repeat the lookup when this channel closes.
    Retry(watch::Receiver<()>),
}

#[derive(Debug, Default)]
pub(super) struct Unplanned(HashMap<u64, Shape>);

#[derive(Debug)]
struct Shape {
    planned: watch::Receiver<()>,
    /// Executions that left no cached plan.
    misses: u32,
    skips_left: u32,
}

impl Unplanned {
    /// Whether the next statement of a shape goes straight to `Execute`.
    pub(super) fn take_skip(&mut self, shape: u64) -> bool {
        let Some(shape) = self.0.get_mut(&shape).filter(|shape| shape.skips_left > 0) else { return false };
        shape.skips_left -= 1;
        true
    }

    pub(super) fn record_miss(&mut self, shape: u64) -> Next {
        let misses = match self.0.get(&shape) {
            None => 0,
            Some(known) if known.planned.has_changed().is_err() => DOUBLINGS_MAX.min(known.misses + 1),
            Some(known) if known.misses == 0 => return Next::Retry(known.planned.clone()),
            Some(_) => return Next::Execute(None),
        };
        if self.0.len() >= SHAPES_MAX {
            self.0.clear();
        }
        let (planning, planned) = watch::channel(());
        self.0.insert(shape, Shape { planned, misses, skips_left: (1 << misses) - 1 });
        Next::Execute(Some(planning))
    }

    pub(super) fn forget(&mut self, shape: u64) {
        self.0.remove(&shape);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn concurrent_queries_of_one_shape_wait_for_the_first_to_be_planned() {
        let mut shapes = Unplanned::default();
        let Next::Execute(Some(planning)) = shapes.record_miss(1) else { panic!("the first caller executes") };
        let Next::Retry(mut planned) = shapes.record_miss(1) else { panic!("the second caller waits") };
        assert!(planned.changed().now_or_never().is_none());
        drop(planning);
        assert!(planned.changed().now_or_never().is_some());
        assert!(!shapes.take_skip(1));
    }

    #[test]
    fn uncacheable_query_shape_backs_off_and_never_waits_for_planning() {
        let mut shapes = Unplanned::default();
        for expected in [0, 1, 3, 7, 15, 31, 63, 63] {
            let _planning = shapes.record_miss(1);
            assert_eq!(matches!(shapes.record_miss(1), Next::Retry(_)), expected == 0);
            assert_eq!((0..100).filter(|_| shapes.take_skip(1)).count(), expected);
        }
        shapes.forget(1);
        shapes.record_miss(1);
        assert!(!shapes.take_skip(1));
    }
}
