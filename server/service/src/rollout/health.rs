//! Evidence from the catalog: whether the changed nodes have the new values and are up.
//!
//! An outage is harm only on a node that runs with the new values. Elsewhere, it pauses the rollout.

use std::collections::BTreeSet;

use unum_catalog::NodeStatus;
use unum_catalog::settings::{Setting, Target, TargetState, config_row};
use unum_catalog::tables::pushed_rows::rows;
use unum_common::clock;
use unum_proto::model::{ConfigOutcome, NodeKey, NodeName, ValueRef};
use unum_proto::stored::RolloutState;
use unum_proto::stored_text;

use super::observation::{Effect, Observation};
use super::stage::Stage;
use super::tables::{TABLES, condition};

/// How long nodes may take to apply and publish a value before the rollout counts as paused.
const APPLY_GRACE_US: i64 = 120_000_000;

pub(super) fn observe(stage: &Stage<'_>) -> Vec<Observation> {
    let untested = stage.targets().filter(|(setting, target)| has_untested_start(stage, setting, target));
    let untested = untested.map(|(setting, _)| &setting.node);
    let restarting: BTreeSet<_> = stage.nodes_with(ConfigOutcome::NeedsRestart).chain(untested).collect();
    let deploying = deploying_types(stage);
    let may_be_deployed = |node: &NodeKey| {
        let has_stopped = stage.state.publishers.get(node).is_some_and(|lease| lease.released);
        stage.state.follows_type(node) && (has_stopped || deploying.contains(&node.node_type))
    };
    let observe = |(setting, target): (&Setting, &Target)| {
        let own = stage.stage_of(&setting.node).filter(|own| own.started_at_us.is_some())?;
        // A planned restart is an outage too, and the guard cannot tell how long it should take.
        let outage = if restarting.contains(&setting.node) || may_be_deployed(&setting.node) {
            Effect::Gap
        } else {
            Effect::Harm
        };
        check(stage, setting, target, outage).filter(|observation| observation.effect == Effect::Harm || !own.is_forced)
    };
    let mut observations: Vec<_> = stage.targets().filter_map(observe).collect();
    // Ask for a restart only while all nodes are up, because an earlier restart may have broken one.
    if restarting.iter().any(|node| stage.stage_of(node).is_some_and(|own| !own.is_forced)) {
        let mut outages: Vec<_> = stage.nodes().filter_map(|node| check_outage(stage, node, Effect::Gap)).collect();
        for outage in &mut outages {
            outage.evidence.summary += "; restart no other node until it is back";
        }
        if !outages.is_empty() {
            outages.extend(observations.into_iter().filter(|observation| observation.effect != Effect::Untested));
            observations = outages;
        }
    }
    observations
}

/// Whether a canary runs with a value with which it may not start, and has not restarted since.
fn has_untested_start(stage: &Stage<'_>, setting: &Setting, target: &Target) -> bool {
    let warning = stage.state.target_details(stage.id, setting).and_then(|details| details.warning.as_deref());
    warning.is_some_and(stored_text::is_start_untested)
        && stage.is_canary(&setting.node)
        && stage.stage_of(&setting.node).is_some_and(|own| !own.is_forced)
        && target.state == TargetState::Decided(ConfigOutcome::Applied)
        && !target.reported_at_us.is_some_and(|at_us| stage.has_started_since(&setting.node, at_us))
}

/// The types in which processes have also ended before they were changed.
fn deploying_types<'a>(stage: &Stage<'a>) -> BTreeSet<&'a NodeName> {
    let has_ended = |(setting, target): &(&Setting, &Target)| {
        let is_up = stage.state.nodes.get(&setting.node).is_some_and(|node| node.status == NodeStatus::Up);
        (!is_up && !target.may_have_changed()) || stage.state.exits(stage.id, &setting.node).unchanged.is_some()
    };
    stage.targets().filter(has_ended).map(|(setting, _)| &setting.node.node_type).collect()
}

/// `outage` is the effect of an outage of a node that has applied the value.
fn check(stage: &Stage<'_>, setting: &Setting, target: &Target, outage: Effect) -> Option<Observation> {
    let (state, Setting { node, key }) = (stage.state, setting);
    let of_target = |effect: Effect, summary: String| {
        Some(effect.on(node, summary, format!("SELECT * FROM config_change_nodes WHERE change_id = {}", stage.id)))
    };
    let delay = if stage.has_lasted(APPLY_GRACE_US) { Effect::Gap } else { Effect::Applying };
    let not_applied =
        || check_node(stage, node, Effect::Gap).or_else(|| of_target(delay, format!("the node has not applied {key}")));
    let is_published = || config_row(state, node, key)?.has(&state.desired_value(setting)?.value);
    let is_verified = state.target_details(stage.id, setting).is_some_and(|details| details.is_verified);
    match &target.state {
        TargetState::Waiting | TargetState::Cancelled(_) => None,
        TargetState::Pending => not_applied(),
        // A node that verifies changes waits for an unreachable database, so its failures are real.
        TargetState::Decided(ConfigOutcome::Failed(_)) if is_verified => {
            of_target(Effect::Harm, format!("setting {key} failed"))
        }
        // Other agents also report a failure if the database is unreachable, and may do so before a poll has noticed.
        TargetState::Decided(ConfigOutcome::Failed(_)) => {
            let databases = databases(stage, node);
            if databases.iter().any(|database| database.answered_at_us <= target.reported_at_us) {
                return not_applied();
            }
            // The failure outlasts such an outage, and must not trip the guard when the database returns.
            let was_doubted = stage.rollout.state() == RolloutState::Suspended
                || stage.stage_of(node).is_some_and(|own| own.is_forced);
            let effect = if was_doubted && !databases.is_empty() { Effect::Gap } else { Effect::Harm };
            of_target(effect, format!("setting {key} failed"))
        }
        TargetState::Decided(ConfigOutcome::Rejected(_)) => of_target(Effect::Harm, format!("{key} was rejected")),
        TargetState::Decided(ConfigOutcome::NeedsRestart) => {
            of_target(Effect::Untested, format!("{key} takes effect only after a restart"))
        }
        _ if state.is_superseded(stage.id, setting, target) => {
            of_target(Effect::Untested, format!("{key} has been changed again"))
        }
        _ if has_untested_start(stage, setting, target) => check_node(stage, node, outage).or_else(|| {
            of_target(Effect::Untested, format!("the next start with {key} is untested; restart this node to test it"))
        }),
        TargetState::Decided(ConfigOutcome::Applied) => check_node(stage, node, outage).or_else(|| {
            is_published().filter(|is_published| !is_published)?;
            of_target(delay, format!("the node does not publish the new value of {key}"))
        }),
    }
}

/// The polls of one database source.
struct Polls {
    /// Whether at least the last two failed.
    is_failing: bool,
    /// The time of the last successful one, by the agent's clock.
    answered_at_us: Option<i64>,
}

fn databases(stage: &Stage<'_>, node: &NodeKey) -> Vec<Polls> {
    let polls = |[kind, state, failures, last_success]: [ValueRef<'_>; 4]| {
        let is_failing = state == ValueRef::Text("failing") && !matches!(failures, ValueRef::UInt64(..=1));
        let answered_at_us = if let ValueRef::Timestamp(at_us) = last_success { Some(at_us) } else { None };
        let is_database = !matches!(kind, ValueRef::Text("command" | "file" | "prometheus" | "pprof"));
        is_database.then_some(Polls { is_failing, answered_at_us })
    };
    rows(stage.state, node, "sources", ["kind", "state", "failures", "last_success"]).filter_map(polls).collect()
}

fn check_outage(stage: &Stage<'_>, key: &NodeKey, effect: Effect) -> Option<Observation> {
    if stage.state.nodes.get(key)?.status == NodeStatus::Down {
        return Some(effect.on(key, "the node is down", status_query(stage, key)));
    }
    let is_failing = databases(stage, key).iter().any(|database| database.is_failing);
    is_failing.then(|| effect.on(key, "the database does not respond", sources_query(stage, key)))
}

/// Reports an outage with the effect `outage`, or else stale data.
fn check_node(stage: &Stage<'_>, key: &NodeKey, outage: Effect) -> Option<Observation> {
    check_outage(stage, key, outage).or_else(|| {
        let node = stage.state.nodes.get(key)?;
        if node.status.is_silent() {
            // A stop or a crash shows at once, but a deploy has a TTL to bring the node back.
            let ttl_us = 1000 * i64::from(node.description.ttl_ms);
            let effect = if clock::now_us() - node.received_at_us < ttl_us { Effect::Undecided } else { Effect::Gap };
            return Some(effect.on(key, format!("the node is {}", node.status.as_str()), status_query(stage, key)));
        }
        let has_rows = |table: &str| rows(stage.state, key, table, []).next().is_some();
        let stale = TABLES.into_iter().find(|table| node.status_of(Some(table)) != NodeStatus::Up && has_rows(table));
        stale.map(|table| Effect::Gap.on(key, format!("cluster_{table} is stale"), sources_query(stage, key)))
    })
}

pub(super) fn status_query(stage: &Stage<'_>, NodeKey { node_type, id }: &NodeKey) -> String {
    let first = stage.rollout.reference_sample;
    format!(
        "SELECT sampled_at, status FROM history.nodes WHERE sample_id >= {first} AND node_type = '{node_type}' AND id = '{id}'"
    )
}

fn sources_query(stage: &Stage<'_>, key: &NodeKey) -> String {
    let (first, node) = (stage.rollout.reference_sample, condition(&[key]));
    format!("SELECT sampled_at, state, message FROM history.sources WHERE sample_id >= {first} AND {node}")
}
