//! The record of one change: the state before and after it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use unum_proto::model::ChangeId;

use crate::source::adapter::{Goal, Snapshot};
use crate::source::now_us;
use crate::source::setting::{Settings, Value};

/// How long after a write other differences still count as its side effects. After a longer interruption, they may be
/// somebody else's work, such as the `read_only = OFF` of a failover.
const ATTRIBUTION_US: i64 = 600_000_000;

/// How much a start time that is computed from the uptime may vary without a restart.
const START_JITTER_US: u64 = 2_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    /// An attempt has begun, and has been neither checked nor undone.
    Writing,
    /// The last attempt ended in a known state.
    Done,
    /// The last attempt failed, and left differences.
    Failed,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub change: ChangeId,
    /// The ID of the change's cluster. Records of version 0.4.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    pub attempt: u32,
    /// The requested keys. One that is not in `before` has nothing to undo.
    pub keys: Vec<String>,
    pub state: State,
    /// All settings until `after` is known, and then the requested ones and the side effects.
    pub before: Settings,
    pub after: Option<Settings>,
    /// The part of `before` that an unfinished undo restores.
    pub goal: Option<Settings>,
    pub may_have_persisted: bool,
    /// Settings that differed after a long interruption, for an unknown reason.
    pub unexplained: BTreeSet<String>,
    pub evicted_keys: Option<u64>,
    written_at_us: i64,
    server_started_at_us: Option<i64>,
}

impl Record {
    pub(super) fn new(change: ChangeId, attempt: u32, keys: Vec<String>, before: &Snapshot) -> Self {
        let mut settings = before.settings.clone();
        settings.retain(|key, setting| !setting.is_static || keys.contains(key));
        for (_, setting) in settings.iter_mut().filter(|(key, _)| !keys.contains(key)) {
            *setting = setting.running_only();
        }
        Self {
            change,
            cluster: None,
            attempt,
            keys,
            state: State::Writing,
            before: settings,
            after: None,
            goal: None,
            may_have_persisted: false,
            unexplained: BTreeSet::new(),
            evicted_keys: before.evicted_keys,
            written_at_us: now_us(),
            server_started_at_us: before.started_at_us,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.state == State::Writing || self.goal.is_some()
    }

    /// Sets `after`, and forgets the settings that the write did not affect.
    pub(super) fn observe(&mut self, now: &Snapshot) {
        let starts = self.server_started_at_us.zip(now.started_at_us);
        // A restart drops other people's temporary values, which an undo must not bring back.
        let has_restarted = starts.is_some_and(|(then, now)| then.abs_diff(now) > START_JITTER_US);
        let is_late = now_us().saturating_sub(self.written_at_us) > ATTRIBUTION_US;
        self.before.retain(|key, was| {
            if self.keys.contains(key) {
                return true;
            }
            let differs = !has_restarted && now.settings.get(key).is_some_and(|is| !is.running.matches(&was.running));
            if differs && is_late {
                self.unexplained.insert(key.clone());
            }
            differs && !is_late
        });
        let after = now.settings.iter().filter(|(key, _)| self.before.contains_key(*key));
        self.after = Some(after.map(|(key, setting)| (key.clone(), setting.clone())).collect());
    }

    /// The side effects, once the write has been observed.
    pub(super) fn effects(&self) -> Vec<String> {
        self.before.keys().filter(|key| !self.keys.contains(key)).cloned().collect()
    }

    /// Records the entries and lines of the side effects, before they are persisted. Returns their current states.
    pub(super) fn add_places(&mut self, now: Snapshot) -> Settings {
        let mut effects = now.settings;
        effects.retain(|key, _| self.before.contains_key(key) && !self.keys.contains(key));
        for (key, was) in &mut self.before {
            if let Some(is) = effects.get(key) {
                (was.entry, was.line) = (is.entry.clone(), is.line.clone());
            }
        }
        effects
    }

    /// The settings whose entries and lines are recorded.
    pub(super) fn placed_keys(&self) -> Vec<String> {
        let is_placed =
            |key: &String| self.before[key].entry != Value::Unknown || self.before[key].line != Value::Unknown;
        self.keys.iter().cloned().chain(self.effects().into_iter().filter(is_placed)).collect()
    }

    /// Sets `goal` to `keys` and the side effects. Returns the settings that it leaves alone, because somebody else may
    /// have changed them.
    pub(super) fn plan_undo(&mut self, keys: &[String], now: &Snapshot) -> BTreeSet<String> {
        if self.after.is_none() {
            self.observe(now);
        }
        let after = self.after.clone().unwrap_or_default();
        let runs_as = |settings: &Settings, key: &String| {
            settings.get(key).zip(now.settings.get(key)).is_some_and(|(then, now)| then.running.matches(&now.running))
        };
        // The side effects may belong to a key that stays in effect.
        let is_partial =
            self.keys.iter().any(|key| !keys.contains(key) && self.before.contains_key(key) && runs_as(&after, key));
        let (mut goal, mut others) = (Settings::new(), self.unexplained.clone());
        for (key, setting) in &self.before {
            let is_side_effect = !is_partial && !self.keys.contains(key);
            if keys.contains(key) || (is_side_effect && (runs_as(&after, key) || runs_as(&self.before, key))) {
                goal.insert(key.clone(), setting.clone());
            } else if is_side_effect {
                others.insert(key.clone());
            }
        }
        self.goal = Some(goal);
        others
    }

    /// What to restore. Until the server has been read and the undo is planned, that is only `keys`.
    pub(super) fn goals(&self, keys: &[String], now: Option<&Snapshot>) -> Vec<Goal> {
        let wanted = self.before.iter().filter(|(key, _)| match &self.goal {
            Some(goal) => goal.contains_key(*key),
            None => keys.contains(key),
        });
        let goals = wanted.map(|(key, wanted)| Goal {
            key: key.clone(),
            now: now.map_or_else(|| wanted.unread(), |now| now.settings.get(key).cloned().unwrap_or_default()),
            wanted: wanted.clone(),
            is_requested: self.keys.contains(key),
        });
        goals.collect()
    }

    /// Forgets the restored settings. After a failure it keeps all of them, so that the undo can be repeated.
    pub(super) fn end_undo(&mut self, goals: &[Goal], is_restored: bool) {
        self.goal = None;
        if self.after.is_none() {
            self.before.retain(|key, _| self.keys.contains(key));
        }
        let after = self.after.get_or_insert_default();
        for Goal { key, now, wanted, .. } in goals {
            // A restart may have activated a restart-only value, which then stays until the next one.
            if is_restored && now.running.matches(&wanted.running) {
                self.before.remove(key);
                after.remove(key);
            } else {
                after.insert(key.clone(), now.clone());
            }
        }
    }

    /// Merges the record of an earlier attempt of the same change, whose `before` is the one to return to.
    pub(super) fn absorb(&mut self, mut earlier: Self) {
        if self.before.is_empty() {
            (self.state, self.attempt) = (earlier.state, earlier.attempt);
        }
        if !earlier.before.is_empty() {
            self.evicted_keys = earlier.evicted_keys;
        }
        earlier.keys.retain(|key| !self.keys.contains(key));
        self.keys.append(&mut earlier.keys);
        self.before.append(&mut earlier.before);
        let mut after = earlier.after.unwrap_or_default();
        after.extend(self.after.take().unwrap_or_default());
        self.after = Some(after);
        self.may_have_persisted |= earlier.may_have_persisted;
        self.unexplained.append(&mut earlier.unexplained);
    }

    #[cfg(test)]
    pub(super) fn age_beyond_attribution(&mut self) {
        self.written_at_us -= 2 * ATTRIBUTION_US;
    }
}
