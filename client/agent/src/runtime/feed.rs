//! Feeds, which supply the tables that a node pushes. They run independently, so a hung feed does not block the others.

use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Interval, MissedTickBehavior};
use unum_sdk::TableSnapshot;

/// The shortest time between two rounds.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// The result of one round of a feed.
#[derive(Debug, Default)]
pub struct News {
    /// Tables to push.
    pub tables: Vec<TableSnapshot>,
    /// Tables that cannot be read, and why.
    pub failed: Vec<(String, String)>,
    /// Tables that have not changed since the last push.
    pub unchanged: Vec<String>,
    /// Errors from reading the host. `None` if this feed does not read it.
    pub unread: Option<Vec<String>>,
    /// A source's number and all of its current outages.
    pub outages: Option<(usize, Vec<Outage>)>,
    /// The version that the node's database reports.
    pub version: Option<String>,
}

/// A table that a source cannot read. Its rows become stale after the node's TTL.
#[derive(Debug, Clone)]
pub struct Outage {
    /// Empty for the database as a whole.
    pub table: String,
    pub why: String,
    /// The start of the first failed poll. None if no poll has succeeded: the stored rows may then have any age.
    pub since: Option<Instant>,
}

/// A feed's result, queued for its node to push.
#[derive(Debug)]
pub(super) struct Delivery {
    pub news: News,
    /// Receives whether the push was acknowledged.
    pub told: oneshot::Sender<bool>,
}

/// The handle through which a feed sends results to its node.
#[derive(Debug, Clone)]
pub struct Feeder {
    deliveries: mpsc::Sender<Delivery>,
    again: watch::Receiver<u64>,
}

/// Asks all feeds of a node to read again at once.
#[derive(Debug, Clone)]
pub struct Again(watch::Sender<u64>);

/// Creates the channel from the feeds to their node.
pub(super) fn feeds(again: &Again) -> (Feeder, mpsc::Receiver<Delivery>) {
    // Each feed waits for its result to be pushed, so it has at most one pending.
    let (sender, deliveries) = mpsc::channel(1);
    (Feeder { deliveries: sender, again: again.0.subscribe() }, deliveries)
}

impl Default for Again {
    fn default() -> Self {
        Self(watch::Sender::new(0))
    }
}

impl Again {
    /// Triggers an immediate round in every feed.
    pub fn ask(&self) {
        self.0.send_modify(|times| *times += 1);
    }
}

impl Feeder {
    /// Waits for the node's push attempt and returns whether it was acknowledged.
    pub async fn push(&self, news: News) -> bool {
        let (told, answer) = oneshot::channel();
        self.deliveries.send(Delivery { news, told }).await.is_ok() && answer.await.unwrap_or(false)
    }

    /// A schedule that fires immediately, then every interval and on request.
    pub fn rounds(&self, every: Duration) -> Rounds {
        let mut interval = tokio::time::interval(every.max(INTERVAL_MIN));
        interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut again = self.again.clone();
        again.mark_unchanged();
        Rounds { interval, again }
    }
}

/// See [`Feeder::rounds`].
#[derive(Debug)]
pub struct Rounds {
    interval: Interval,
    again: watch::Receiver<u64>,
}

impl Rounds {
    /// Waits for `pause` or a refresh request, and makes the next round due immediately.
    pub async fn wait(&mut self, pause: Duration) {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            Ok(()) = self.again.changed() => {}
        }
        self.interval.reset_immediately();
    }

    /// Waits for the next round.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interval.tick() => {}
            // An error means that the node is stopping, which also aborts this feed.
            Ok(()) = self.again.changed() => self.interval.reset(),
        }
    }
}
