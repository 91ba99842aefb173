//! Feeds, which supply the tables that a node pushes. They run independently, so a hung feed does not block the others.

use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot, watch};
use unum_sdk::schedule::{self, Offset};

use super::merge::{Deliveries, Delivery, Due, Schedule};
use super::update::FeedUpdate;

/// The minimum time between two collections of a feed.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// How long a result may wait for other feeds, so that they share a push.
const HOLD_MAX: Duration = Duration::from_millis(100);

/// A second limit on how long a result waits for other feeds: at most its feed's interval divided by this value.
const HOLDS_PER_INTERVAL: u32 = 4;

/// The maximum number of results queued for a node's push loop. Each feed queues at most one.
const QUEUED_MAX: usize = 64;

/// The handle through which a feed sends results to its node.
#[derive(Debug, Clone)]
pub struct Feeder {
    deliveries: mpsc::Sender<Delivery>,
    schedule: Schedule,
    /// The same for all feeds of a node, so that they keep sharing pushes.
    offset: Offset,
    again: watch::Receiver<u64>,
    /// The publisher's pace after its last push.
    pace: watch::Sender<f64>,
}

/// Asks all feeds of a node to read again at once.
#[derive(Debug, Clone)]
pub struct RefreshTrigger(watch::Sender<u64>);

/// Creates the channel from the feeds to their node.
pub(super) fn feeds(again: &RefreshTrigger) -> (Feeder, Deliveries) {
    let ((deliveries, queue), schedule) = (mpsc::channel(QUEUED_MAX), Schedule::default());
    let feeder = Feeder {
        deliveries,
        schedule: schedule.clone(),
        offset: Offset::random(),
        again: again.0.subscribe(),
        pace: watch::Sender::new(1.0),
    };
    (feeder, Deliveries::new(queue, schedule))
}

impl Default for RefreshTrigger {
    fn default() -> Self {
        Self(watch::Sender::new(0))
    }
}

impl RefreshTrigger {
    /// Makes every feed collect its tables immediately.
    pub fn ask(&self) {
        self.0.send_modify(|times| *times += 1);
    }
}

impl Feeder {
    /// Pushes without waiting for other feeds. Returns whether the node's push attempt was acknowledged.
    pub async fn push(&self, news: FeedUpdate) -> bool {
        self.deliver(news, None, Duration::ZERO).await
    }

    async fn deliver(&self, news: FeedUpdate, due: Option<Due>, hold: Duration) -> bool {
        let (reply, outcome) = oneshot::channel();
        let delivery = Delivery { news, reply, due, ready_at: Instant::now(), hold };
        self.deliveries.send(delivery).await.is_ok() && outcome.await.unwrap_or(false)
    }

    /// A schedule that fires immediately, then every interval and on request.
    pub fn rounds(&self, every: Duration) -> Rounds {
        let interval = every.max(INTERVAL_MIN);
        let mut feeder = self.clone();
        feeder.again.mark_unchanged();
        Rounds { interval, times: self.times_from_now(interval), due: self.schedule.add(), feeder }
    }

    /// Lengthens the intervals of all the node's feeds by this factor.
    pub(super) fn set_pace(&self, pace: f64) {
        self.pace.send_if_modified(|current| std::mem::replace(current, pace) != pace);
    }

    /// Waits for `pause` or a refresh request, and returns whether it was the request.
    pub(super) async fn pause(&mut self, pause: Duration) -> bool {
        tokio::select! {
            () = tokio::time::sleep(pause) => false,
            Ok(()) = self.again.changed() => true,
        }
    }

    fn times_from_now(&self, interval: Duration) -> schedule::Schedule {
        schedule::Schedule::new(interval, self.offset, tokio::time::Instant::now())
    }
}

/// See [`Feeder::rounds`].
#[derive(Debug)]
pub struct Rounds {
    interval: Duration,
    times: schedule::Schedule,
    due: Due,
    feeder: Feeder,
}

impl Rounds {
    /// Waits for `pause` or a refresh request, and makes the next collection due immediately.
    pub async fn wait(&mut self, pause: Duration) {
        self.feeder.pause(pause).await;
        self.times = self.feeder.times_from_now(self.interval);
    }

    /// Waits until the next collection is due.
    pub async fn next(&mut self) {
        let mut pace = self.feeder.pace.subscribe();
        loop {
            self.times.set_pace(*pace.borrow_and_update());
            self.due.set(Some(self.times.due().into_std()));
            tokio::select! {
                () = tokio::time::sleep_until(self.times.due()) => break,
                // An error means that the node is stopping, which also aborts this feed.
                Ok(()) = self.feeder.again.changed() => {
                    self.times = self.feeder.times_from_now(self.interval);
                    break;
                }
                Ok(()) = pace.changed() => {}
            }
        }
        self.times.advance(tokio::time::Instant::now());
        self.due.set(Some(Instant::now()));
    }

    /// Like [`Feeder::push`], but shares the push with the feeds that collect at about the same time.
    pub async fn push(&self, news: FeedUpdate) -> bool {
        let hold = HOLD_MAX.min(self.interval / HOLDS_PER_INTERVAL);
        self.feeder.deliver(news, Some(self.due.clone()), hold).await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn pace_delays_the_next_round_until_it_ends_but_not_the_first() {
        let again = RefreshTrigger::default();
        let (feeder, _deliveries) = feeds(&again);
        let mut rounds = feeder.rounds(Duration::from_secs(3600));
        feeder.set_pace(5.0);
        tokio::time::timeout(Duration::from_secs(60), rounds.next()).await.unwrap();
        for (pace, hours) in [(5.0, 4.9..=5.0), (1.0, 0.9..=1.0)] {
            feeder.set_pace(pace);
            assert!(rounds.next().now_or_never().is_none());
            let gap = rounds.times.due() - tokio::time::Instant::now();
            assert!(hours.contains(&(gap.as_secs_f64() / 3600.0)), "{gap:?}");
        }
    }
}
