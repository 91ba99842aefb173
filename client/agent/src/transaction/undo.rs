//! An undo: restores a record and reads it back. A failed check, a recovery, a revert and a rollback all use it.

use std::collections::BTreeMap;

use unum_proto::model::secrets::{MASK, redacted};
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::machine::{Machine, Results, Unreachable, attempt_of, keys_of, listed};
use super::record::{Record, State};
use super::stop_point::stop_if_planted;
use crate::source::Updated;
use crate::source::adapter::{Adapter, Fault, Goal, Remarks, Snapshot};
use crate::source::setting::Value;

/// The first pass writes the requested keys. The others write whatever still differs, because restoring one setting
/// can restore or change another.
const PASSES_MAX: usize = 4;

/// What an undo has read back.
#[derive(Default)]
pub(super) struct Undone {
    /// What differs from the record. Empty after a success.
    problems: Vec<String>,
    notes: Vec<String>,
    /// For each requested key, whether it needs a restart, and the value that it has or will then have.
    values: BTreeMap<String, (bool, Option<String>)>,
}

impl Undone {
    pub(super) fn state(&self) -> State {
        if self.problems.is_empty() { State::Done } else { State::Failed }
    }

    /// The outcome of a value that was undone because of `why`.
    pub(super) fn verdict(&self, why: &str, remedy: &str) -> ConfigOutcome {
        let mut parts = vec![why.to_owned()];
        if !self.problems.is_empty() {
            parts.push(format!("the previous state could not be restored: {}", listed(&self.problems, "; ")));
        }
        parts.extend((!remedy.is_empty()).then(|| remedy.to_owned()));
        parts.extend(self.notes.iter().cloned());
        let text = parts.join("; ");
        if self.problems.is_empty() { ConfigOutcome::Rejected(text) } else { ConfigOutcome::Failed(text) }
    }

    /// The result of the undo itself, for one key or for all.
    pub(super) fn result(&self, key: Option<&str>) -> Updated {
        let notes = (!self.notes.is_empty()).then(|| self.notes.join("; "));
        let (needs_restart, canonical) = key.and_then(|key| self.values.get(key)).cloned().unwrap_or_default();
        let mut result =
            Updated::from(if needs_restart { ConfigOutcome::NeedsRestart } else { ConfigOutcome::Applied });
        if self.problems.is_empty() {
            (result.details.canonical, result.details.warning) = (canonical, notes);
        } else {
            let notes = notes.map(|notes| format!("; {notes}")).unwrap_or_default();
            result.settled.outcome = ConfigOutcome::Failed(listed(&self.problems, "; ") + &notes);
        }
        result.details.is_verified = true;
        result
    }

    pub(super) fn results(&self, updates: &[ConfigUpdate]) -> Results {
        keys_of(updates).into_iter().map(|key| (key.clone(), self.result(Some(&key)))).collect()
    }
}

/// The value that the cluster has sent with a rollback.
fn former_value<'a>(rollback: &'a [ConfigUpdate], key: &str) -> Option<&'a str> {
    rollback.iter().find(|update| update.request.key == key).map(|update| update.request.value.as_str())
}

impl Machine {
    /// Rolls back keys for which the journal suffices.
    pub(super) async fn roll_back(
        &mut self,
        adapter: &mut dyn Adapter,
        updates: &[ConfigUpdate],
    ) -> Result<Results, Unreachable> {
        let of = updates.first().and_then(|update| update.undoes);
        let Some(at) = of.and_then(|of| self.journal.position(of)) else {
            return Ok(Undone::default().results(updates));
        };
        let undone = self.undo(adapter, at, &keys_of(updates), updates).await?;
        self.journal.prune();
        self.save().await;
        stop_if_planted("undone");
        Ok(undone.results(updates))
    }

    /// Restores `keys` and their side effects from the record at index `at`. `rollback` has the cluster's request, if
    /// it made one. The caller saves the result.
    pub(super) async fn undo(
        &mut self,
        adapter: &mut dyn Adapter,
        at: usize,
        keys: &[String],
        rollback: &[ConfigUpdate],
    ) -> Result<Undone, Unreachable> {
        let record = &self.journal.records[at];
        let (change, attempt) = match rollback.first() {
            Some(update) => (update.request.change, attempt_of(rollback)),
            None => (record.change, record.attempt),
        };
        let all_keys = record.placed_keys();
        let (mut undone, mut remarks) = (Undone::default(), Remarks::new());
        let (mut pass, mut previous) = (0, Vec::<Goal>::new());
        let (now, goals) = loop {
            // The change may be what keeps the server from being read.
            let now = match adapter.read(&all_keys).await {
                Ok(now) => Ok(now),
                Err(Fault::Refused(why)) => Err(why),
                Err(Fault::Unreachable(why)) => return Err(Unreachable(why)),
            };
            if let Ok(now) = &now
                && self.journal.records[at].goal.is_none()
            {
                self.plan_undo(at, keys, rollback, now, &mut undone.notes);
                self.save().await;
                stop_if_planted("undo-recorded");
            }
            let goals = self.journal.records[at].goals(keys, now.as_ref().ok());
            let mut due = goals.clone();
            // A write that was interrupted may not show yet, as before a reload.
            let is_blind = pass == 0 || now.is_err();
            due.retain(|goal| match is_blind {
                true => goal.is_requested && goal.wanted.running != Value::Unknown,
                false => goal.difference().is_some(),
            });
            if pass == PASSES_MAX || (!is_blind && (due.is_empty() || due == previous)) {
                break (now, goals);
            }
            if !is_blind {
                previous.clone_from(&due);
            }
            if is_blind && self.journal.records[at].may_have_persisted {
                for key in guess_entries(&mut due, rollback) {
                    self.note_unchecked(&format!("the earlier persisted value of {key} (no access)"));
                }
            }
            if !due.is_empty() {
                remarks.retain(|key, _| due.iter().all(|goal| goal.key != *key));
                let restored = adapter.restore(change, attempt, &due).await;
                stop_if_planted("undo-written");
                match restored {
                    Ok(new) => remarks.extend(new),
                    Err(Fault::Unreachable(why)) => return Err(Unreachable(why)),
                    Err(Fault::Refused(why)) => {
                        remarks.extend(due.into_iter().map(|goal| (goal.key, ConfigOutcome::Rejected(why.clone()))));
                    }
                }
            }
            pass += 1;
        };
        undone.problems = self.problems(&goals, &remarks);
        match &now {
            Ok(now) => self.describe(at, &goals, rollback, now, &remarks, &mut undone),
            Err(why) => undone.problems.push(format!("the settings cannot be read back: {why}")),
        }
        for Goal { key, .. } in goals.iter().filter(|goal| goal.has_leftover()) {
            self.note_unchecked(&format!("the persisted value of {key} (an override with the earlier value remains)"));
            if let Some(ConfigOutcome::Rejected(why)) = remarks.get(key) {
                undone.notes.push(format!("an override of {key} with the earlier value remains; {why}"));
            }
        }
        self.journal.records[at].end_undo(&goals, undone.problems.is_empty());
        Ok(undone)
    }

    /// Fixes what to restore. A rollback also gets a record of its own, so that it can be rolled back in turn.
    fn plan_undo(
        &mut self,
        at: usize,
        keys: &[String],
        rollback: &[ConfigUpdate],
        now: &Snapshot,
        notes: &mut Vec<String>,
    ) {
        let record = &mut self.journal.records[at];
        let others = Vec::from_iter(record.plan_undo(keys, now));
        if !others.is_empty() {
            notes.push(format!("not restored, because somebody else may have set them: {}", listed(&others, ", ")));
        }
        let (goal, placed) = (record.goal.clone().unwrap_or_default(), record.placed_keys());
        let edits: Vec<_> = now.pending_edits.iter().filter(|key| !goal.contains_key(*key)).cloned().collect();
        if !edits.is_empty() && !goal.is_empty() {
            notes.push(format!("the reload also activated edits of {}", listed(&edits, ", ")));
        }
        if let Some(update) = rollback.first()
            && self.journal.position(update.request.change).is_none()
        {
            let mut own = Record::new(update.request.change, attempt_of(rollback), placed, now);
            own.keys = keys.to_vec();
            own.before.retain(|key, _| goal.contains_key(key));
            (own.state, own.after, own.may_have_persisted) = (State::Done, Some(goal), true);
            self.journal.records.push(own);
        }
    }

    /// What differs from the record, and why.
    fn problems(&self, goals: &[Goal], remarks: &Remarks) -> Vec<String> {
        let (mut problems, mut secrets) = (Vec::new(), Vec::new());
        for goal in goals {
            let key = &goal.key;
            let texts = goal.now.values().into_iter().chain(goal.wanted.values()).filter_map(Value::text);
            secrets.extend(texts.filter(|text| self.is_secret(key, text)));
            let difference = goal.difference().map(|(place, now, wanted)| {
                format!("the {place} of {key} is {} instead of {}", self.shown(key, now), self.shown(key, wanted))
            });
            problems.extend(match (difference, remarks.get(key)) {
                _ if goal.wanted.running == Value::Unknown && goal.is_requested => {
                    Some(format!("the earlier value of {key} is a secret, which the agent does not store"))
                }
                (_, Some(ConfigOutcome::Failed(why))) => Some(format!("{key}: {why}")),
                (Some(difference), Some(ConfigOutcome::Rejected(why))) => Some(format!("{difference} ({why})")),
                (difference, _) => difference,
            });
        }
        problems.iter().map(|problem| redacted(problem, secrets.iter().copied())).collect()
    }

    fn shown<'a>(&self, key: &str, value: &'a Value) -> &'a str {
        match value.text() {
            Some(text) if self.is_secret(key, text) => MASK,
            Some("") => "empty",
            Some(text) => text,
            None => "unset",
        }
    }

    /// Adds the restored values, and what no setting brings back.
    fn describe(
        &self,
        at: usize,
        goals: &[Goal],
        rollback: &[ConfigUpdate],
        now: &Snapshot,
        remarks: &Remarks,
        undone: &mut Undone,
    ) {
        for update in rollback {
            let key = &update.request.key;
            let Some(setting) = now.settings.get(key) else { continue };
            let recorded = goals.iter().find(|goal| goal.key == *key && goal.wanted.entry != Value::Unknown);
            let recorded = recorded.and_then(|goal| goal.wanted.running.text());
            let next = setting.persisted.as_deref().or(recorded).unwrap_or(update.request.value.as_str());
            let value = if setting.is_static { Some(next) } else { setting.running.text() };
            let needs_restart =
                value != setting.running.text() || remarks.get(key) == Some(&ConfigOutcome::NeedsRestart);
            let value = value.filter(|value| !self.is_secret(key, value)).map(str::to_owned);
            undone.values.insert(key.clone(), (needs_restart, value));
        }
        if let Some((then, now)) = self.journal.records[at].evicted_keys.zip(now.evicted_keys)
            && now > then
        {
            undone.notes.push(format!("{} keys were evicted since the change, and are lost", now - then));
        }
    }
}

/// Replaces each entry that could not be recorded with the likeliest one: the cluster's value, or the running one.
/// Returns their keys.
fn guess_entries(goals: &mut [Goal], rollback: &[ConfigUpdate]) -> Vec<String> {
    let mut guessed = Vec::new();
    for goal in goals.iter_mut().filter(|goal| goal.wanted.entry == Value::Unknown) {
        let guess = former_value(rollback, &goal.key).or(goal.wanted.running.text()).map(str::to_owned);
        goal.wanted.entry = guess.into();
        guessed.push(goal.key.clone());
    }
    guessed
}
