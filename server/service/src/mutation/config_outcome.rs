//! What a configuration statement waits for, and its warnings about the outcome.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use unum_catalog::settings::rollout::{is_active, reason_of};
use unum_catalog::settings::{Kind, Phase, Setting, Target, TargetState};
use unum_catalog::tables::pushed_rows::rows;
use unum_catalog::{NodeStatus, State};
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome, Diagnostic, DiagnosticCode, ValueRef};
use unum_proto::schemas::current::SOURCE_PROBLEMS;
use unum_proto::stored::{Rollout, RolloutState, TargetDetails};
use unum_proto::stored_text;
use unum_sql::configure::{ConfigOperation, Configure};
use unum_sql::tables::rollouts::{EXPERIMENT, state_name};
use unum_sql::tables::unum::config::changes::is_failed;

use crate::error::Error;
use crate::rollout::{abbreviate_nodes, has_workload, is_inconclusive};

const NOTES_MAX: usize = 10;

fn targets(state: &State, change: ChangeId) -> impl Iterator<Item = (&Setting, &Target)> {
    state.config.targets.get(&change).into_iter().flatten().map(|(setting, target)| (setting, target.as_ref()))
}

/// Whether `WAIT` should keep waiting for the change. It keeps waiting while a rollout's monitoring data is missing or
/// stale, because the data may still arrive.
///
/// `pending` is the setting that the previous call found pending. The search resumes there, so that all calls together
/// take linear time.
pub(super) fn is_awaited(state: &State, change: ChangeId, pending: &mut Option<Setting>) -> bool {
    if let Some(rollout) = state.active_rollout(change) {
        return !rollout.is_paused && rollout.state() != RolloutState::Untested && !is_inconclusive(rollout);
    }
    let change = rollback_of(state, change).unwrap_or(change);
    let Some(targets) = state.config.targets.get(&change) else { return false };
    has_pending(targets, pending)
}

fn has_pending(targets: &OrdMap<Setting, Arc<Target>>, pending: &mut Option<Setting>) -> bool {
    let rest = pending.take().into_iter().flat_map(|setting| targets.range(setting..));
    // Finish with all targets, because an earlier one can become pending again.
    let found = rest.chain(targets.iter()).find(|(_, target)| target.state == TargetState::Pending);
    *pending = found.map(|(setting, _)| setting.clone());
    pending.is_some()
}

fn failure(state: &State, change: ChangeId) -> Option<String> {
    let mut failed = targets(state, change).filter(|(_, target)| is_failed(&target.state));
    let (Setting { node, key }, target) = failed.next()?;
    let (count, total, why) =
        (1 + failed.count(), targets(state, change).count(), target.state.error().unwrap_or("no reason"));
    Some(format!("{count} of {total} settings of change {change} failed or were rejected ({key} on {node}: {why})"))
}

/// Corrects the advice in a refusal of `apply`, whose texts are part of the data format.
pub(super) fn refusal(state: &State, configure: &Configure, why: String) -> String {
    if let ConfigOperation::Rollback(of) = configure.what {
        // Rolling back that later change would bring the value back.
        let is_done = |id: ChangeId| targets(state, id).all(|(_, target)| !is_failed(&target.state));
        let mut rollbacks = state.config.changes.iter().filter(|(_, change)| change.kind == Kind::Rollback { of });
        return match rollbacks.find(|(id, change)| change.phase != Phase::Cancelled && is_done(**id)) {
            Some((id, _)) => format!("change {of} was already rolled back by change {id}"),
            None => format!("{why}; config_changes shows which changes were applied"),
        };
    }

    // Cancelling a rollout would leave its canaries with an untested value.
    let rollouts = state.rollouts().filter(|(_, rollout)| is_active(rollout));
    let mut advice = rollouts.filter_map(|(id, _)| Some((id, why.strip_suffix(&format!("CANCEL CHANGE {id}"))?)));
    advice.next().map_or_else(|| why.clone(), |(id, start)| format!("{start}ROLLBACK CHANGE {id}"))
}

/// Refuses to resume a change whose canary failed.
pub(super) fn check_canaries(state: &State, change: ChangeId) -> Result<(), Error> {
    let is_held = state.config.changes.get(&change).is_some_and(|change| change.phase == Phase::Canary);
    match failure(state, change).filter(|_| is_held) {
        Some(failure) => Err(Error::ChangeRefused(format!(
            "the canary failed: {failure}; run ROLLBACK CHANGE {change}, or RESUME CHANGE {change} FORCE to go on"
        ))),
        None => Ok(()),
    }
}

pub(super) fn warnings(state: &State, change: ChangeId, configure: &Configure) -> Vec<Diagnostic> {
    let rollout = state.rollout(change);
    if configure.options.dry_run {
        let stages = rollout.into_iter().flat_map(|rollout| &rollout.stages).zip(1..);
        let stages = stages.map(|(stage, number)| format!("stage {number}: {}", abbreviate_nodes(&stage.nodes)));
        let restarts = by_node(state, change, |setting, target| needs_restart(state, setting, target));
        let privileges = by_node(state, change, |setting, _| missing_privilege(state, setting));
        let untestable = rollout.and_then(|rollout| untestable(state, change, rollout));
        return stages.chain(untestable).chain(restarts).chain(privileges).map(Diagnostic::other).collect();
    }
    if configure.options.wait.is_none() {
        return Vec::from_iter(kept_after_cancel(state, configure).map(Diagnostic::other));
    }
    let latest = rollback_of(state, change).unwrap_or(change);
    let mut notes = by_node(state, latest, |setting, target| match target.state {
        TargetState::Pending => Some(still_pending(state, latest, setting)),
        TargetState::Decided(ConfigOutcome::NeedsRestart) => {
            Some(match state.target_details(latest, setting).and_then(|details| details.warning.as_ref()) {
                Some(warning) => format!("{} needs a restart, but check it first: {warning}", setting.key),
                None => format!("{} needs a restart; restart the server when convenient", setting.key),
            })
        }
        TargetState::Decided(ConfigOutcome::Applied) => {
            Some(format!("{}: {}", setting.key, state.target_details(latest, setting)?.warning.as_ref()?))
        }
        _ => None,
    });
    notes.extend(kept_after_cancel(state, configure));
    let completed = rollout.filter(|rollout| rollout.state() == RolloutState::Completed && !rollout.reason.is_empty());
    notes.extend(completed.map(|rollout| rollout.reason.clone()));
    notes.into_iter().map(Diagnostic::other).collect()
}

/// A warning if nothing could show the guard that the change is harmful.
fn untestable(state: &State, change: ChangeId, rollout: &Rollout) -> Option<String> {
    let is_watched = targets(state, change).any(|(setting, _)| has_workload(state, &setting.node));
    (!is_watched && rollout.guards.is_empty()).then(|| {
        "these nodes have no workload counters, so the first stage will stop as untested; add GUARD with a rule, or \
         give the program's counters roles"
            .to_owned()
    })
}

/// The outcome of `WAIT`. A node that is not up does not fail it, because it gets the value when it returns.
pub(super) fn check_outcome(state: &State, change: ChangeId) -> Result<(), Error> {
    let verdict = state.rollout(change).and_then(|rollout| verdict(state, change, rollout));
    let own =
        failure(state, change).map(|why| format!("{why}; correct the value or the cause, and repeat the statement"));
    let is_running = state.active_rollout(change).is_some() && is_awaited(state, change, &mut None);
    if let (Some(verdict), None, true) = (&verdict, &own, is_running) {
        return Err(Error::ChangePending(verdict.clone()));
    }

    let failures = [verdict, own, rollback_of(state, change).and_then(|rollback| failure(state, rollback))];
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    if !failures.is_empty() {
        return Err(Error::ChangeFailed(failures.join("; ")));
    }

    let is_up = |setting: &Setting| state.nodes.get(&setting.node).is_some_and(|node| node.status == NodeStatus::Up);
    let mut pending =
        targets(state, change).filter(|(setting, target)| target.state == TargetState::Pending && is_up(setting));
    let Some((first, _)) = pending.next() else { return Ok(()) };
    Err(Error::ChangePending(format!(
        "{} of {} settings of change {change} are pending on running nodes ({}: {})",
        1 + pending.count(),
        targets(state, change).count(),
        first.node,
        still_pending(state, change, first),
    )))
}

/// The change with which the guard has rolled back a rollout.
fn rollback_of(state: &State, change: ChangeId) -> Option<ChangeId> {
    state.rollout(change)?.rollback.map(ChangeId::from)
}

fn still_pending(state: &State, change: ChangeId, setting: &Setting) -> String {
    let key = &setting.key;
    match state.target_details(change, setting) {
        Some(TargetDetails { is_held: true, .. }) => {
            format!("{key} is held since the cluster was restored; run RESUME CHANGE {change}")
        }
        Some(TargetDetails { delay: Some(why), .. }) => {
            format!("{key} is still pending, and the node keeps trying: {why}")
        }
        _ => format!("{key} is still pending; check that the agent is running, and see config_change_nodes"),
    }
}

fn kept_after_cancel(state: &State, configure: &Configure) -> Option<String> {
    let ConfigOperation::Cancel(change) = configure.what else { return None };
    let is_changed = targets(state, change).any(|(_, target)| {
        matches!(target.state, TargetState::Decided(ConfigOutcome::Applied | ConfigOutcome::NeedsRestart))
    });
    is_changed.then(|| {
        format!("nodes that were already changed keep the new value; to undo that, run ROLLBACK CHANGE {change}")
    })
}

/// Describes a rollout that has neither completed nor, as an experiment, reached its verdict.
fn verdict(state: &State, change: ChangeId, rollout: &Rollout) -> Option<String> {
    let (name, stage, stages) = (state_name(state, rollout), rollout.stage + 1, rollout.stages.len());
    let reason = reason_of(rollout);
    let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    (!matches!(name, "completed" | EXPERIMENT))
        .then(|| format!("rollout {change}, stage {stage} of {stages}: {name}{reason}; see `unum rollout {change}`"))
}

fn needs_restart(state: &State, Setting { node, key }: &Setting, target: &Target) -> Option<String> {
    let mut settings = rows(state, node, CONFIG_TABLE, ["key", "dynamic"]);
    let is_static = settings.any(|row| row == [ValueRef::Text(key), ValueRef::Bool(false)]);
    (is_static && target.state.is_open()).then(|| format!("{key} needs a restart"))
}

fn missing_privilege(state: &State, setting: &Setting) -> Option<String> {
    let problems = rows(state, &setting.node, SOURCE_PROBLEMS.name, ["code", "cause", "remedy", "exceptions"]);
    let problems = problems.filter(|[code, ..]| text(*code) == DiagnosticCode::ReadOnlyAccount.as_str());
    let mut accounts: Vec<_> = problems.map(|[_, rest @ ..]| rest.map(text)).collect();
    if accounts.is_empty() {
        let sources = rows(state, &setting.node, "sources", ["unavailable"]);
        accounts.extend(sources.filter_map(|[unavailable]| stored_text::read_only_account(text(unavailable))));
    }
    accounts.into_iter().find_map(|[cause, remedy, exceptions]| {
        let is_granted = exceptions.split(' ').any(|key| key.eq_ignore_ascii_case(&setting.key));
        (!is_granted).then(|| format!("{cause}; {}", remedy.replace("<setting>", &setting.key)))
    })
}

fn text(value: ValueRef<'_>) -> &str {
    if let ValueRef::Text(text) = value { text } else { "" }
}

/// One line per distinct note, with the nodes that it applies to.
fn by_node(state: &State, change: ChangeId, note: impl Fn(&Setting, &Target) -> Option<String>) -> Vec<String> {
    let mut notes = BTreeMap::<String, Vec<String>>::new();
    for (setting, target) in targets(state, change) {
        if let Some(note) = note(setting, target) {
            notes.entry(note).or_default().push(setting.node.to_string());
        }
    }
    let omitted =
        (notes.len() > NOTES_MAX).then(|| format!("{} similar warnings are omitted", notes.len() - NOTES_MAX));
    let lines = notes.into_iter().take(NOTES_MAX).map(|(note, mut nodes)| {
        nodes.dedup();
        format!("{}: {note}", abbreviate_nodes(&nodes))
    });
    lines.chain(omitted).collect()
}

/// A committed change, or the result of a dry run.
pub(crate) struct CommittedChange {
    /// A state that includes the change.
    pub state: Arc<State>,
    /// The revision to report to the client.
    pub revision: u64,
    /// The change's ID, which is provisional in a dry run.
    pub change: ChangeId,
    /// Warnings for the client.
    pub warnings: Vec<String>,
}

#[cfg(test)]
mod tests {
    use unum_proto::model::NodeKey;

    use super::*;

    fn setting(id: &str) -> Setting {
        Setting::new(&NodeKey::parse("web", id).unwrap(), "k")
    }

    #[test]
    fn wait_resumes_at_the_pending_target_and_ends_only_when_none_is_left() {
        let mut position = None;
        for (pending, expected) in
            [("abc", Some("a")), ("bc", Some("b")), ("ac", Some("c")), ("a", Some("a")), ("", None)]
        {
            let mut targets = OrdMap::new();
            for id in ["a", "b", "c"] {
                let applied = TargetState::Decided(ConfigOutcome::Applied);
                let target = Target {
                    old: None,
                    value: "2".into(),
                    state: if pending.contains(id) { TargetState::Pending } else { applied },
                    attempts: 0,
                    reported_at_us: None,
                    reported_at: None,
                    before: None,
                    secret: false,
                };
                targets.insert(setting(id), Arc::new(target));
            }
            assert_eq!(has_pending(&targets, &mut position), expected.is_some(), "{pending}");
            assert_eq!(position, expected.map(setting), "{pending}");
        }
    }
}
