//! Merges the results of a node's feeds, so that tables collected together need only one push and one Raft log entry.
//!
//! A result waits only while another feed has just started collecting or is about to. It is pushed immediately if there
//! is no other feed, or if the other feeds have been hanging for longer.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use unum_proto::model::Placement;
use unum_sdk::TableSnapshot;

use super::update::FeedUpdate;

/// The start time of each feed's current or next collection. `None` between delivering a result and waiting for the
/// next collection.
#[derive(Debug, Clone, Default)]
pub(super) struct Schedule(Arc<Mutex<Vec<Option<Instant>>>>);

/// One feed's entry in a [`Schedule`].
#[derive(Debug, Clone)]
pub(super) struct Due(Schedule, usize);

impl Schedule {
    fn with<R>(&self, access: impl FnOnce(&mut Vec<Option<Instant>>) -> R) -> R {
        access(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn add(&self) -> Due {
        self.with(|starts| {
            starts.push(None);
            Due(self.clone(), starts.len() - 1)
        })
    }
}

impl Due {
    pub(super) fn set(&self, start: Option<Instant>) {
        self.0.with(|starts| starts[self.1] = start);
    }
}

/// A feed's result, queued for its node to push.
#[derive(Debug)]
pub(super) struct Delivery {
    pub news: FeedUpdate,
    /// Receives whether the push was acknowledged.
    pub reply: oneshot::Sender<bool>,
    pub due: Option<Due>,
    pub ready_at: Instant,
    /// How long this result may wait to share a push with other feeds.
    pub hold: Duration,
}

/// The node's end of the channel from its feeds.
#[derive(Debug)]
pub(super) struct Deliveries {
    queue: mpsc::Receiver<Delivery>,
    schedule: Schedule,
    /// A result that could not join the previous push.
    postponed: Option<Delivery>,
}

impl Deliveries {
    pub(super) fn new(queue: mpsc::Receiver<Delivery>, schedule: Schedule) -> Self {
        Self { queue, schedule, postponed: None }
    }

    /// The content of the next push, and the feeds that await it. Merges up to `entries_max` tables and problems.
    pub(super) async fn next(&mut self, entries_max: usize) -> Option<(FeedUpdate, Vec<oneshot::Sender<bool>>)> {
        let Delivery { mut news, reply, ready_at, hold, .. } = self.receive().await?;
        let (mut replies, mut deadline) = (vec![reply], ready_at + hold);
        while news.entries() < entries_max {
            let is_near = |start: &Instant| ready_at < *start + hold && *start < deadline;
            let expects_more = self.schedule.with(|starts| starts.iter().flatten().any(is_near));
            if self.queue.is_empty() && !expects_more {
                break;
            }
            // Results that are already queued join even after the deadline.
            let Ok(Some(next)) = tokio::time::timeout_at(deadline.into(), self.receive()).await else { break };
            if news.entries() + next.news.entries() > entries_max || news.conflicts_with(&next.news) {
                self.postponed = Some(next);
                break;
            }
            deadline = deadline.min(next.ready_at + next.hold);
            news.merge(next.news);
            replies.push(next.reply);
        }
        Some((news, replies))
    }

    async fn receive(&mut self) -> Option<Delivery> {
        let delivery = match self.postponed.take() {
            Some(delivery) => delivery,
            None => self.queue.recv().await?,
        };
        delivery.due.iter().for_each(|due| due.set(None));
        Some(delivery)
    }
}

impl FeedUpdate {
    /// The number of tables and problems, which count toward a push's table limit.
    fn entries(&self) -> usize {
        let outages: usize = self.outages.iter().map(|(_, outages)| outages.len()).sum();
        self.tables.len()
            + self.unchanged.len()
            + self.failed.len()
            + self.unread.as_ref().map_or(0, Vec::len)
            + outages
    }

    /// Each table's name, and whether the result replaces all of its rows.
    fn names(&self) -> impl Iterator<Item = (&str, bool)> {
        let unchanged = self.unchanged.iter().map(|table| table.schema.name.as_str());
        let others = self.failed.iter().map(|(table, _)| table.as_str()).chain(unchanged);
        let tables = self.tables.iter().map(|table| (table.schema.name.as_str(), table.placement == Placement::WHOLE));
        tables.chain(others.map(|table| (table, false)))
    }

    /// Whether merging with `later` would differ from pushing the two separately. A push can contain each table only
    /// once.
    fn conflicts_with(&self, later: &Self) -> bool {
        self.names().any(|(name, is_whole)| later.names().any(|other| other.0 == name && !(is_whole && other.1)))
    }

    fn merge(&mut self, later: Self) {
        let Self { tables, failed, unchanged, withdrawn, unread, outages, version } = later;
        let is_replaced = |old: &TableSnapshot| tables.iter().any(|new| new.schema.name == old.schema.name);
        self.tables.retain(|old| !is_replaced(old));
        self.tables.extend(tables);
        self.failed.extend(failed);
        self.unchanged.extend(unchanged);
        self.withdrawn.extend(withdrawn);
        self.outages.extend(outages);
        self.unread = unread.or(self.unread.take());
        self.version = version.or(self.version.take());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use unum_sdk::{DataType, Kept, Table};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn table(name: &str, collected_at_us: i64) -> TableSnapshot {
        TableSnapshot { collected_at_us, ..Table::new(name, &[("n", DataType::Int64, "")]).unwrap().snapshot() }
    }

    /// Returns the receiver, and a function that sends it tables with a maximum wait.
    fn channel() -> (Deliveries, impl Fn(Vec<TableSnapshot>, Option<Due>, Duration)) {
        let (sender, queue) = mpsc::channel(8);
        let deliver = move |tables, due, hold| {
            let (news, reply) = (FeedUpdate { tables, ..FeedUpdate::default() }, oneshot::channel().0);
            sender.try_send(Delivery { news, reply, due, ready_at: Instant::now(), hold }).unwrap();
        };
        (Deliveries::new(queue, Schedule::default()), deliver)
    }

    fn feed(deliveries: &Deliveries, start: Instant) -> Option<Due> {
        Some(deliveries.schedule.add()).inspect(|due| due.set(Some(start)))
    }

    async fn next(deliveries: &mut Deliveries, entries_max: usize) -> String {
        let (news, replies) = deliveries.next(entries_max).await.unwrap();
        let tables = news.tables.iter().map(|table| format!("{}{}", table.schema.name, table.collected_at_us));
        format!("{} for {}", tables.collect::<Vec<_>>().join(" "), replies.len())
    }

    #[tokio::test]
    async fn result_is_pushed_without_waiting_for_hung_sources_or_sources_that_are_not_due() {
        let ((mut deliveries, deliver), now, hold) = (channel(), Instant::now(), Duration::from_secs(1));
        let [own, ..] = [now, now - 2 * hold, now + HOUR].map(|start| feed(&deliveries, start));
        deliver(vec![table("a", 1)], own, hold);
        assert_eq!(next(&mut deliveries, 64).now_or_never().unwrap(), "a1 for 1");
    }

    #[tokio::test]
    async fn result_waits_to_be_merged_with_that_of_a_concurrently_polled_source() {
        let (mut deliveries, deliver) = channel();
        let other = feed(&deliveries, Instant::now());
        deliver(vec![table("a", 1), table("sources", 1)], None, HOUR);
        let mut push = Box::pin(next(&mut deliveries, 64));
        assert_eq!(push.as_mut().now_or_never(), None);
        deliver(vec![table("b", 2), table("sources", 2)], other, HOUR);
        assert_eq!(push.now_or_never().unwrap(), "a1 b2 sources2 for 2");
    }

    #[tokio::test]
    async fn wait_for_a_slow_source_ends_at_the_earliest_deadline() {
        let (mut deliveries, deliver) = channel();
        feed(&deliveries, Instant::now());
        deliver(vec![table("a", 1)], None, HOUR);
        deliver(vec![table("b", 1)], None, Duration::from_millis(10));
        assert_eq!(next(&mut deliveries, 64).await, "a1 b1 for 2");
    }

    #[tokio::test]
    async fn repeated_appends_to_a_table_and_tables_over_the_limit_go_into_separate_pushes() {
        let (mut deliveries, deliver) = channel();
        deliver(vec![table("log", 1).added(Kept::ALL)], None, HOUR);
        deliver(vec![table("log", 2).added(Kept::ALL)], None, HOUR);
        deliver(vec![table("a", 3), table("b", 3)], None, HOUR);
        for expected in ["log1 for 1", "log2 for 1", "a3 b3 for 1"] {
            assert_eq!(next(&mut deliveries, 2).await, expected);
        }
    }
}
