//! A change: read, record, set, check, persist, test the next start and commit. A failed step leads to an undo.

use std::time::Duration;

use unum_proto::model::secrets::MASK;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::machine::{Machine, Results, Unreachable, attempt_of, is_success, keys_of, listed};
use super::record::{Record, State};
use super::stop_point::stop_if_planted;
use crate::source::adapter::{Adapter, Fault, Snapshot, Written};
use crate::source::setting::{Settings, Value};
use crate::source::{Persistence, Updated};

/// How often a change is written. It starts over without the keys that the server adjusted, and after complaints that
/// turn out to have another cause.
const ROUNDS_MAX: usize = 4;

/// A change that is interrupted this often in a row may be what crashes the server, and is rejected.
const INTERRUPTIONS_MAX: u32 = 5;

/// A single login can fail by chance, for example at the connection limit.
const LOGINS_MAX: u32 = 3;
const LOGIN_PAUSE: Duration = Duration::from_millis(50);

enum Round {
    /// The results of some or all keys.
    Decided(Results),
    /// The server logs these complaints even without the change.
    Standing(Vec<String>),
}

/// Why a write must be undone.
enum Setback {
    Fault(Fault),
    /// The key, the cause and the remedy of each value that the server did not take as requested.
    Wrong(Vec<(String, String, &'static str)>),
    Complaints(Vec<String>),
}

impl From<Fault> for Setback {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// What the server did before the change. A check that failed then proves nothing now.
struct Baseline<'a> {
    accepts_logins: bool,
    complaints: &'a [String],
}

fn for_all(updates: &[ConfigUpdate], outcome: &ConfigOutcome) -> Results {
    keys_of(updates).into_iter().map(|key| (key, outcome.clone().into())).collect()
}

fn rejected(updates: &[ConfigUpdate], why: String) -> Round {
    Round::Decided(for_all(updates, &ConfigOutcome::Rejected(why)))
}

/// Whether the adapter has written nothing for a key, and has nothing to persist.
fn is_refused(result: &Updated) -> bool {
    matches!(result.settled.outcome, ConfigOutcome::Rejected(_)) && result.settled.lasting != Persistence::OnlyInFile
}

impl Machine {
    pub(super) async fn change(
        &mut self,
        adapter: &mut dyn Adapter,
        mut updates: Vec<ConfigUpdate>,
    ) -> Result<Results, Unreachable> {
        let Some(change) = updates.first().map(|update| update.request.change) else { return Ok(Results::new()) };
        let has_unreported_effect = self
            .journal
            .record(change)
            .is_some_and(|record| record.state == State::Failed || attempt_of(&updates) <= record.attempt);
        let (mut results, mut standing) = (Results::new(), Vec::new());
        for _ in 0..ROUNDS_MAX {
            let round = self.round(adapter, &updates, &standing).await?;
            match round {
                Round::Decided(decided) => results.extend(decided),
                Round::Standing(complaints) => standing = complaints,
            }
            updates.retain(|update| !results.contains_key(&update.request.key));
            if updates.is_empty() {
                break;
            }
        }
        let why = format!("the checks failed {ROUNDS_MAX} times, for different reasons; set fewer keys at once");
        results.extend(for_all(&updates, &ConfigOutcome::Rejected(why)));
        if has_unreported_effect && let Some(at) = self.journal.position(change) {
            self.undo_rejected(adapter, at, &mut results).await?;
        }
        self.journal.settle_unapplied(change);
        self.journal.interruptions = None;
        self.save().await;
        Ok(results)
    }

    /// A rejection says that the change has had no effect, so it must also undo that of an earlier attempt.
    async fn undo_rejected(
        &mut self,
        adapter: &mut dyn Adapter,
        at: usize,
        results: &mut Results,
    ) -> Result<(), Unreachable> {
        let mut keys = Vec::new();
        for (key, result) in results.iter() {
            let is_rejected = matches!(result.settled.outcome, ConfigOutcome::Rejected(_));
            keys.extend((is_rejected && self.journal.records[at].before.contains_key(key)).then(|| key.clone()));
        }
        if keys.is_empty() {
            return Ok(());
        }
        let undone = self.undo(adapter, at, &keys, &[]).await?;
        for (_, result) in results.iter_mut().filter(|(key, _)| keys.contains(key)) {
            if let ConfigOutcome::Rejected(why) = &result.settled.outcome {
                *result = undone.verdict(why, "").into();
            }
        }
        Ok(())
    }

    async fn round(
        &mut self,
        adapter: &mut dyn Adapter,
        updates: &[ConfigUpdate],
        standing: &[String],
    ) -> Result<Round, Unreachable> {
        let Some(first) = updates.first() else { return Ok(Round::Decided(Results::new())) };
        let (change, keys) = (first.request.change, keys_of(updates));
        if self.interruptions(change) >= INTERRUPTIONS_MAX {
            let why = format!("the database or the agent stopped {INTERRUPTIONS_MAX} times while applying the change");
            return Ok(rejected(updates, why));
        }
        let mut before = match adapter.read(&keys).await {
            Ok(before) => before,
            Err(Fault::Refused(why)) => return Ok(rejected(updates, why)),
            Err(Fault::Unreachable(why)) => return Err(Unreachable(why)),
        };
        before.pending_edits.retain(|key| !keys.contains(key));
        if !before.pending_edits.is_empty() {
            let edits = listed(&before.pending_edits, ", ");
            if first.undoes.is_none() && !first.removes_override {
                let why = format!(
                    "the reload would also activate edits of {edits}, which a rollback cannot undo; reload or remove \
                     them first"
                );
                return Ok(rejected(updates, why));
            }
            self.note(format!("the reload also activated edits of {edits}"));
        }
        let baseline = Baseline { accepts_logins: log_in(adapter).await.is_ok(), complaints: standing };
        if !baseline.accepts_logins {
            self.note_unchecked("new logins (they failed before the change)");
        }
        stop_if_planted("read");

        let mut record = Record::new(change, attempt_of(updates), keys.clone(), &before);
        record.may_have_persisted = adapter.persists_at_once();
        let at = self.journal.begin(record, first.confirm_within);
        self.save().await;
        stop_if_planted("recorded");

        let setback = match self.write(adapter, at, updates, &baseline).await {
            Ok((results, state)) => {
                self.journal.commit(at, state);
                return Ok(Round::Decided(keys.into_iter().zip(results).collect()));
            }
            Err(Setback::Fault(Fault::Unreachable(why))) => return Err(Unreachable(why)),
            Err(setback) => setback,
        };
        let undone = self.undo(adapter, at, &keys, &[]).await?;
        self.journal.commit(at, undone.state());
        self.save().await;
        stop_if_planted("undone");

        let is_restored = undone.state() == State::Done;
        let restored = if is_restored { ", so the previous value was restored" } else { "" };
        let why = match setback {
            Setback::Wrong(wrong) if is_restored => {
                let mut results = Results::new();
                for (key, why, remedy) in wrong {
                    results.insert(key, undone.verdict(&format!("{why}{restored}"), remedy).into());
                }
                return Ok(Round::Decided(results));
            }
            Setback::Wrong(wrong) => {
                listed(&wrong.into_iter().map(|(key, why, _)| format!("{key}: {why}")).collect::<Vec<_>>(), "; ")
            }
            Setback::Complaints(mut complaints) => {
                let repeated = adapter.complaints().await;
                complaints.retain(|complaint| !repeated.contains(complaint));
                if complaints.is_empty() && is_restored {
                    return Ok(Round::Standing(repeated));
                }
                let complaints = if complaints.is_empty() { repeated } else { complaints };
                format!("the server logged: {}", listed(&complaints, "; "))
            }
            Setback::Fault(Fault::Refused(why) | Fault::Unreachable(why)) => why,
        };
        Ok(Round::Decided(for_all(updates, &undone.verdict(&format!("{why}{restored}"), ""))))
    }

    /// Sets, checks and persists the values. A value reaches no startup file before its checks, if the target allows.
    async fn write(
        &mut self,
        adapter: &mut dyn Adapter,
        at: usize,
        updates: &[ConfigUpdate],
        baseline: &Baseline<'_>,
    ) -> Result<(Vec<Updated>, State), Setback> {
        let keys = keys_of(updates);
        let written = adapter.set(updates).await?;
        stop_if_planted("set");
        let record = &mut self.journal.records[at];
        let (mut results, mut wrong) = (Vec::new(), Vec::new());
        for (key, written) in keys.iter().zip(written) {
            match written {
                Written::Done(result) => {
                    if is_refused(&result) {
                        record.before.remove(key);
                    }
                    results.push(result);
                }
                Written::Wrong { why, remedy } => wrong.push((key.clone(), why, remedy)),
            }
        }
        if !wrong.is_empty() {
            return Err(Setback::Wrong(wrong));
        }
        if results.iter().all(is_refused) {
            record.observe(&Snapshot::default());
            return Ok((results, State::Done));
        }
        record.observe(&adapter.read(&keys).await?);
        let mut effects = Settings::new();
        let mut concerned = keys.clone();
        if adapter.persists_effects() && !record.effects().is_empty() {
            concerned.extend(record.effects());
            effects = record.add_places(adapter.read(&concerned).await?);
        }

        if baseline.accepts_logins
            && let Err(why) = log_in(adapter).await
        {
            return Err(Fault::Refused(format!("a new connection failed with this value: {why}")).into());
        }
        let complaints = adapter.complaints().await;
        if complaints.iter().any(|complaint| !baseline.complaints.contains(complaint)) {
            return Err(Setback::Complaints(complaints));
        }
        if !complaints.is_empty() {
            self.note_unchecked("the reload (the server logs failures even without this change; see its log)");
        }
        self.journal.records[at].may_have_persisted = true;
        self.save().await;
        stop_if_planted("checked");

        adapter.persist_effects(&effects).await?;
        adapter.persist(updates, &mut results).await?;
        stop_if_planted("persisted");
        let now = adapter.read(&concerned).await?;
        self.journal.records[at].observe(&now);
        let state = self.conclude(at, updates, &mut results, &now);
        if state == State::Done {
            self.test_start(adapter, updates, &mut results, &effects, &now).await?;
        }
        Ok((results, state))
    }

    /// Completes the results from what was read back, and forgets the keys that have not changed.
    fn conclude(&mut self, at: usize, updates: &[ConfigUpdate], results: &mut [Updated], now: &Snapshot) -> State {
        let mut state = State::Done;
        for (ConfigUpdate { request, removes_override, .. }, result) in updates.iter().zip(results) {
            let key = &request.key;
            let Some((was, is)) = self.journal.records[at].before.get(key).zip(now.settings.get(key)) else { continue };
            if !is_success(result) {
                if was.matches(is) {
                    self.journal.records[at].before.remove(key);
                } else if let ConfigOutcome::Rejected(why) | ConfigOutcome::Failed(why) = &result.settled.outcome {
                    (result.settled.outcome, state) = (ConfigOutcome::Failed(why.clone()), State::Failed);
                }
                continue;
            }
            if *removes_override {
                continue;
            }
            result.details.added_override |= was.entry == Value::Absent && is.entry != Value::Absent;
            if result.settled.outcome == ConfigOutcome::Applied
                && result.settled.lasting == Persistence::Kept
                && let Some(next) =
                    is.persisted.as_deref().filter(|next| *next != is.running.text().unwrap_or_default())
            {
                let next = if self.is_secret(key, next) { MASK } else { next };
                result.settled.lasting = Persistence::Lost;
                result.details.warning = Some(format!("the server's files set it to {next}"));
            }
        }
        state
    }
}

async fn log_in(adapter: &mut dyn Adapter) -> Result<(), String> {
    for _ in 1..LOGINS_MAX {
        if adapter.log_in().await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(LOGIN_PAUSE).await;
    }
    adapter.log_in().await
}
