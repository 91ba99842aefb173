//! One shared result and its members: whether it is still valid, and who has yet to get it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_common::fault_injection::{Bug, planted};
use unum_sql::tables::tracking::{Changes, Effect, Inputs};

use super::Error;
use super::mailbox::{Position, Update};
use super::member::{Key, Member};
use super::quota::Reservation;
use super::version::Version;

/// The time between runs of a statement with untracked inputs, unless it has an interval of its own.
const UNTRACKED_INTERVAL: Duration = Duration::from_secs(1);

/// How long node counts and warnings may lag if the rows are unaffected.
const COVERAGE_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Feed {
    pub(super) key: Key,
    pub(super) members: Vec<Member>,
    pub(super) phase: Phase,
    /// Whether its latest run has turned out to be slow.
    pub(super) is_slow: bool,
    /// When it must run again even if nothing else changes.
    due_at: Option<Instant>,
    /// The end of its interval. It is `None` while a member waits for its first result.
    not_before: Option<Instant>,
    latest: Option<Update>,
    /// The inputs of `latest`, until one of them changes.
    unchanged: Option<Inputs>,
    slot: Reservation,
}

/// A feed goes through these in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Idle,
    Queued,
    Running,
    Resting,
}

impl Feed {
    pub(super) fn new(key: Key, slot: Reservation) -> Self {
        let members = Vec::new();
        Self {
            key,
            members,
            phase: Phase::Idle,
            is_slow: false,
            due_at: None,
            not_before: None,
            latest: None,
            unchanged: None,
            slot,
        }
    }

    /// The user or address that opened it.
    pub(super) fn owner(&self) -> &str {
        &self.slot.owner
    }

    pub(super) fn version(&self) -> Option<Arc<Version>> {
        self.latest.as_ref().map(|latest| Arc::clone(&latest.version))
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now) && self.not_before.is_none_or(|at| at <= now)
    }

    /// Starts the interval that follows a run. Returns its end, unless the feed has no interval.
    pub(super) fn start_interval(&mut self, started_at: Instant) -> Option<Instant> {
        self.not_before = self.key.interval().map(|interval| started_at + interval);
        self.not_before
    }

    /// Shows in the process list whether the budget holds the feed back beyond its interval.
    pub(super) fn end_interval(&mut self, now: Instant) {
        let stage = if self.phase == Phase::Resting && self.is_due(now) { "throttled" } else { "following" };
        for member in self.members.iter().filter(|member| !member.is_waiting()) {
            member.handle().set_stage(stage);
        }
    }

    fn run_at_once(&mut self, now: Instant) {
        self.not_before = None;
        self.run_by(now);
    }

    fn run_by(&mut self, at: Instant) {
        self.due_at = Some(self.due_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// Records that the latest result is also valid at the hub's position, if that is known.
    fn extend_to(&mut self, position: Position) {
        if let (Some(latest), Some(inputs)) = (&mut self.latest, &self.unchanged)
            && !inputs.has_untracked
        {
            latest.position = position;
        }
    }

    /// Takes note of the changes since the state at `before`.
    pub(super) fn observe(&mut self, changes: &mut Changes<'_>, before: Position, now: Instant) {
        match self.unchanged.as_ref().map(|inputs| changes.effect_on(inputs)) {
            None | Some(Effect::Nothing) => {}
            Some(Effect::Coverage) => self.run_by(now + COVERAGE_DELAY),
            // The next change would repair a single omission before a client sees it.
            Some(Effect::Rows) if planted(Bug::SkipRun) && (before.revision / 100).is_multiple_of(2) => {}
            Some(Effect::Rows) => {
                self.extend_to(before);
                self.unchanged = None;
                self.run_by(now);
            }
        }
    }

    /// Repeats a result about nodes, whose warnings may have changed with the time.
    pub(super) fn check_warnings(&mut self, now: Instant) {
        if self.unchanged.as_ref().is_some_and(Inputs::has_tables) {
            self.run_by(now);
        }
    }

    /// A new member gets the latest result only if a run would give the same, including the warnings.
    pub(super) fn add(&mut self, mut member: Member, position: Position, now: Instant) {
        member.start_waiting(position.revision, now);
        self.extend_to(position);
        if let (Some(latest), None) = (&self.latest, self.due_at) {
            member.offer(latest, now);
        }
        if member.is_waiting() {
            self.run_at_once(now);
        }
        self.members.push(member);
    }

    /// Delivers a run's result. `changes` lead from the state that it read to the hub's `position`.
    pub(super) fn publish(
        &mut self,
        update: Update,
        inputs: Inputs,
        changes: &mut Changes<'_>,
        position: Position,
        now: Instant,
    ) {
        let is_new = self.latest.as_ref().is_none_or(|latest| !Arc::ptr_eq(&latest.version, &update.version));
        // Members may have been told of a later revision than the run's. The previous rows were valid at both.
        let ran_at = match &self.latest {
            Some(latest) if latest.position.revision > update.position.revision => latest.position,
            _ => update.position,
        };
        self.due_at = if inputs.has_untracked {
            Some(self.not_before.unwrap_or(now + UNTRACKED_INTERVAL))
        } else {
            // A warning can depend on the clock.
            (!update.version.summary.footer.warnings.is_empty()).then_some(now + COVERAGE_DELAY)
        };
        self.latest = Some(Update { position: ran_at, ..update });
        self.unchanged = Some(inputs);
        self.observe(changes, ran_at, now);
        self.offer_where(position, now, &|member| is_new || member.is_waiting());
        if self.members.iter().any(Member::is_waiting) {
            self.run_at_once(now);
        }
    }

    pub(super) fn send_progress(&mut self, position: Position, now: Instant) {
        self.offer_where(position, now, &|member| member.needs_progress(position.confirmed_at, now));
    }

    fn offer_where(&mut self, position: Position, now: Instant, is_owed: &dyn Fn(&Member) -> bool) {
        self.extend_to(position);
        let Some(latest) = &self.latest else { return };
        for member in self.members.iter_mut().filter(|member| is_owed(member)) {
            member.offer(latest, now);
        }
    }

    /// Removes the members that were killed, have disconnected or have waited too long.
    pub(super) fn remove_ended(&mut self, now: Instant) {
        self.members.retain(|member| {
            let Some(error) = member.end(now) else { return true };
            member.fail(error.into());
            false
        });
    }

    pub(super) fn fail(&mut self, error: &Error) {
        for member in self.members.drain(..) {
            member.fail(error.clone());
        }
    }
}
