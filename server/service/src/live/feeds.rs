//! All feeds of a replica: assigns members to them, and decides which run next. The caller supplies states and the time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use unum_catalog::State;
use unum_proto::model::Query;
use unum_sql::tables::tracking::Changes;

use super::Error;
use super::budget::Budget;
use super::feed::{Feed, Phase};
use super::mailbox::{Position, Update};
use super::member::{Key, Member};
use super::quota::Quota;
use super::run::{FeedId, Outcome, Run};
use super::version::Retired;
use crate::cpu_time::CpuMeter;
use crate::query;

/// A run is slow once it has used this much CPU time.
const QUICK: Duration = Duration::from_millis(50);

/// A run is also slow once it has taken this long, as with `SLEEP`.
const SLOW_AFTER: Duration = Duration::from_secs(1);

/// The most runs that are younger than [`QUICK`]. More would only wait for the query threads.
const QUICK_RUNS_MAX: usize = 2;

/// The most slow runs of one user, so that it has query slots left. Its other slow feeds wait for their turn.
const SLOW_RUNS_MAX: usize = 8;

/// What a feed is charged for sending a change to one member. It leaves time for pushes if a result changes constantly.
const DELIVERY_COST: Duration = Duration::from_micros(15);

/// What a feed is charged for a run that the replica had no capacity for.
const RETRY_COST: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Feeds {
    state: Arc<State>,
    position: Position,
    feeds: BTreeMap<FeedId, Feed>,
    ids: BTreeMap<Key, FeedId>,
    next_id: FeedId,
    quota: Arc<Quota>,
    queue: Queue,
    running: BTreeMap<FeedId, Running>,
    budget: Budget,
    /// The ends of the intervals. Some of the feeds may have been removed since.
    intervals: BTreeSet<(Instant, FeedId)>,
    retired: Retired,
    overdue_nodes: usize,
}

#[derive(Debug)]
struct Running {
    state: Arc<State>,
    position: Position,
    started_at: Instant,
    cpu: CpuMeter,
    /// Dropping it cancels the run.
    guard: Option<DropGuard>,
}

impl Running {
    fn is_slow(&self, now: Instant) -> bool {
        self.cpu.total() >= QUICK || now - self.started_at >= SLOW_AFTER
    }
}

/// The feeds that are due, in order. Some may have been removed since.
#[derive(Debug, Default)]
struct Queue(VecDeque<FeedId>);

impl Queue {
    fn add_if_due(&mut self, id: FeedId, feed: &mut Feed, now: Instant) {
        if feed.phase == Phase::Idle && feed.is_due(now) && !feed.members.is_empty() {
            feed.phase = Phase::Queued;
            self.0.push_back(id);
        }
    }
}

impl Feeds {
    /// `state` must include every write that was acknowledged before `confirmed_at`.
    pub(super) fn new(state: Arc<State>, confirmed_at: Instant, quota: Arc<Quota>) -> Self {
        Self {
            position: Position { revision: state.revision, confirmed_at },
            state,
            feeds: BTreeMap::new(),
            ids: BTreeMap::new(),
            next_id: 0,
            quota,
            queue: Queue::default(),
            running: BTreeMap::new(),
            budget: Budget::new(confirmed_at),
            intervals: BTreeSet::new(),
            retired: Retired::default(),
            overdue_nodes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.feeds.is_empty()
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    /// Moves to a later state. Members whose privileges have changed move to other feeds.
    pub(super) fn advance(&mut self, state: Arc<State>, now: Instant) {
        if state.revision <= self.state.revision {
            return;
        }
        let mut changes = Changes::between(&self.state, &state);
        let mut moved = Vec::new();
        for (id, feed) in &mut self.feeds {
            feed.observe(&mut changes, self.position, now);
            if changes.in_definitions() {
                moved
                    .extend(feed.members.extract_if(.., |member| !member.key(&state).is_ok_and(|key| key == feed.key)));
            }
            self.queue.add_if_due(*id, feed, now);
        }
        self.position.revision = state.revision;
        self.state = state;
        for member in moved {
            self.join(member, now);
        }
    }

    /// Records that the current state includes every write that was acknowledged before `at`.
    pub(super) fn confirm(&mut self, at: Instant) {
        self.position.confirmed_at = self.position.confirmed_at.max(at);
    }

    /// The current state must be at least that of the member's read barrier.
    pub(super) fn join(&mut self, member: Member, now: Instant) {
        self.confirm(member.arrived_at);
        match self.feed_for(&member) {
            Ok(id) => {
                let feed = self.feeds.get_mut(&id).expect("`ids` lists only existing feeds");
                feed.add(member, self.position, now);
                self.queue.add_if_due(id, feed, now);
            }
            Err(error) => member.fail(error),
        }
    }

    fn feed_for(&mut self, member: &Member) -> Result<FeedId, Error> {
        let key = member.key(&self.state)?;
        if let Some(id) = self.ids.get(&key) {
            return Ok(*id);
        }
        let slot = self.quota.reserve(&member.owner, 1)?;
        self.next_id += 1;
        self.ids.insert(key.clone(), self.next_id);
        self.feeds.insert(self.next_id, Feed::new(key, slot));
        Ok(self.next_id)
    }

    /// Returns a run to start now. Its outcome must be passed to [`Self::finish`].
    pub(super) fn next_run(&mut self, now: Instant) -> Option<Run> {
        while let Some(id) = self.budget.release(now) {
            if let Some(feed) = self.feeds.get_mut(&id) {
                feed.phase = Phase::Idle;
                self.queue.add_if_due(id, feed, now);
            }
        }
        while self.intervals.first().is_some_and(|(at, _)| *at <= now)
            && let Some((_, id)) = self.intervals.pop_first()
        {
            if let Some(feed) = self.feeds.get_mut(&id) {
                feed.end_interval(now);
                self.queue.add_if_due(id, feed, now);
            }
        }

        while self.quick_runs(now).count() < QUICK_RUNS_MAX {
            let busy = self.busy_owners();
            let must_wait = |feed: &Feed| feed.is_slow && busy.contains(&feed.owner());
            let may_start = |id: &FeedId| !self.feeds.get(id).is_some_and(must_wait);
            let position = self.queue.0.iter().position(may_start)?;
            let id = self.queue.0.remove(position)?;
            if let Some(run) = self.start(id, now) {
                return Some(run);
            }
        }
        None
    }

    fn busy_owners(&self) -> Vec<&str> {
        let slow = self.running.keys().filter_map(|id| self.feeds.get(id)).filter(|feed| feed.is_slow);
        let mut owners: Vec<_> = slow.map(Feed::owner).collect();
        owners.sort_unstable();
        owners.chunk_by(PartialEq::eq).filter(|runs| runs.len() >= SLOW_RUNS_MAX).map(|runs| runs[0]).collect()
    }

    /// When each young run stops holding back the next.
    fn quick_runs(&self, now: Instant) -> impl Iterator<Item = Instant> {
        self.running.values().map(|running| running.started_at + QUICK).filter(move |until| *until > now)
    }

    /// When [`Self::next_run`] may have another run, if nothing else happens.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let interval_end = self.intervals.first().map(|(at, _)| *at);
        self.quick_runs(now).chain(self.budget.next_release()).chain(interval_end).min()
    }

    fn start(&mut self, id: FeedId, now: Instant) -> Option<Run> {
        let feed = self.feeds.get_mut(&id)?;
        // An impatient member must not make the run fail for the others.
        let remaining = feed.members.iter().filter(|member| member.end(now).is_none());
        let Some(member) = remaining.max_by_key(|member| member.query.timeout) else {
            feed.phase = Phase::Idle;
            return None;
        };
        feed.phase = Phase::Running;
        let abandoned = CancellationToken::new();
        let (state, cpu, guard) = (Arc::clone(&self.state), CpuMeter::default(), Some(abandoned.clone().drop_guard()));
        self.running.insert(id, Running { state, position: self.position, started_at: now, cpu: cpu.clone(), guard });
        Some(Run {
            feed: id,
            query: Query::clone(&member.query),
            requester: member.requester.clone(),
            owner: Arc::clone(&member.owner),
            state: Arc::clone(&self.state),
            previous: feed.version(),
            cpu,
            abandoned,
        })
    }

    pub(super) fn finish(&mut self, id: FeedId, Outcome { inputs, version }: Outcome, now: Instant) {
        let (Some(running), Some(feed)) = (self.running.remove(&id), self.feeds.get_mut(&id)) else { return };
        let mut cost = running.cpu.total();
        feed.is_slow = running.is_slow(now);
        feed.phase = Phase::Resting;
        self.intervals.extend(feed.start_interval(running.started_at).map(|end| (end, id)));
        let mut moved = Vec::new();
        match version {
            _ if inputs.audience > feed.key.audience => {
                moved = std::mem::take(&mut feed.members);
                moved.iter_mut().for_each(|member| member.audience = inputs.audience);
            }
            Ok(version) => {
                let previous = feed.version();
                // A first run is like any query. Charging it would delay all changes after a failover.
                if previous.is_none() {
                    cost = Duration::ZERO;
                }
                let replaced = previous.filter(|previous| !Arc::ptr_eq(previous, &version));
                let mut changes = Changes::between(&running.state, &self.state);
                feed.publish(Update { version, position: running.position }, inputs, &mut changes, self.position, now);
                if let Some(replaced) = replaced {
                    cost += DELIVERY_COST * feed.members.len() as u32;
                    self.retired.add(replaced);
                }
            }
            // These say nothing about the statement or the other members. The feed is still due.
            Err(Error::Query(query::Error::Killed(_) | query::Error::TooMany(_) | query::Error::Gone)) => {
                cost = cost.max(RETRY_COST);
            }
            Err(error) => {
                // The cause may be gone for a member that has joined since, such as a table that it has just pushed.
                moved.extend(feed.members.extract_if(.., |member| member.arrived_at > running.position.confirmed_at));
                feed.fail(&error);
            }
        }
        self.budget.charge(id, cost, now);
        for member in moved {
            self.join(member, now);
        }
    }

    /// Marks the feeds whose runs have turned out to be slow, and cancels those beyond their owner's limit.
    fn limit_slow_runs(&mut self, now: Instant) {
        let slow = self.running.iter().filter(|(_, running)| running.is_slow(now));
        for id in slow.map(|(id, _)| *id).collect::<Vec<_>>() {
            let Some(feed) = self.feeds.get(&id).filter(|feed| !feed.is_slow) else { continue };
            if self.busy_owners().contains(&feed.owner()) {
                self.running.entry(id).and_modify(|running| running.guard = None);
            }
            self.feeds.entry(id).and_modify(|feed| feed.is_slow = true);
        }
    }

    /// Takes note of the number of overdue nodes. They become so without any change of the state.
    pub(super) fn observe_overdue(&mut self, count: impl FnOnce(&State) -> usize, now: Instant) {
        let count = count(&self.state);
        if count > std::mem::replace(&mut self.overdue_nodes, count) {
            self.feeds.values_mut().for_each(|feed| feed.check_warnings(now));
        }
    }

    /// Removes ended members and unused feeds, sends progress, and queues the feeds whose timers have expired.
    pub(super) fn sweep(&mut self, now: Instant) {
        self.limit_slow_runs(now);
        self.feeds.retain(|id, feed| {
            feed.remove_ended(now);
            feed.send_progress(self.position, now);
            self.queue.add_if_due(*id, feed, now);
            // A resting feed stays, so that the budget also covers followers that retry a failing statement.
            let is_unused = feed.members.is_empty() && feed.phase != Phase::Resting;
            if is_unused {
                self.ids.remove(&feed.key);
                self.running.remove(id);
            }
            !is_unused
        });
        self.retired.prune();
    }

    pub(super) fn fail_all(&mut self, error: &Error) {
        for feed in self.feeds.values_mut() {
            feed.fail(error);
        }
    }
}
