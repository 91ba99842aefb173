//! Evidence from the processes that end during a rollout.
//!
//! One exit proves nothing, because a deploy may have reached the canary first. It only makes the node bake again.
//! Repeated exits are harm, unless the unchanged nodes have them as often.

use std::collections::BTreeMap;

use unum_catalog::NodeStatus;
use unum_proto::model::{NodeKey, NodeName};
use unum_proto::stored::{ExitCounts, Exits};

use super::health::status_query;
use super::observation::{Effect, Observation};
use super::stage::{Stage, Standing};

/// A node is in a crash loop after this many exits beyond twice the expected number.
const LOOP_EXITS: f64 = 3.0;

/// Exits are routine if the unchanged nodes predict at least this many, as with recycled workers.
const ROUTINE_EXITS: f64 = 2.0;

/// By how much the changed nodes may exceed that prediction.
const ROUTINE_FACTOR: f64 = 1.5;

/// A stage counts as paused once restarts have prolonged it by this many bakes and this time.
const BAKES_MAX: i64 = 3;
const GRACE_US: i64 = 60_000_000;

/// One node of the rollout.
#[derive(Debug, Clone)]
struct Life {
    node: NodeKey,
    /// `None` while the node waits for its stage.
    standing: Option<Standing>,
    exits: Exits,
    /// How long the node existed before and after its stage began.
    unchanged_us: i64,
    changed_us: i64,
    has_left: bool,
    /// Whether its present process is known to have run with the values for a whole bake.
    has_baked: bool,
}

type Measure = fn(ExitCounts) -> u32;

/// Routine clean exits must not hide crashes, so those are also compared alone.
const MEASURES: [Measure; 2] = [|counts| counts.all, |counts| counts.abrupt];

impl Life {
    fn changed(&self, measure: Measure) -> f64 {
        self.exits.changed.map_or(0, measure).into()
    }
}

pub(super) fn observe(stage: &Stage<'_>, now_us: i64) -> Vec<Observation> {
    let mut by_type = BTreeMap::<NodeName, Vec<Life>>::new();
    for (own, index) in stage.rollout.stages.iter().zip(0..) {
        for life in own.nodes.iter().filter_map(|name| life_of(stage, index, name, now_us)) {
            by_type.entry(life.node.node_type.clone()).or_default().push(life);
        }
    }
    let delay = if stage.has_lasted(BAKES_MAX * stage.bake_us() + GRACE_US) { Effect::Gap } else { Effect::Undecided };
    let verdicts = by_type.values().flat_map(|lives| judge(lives, delay));
    verdicts.map(|(node, effect, summary)| effect.on(node, summary, status_query(stage, node))).collect()
}

/// Returns `None` for a database, because the end of its agent says nothing about it.
fn life_of(stage: &Stage<'_>, index: u32, name: &str, now_us: i64) -> Option<Life> {
    let (node_type, id) = name.split_once('/')?;
    let key = NodeKey::parse(node_type, id).ok()?;
    let state = stage.state;
    let node = state.nodes.get(&key).filter(|_| !state.is_database(&key))?;
    let exits = state.exits(stage.id, &key);
    let has_left = matches!(node.status, NodeStatus::Down | NodeStatus::Removed);
    let end_us = if has_left { node.status_since_us } else { now_us };
    let changed_at_us = stage.rollout.stages[index as usize].started_at_us.map_or(end_us, |at_us| at_us.min(end_us));
    // A crash shows only after the lease has ended, so only a later push proves that there was none.
    let reports = state.config.targets_on(stage.id, &key).filter_map(|(_, target)| target.reported_at_us);
    let restarted_at_us = exits.changed.map(|_| state.publishers.get(&key).map_or(0, |lease| lease.since_us));
    let running_since_us = reports.chain(restarted_at_us).fold(exits.last_at_us, i64::max);
    let must_prove = exits.changed.is_some() || state.follows_type(&key);
    let has_proven = node.received_at_us - running_since_us >= stage.bake_us()
        && stage.has_passed(stage.bake_us(), running_since_us);
    Some(Life {
        standing: stage.standing(index),
        exits,
        unchanged_us: (changed_at_us - stage.rollout.stages[0].started_at_us?).max(0),
        changed_us: end_us - changed_at_us,
        has_left,
        has_baked: !must_prove || has_proven,
        node: key,
    })
}

/// Judges the nodes of one type. `delay` is the effect of a node that has not finished its bake.
fn judge(lives: &[Life], delay: Effect) -> Vec<(&NodeKey, Effect, String)> {
    let mut verdicts = crash_loops(lives);
    verdicts.extend(departure(lives));
    let judged = || lives.iter().filter(|life| matches!(life.standing, Some(Standing::Current | Standing::Passed)));
    let is_routine = |measure: Measure| {
        let actual: f64 = judged().map(|life| life.changed(measure)).sum();
        let expected = unchanged_rate(lives, measure) * judged().map(|life| life.changed_us as f64).sum::<f64>();
        actual == 0.0 || (expected >= ROUTINE_EXITS && actual <= ROUTINE_FACTOR * expected)
    };
    let are_exits_routine = MEASURES.into_iter().all(is_routine);
    for life in judged().filter(|life| !life.has_left && !life.has_baked) {
        if life.exits.changed.is_none() {
            verdicts.push((&life.node, delay, "the node has not pushed since the bake ended".into()));
        } else if !are_exits_routine {
            verdicts.push((&life.node, delay, "the node has restarted, and has not run for a whole bake since".into()));
        }
    }
    verdicts
}

/// Exits per node and microsecond before the nodes were changed.
fn unchanged_rate(lives: &[Life], measure: Measure) -> f64 {
    let exits: f64 = lives.iter().map(|life| f64::from(life.exits.unchanged.map_or(0, measure))).sum();
    exits / lives.iter().map(|life| life.unchanged_us as f64).sum::<f64>().max(1.0)
}

fn crash_loops(lives: &[Life]) -> Vec<(&NodeKey, Effect, String)> {
    let rates = MEASURES.map(|measure| (measure, unchanged_rate(lives, measure)));
    let is_looping = |life: &&Life| {
        rates.iter().any(|(measure, rate)| life.changed(*measure) >= LOOP_EXITS + 2.0 * rate * life.changed_us as f64)
    };
    // Once no unchanged node remains, repeated deploys look like harm that appears late.
    let mut passed = lives.iter().filter(|life| life.standing == Some(Standing::Passed)).peekable();
    let is_shared = lives.iter().all(|life| life.standing.is_some())
        && passed.peek().is_some()
        && passed.all(|life| life.changed(MEASURES[0]) >= LOOP_EXITS - 1.0);
    let (effect, remark) = match is_shared {
        true => (Effect::Doubt, "; inconclusive, because the nodes of earlier stages restart too"),
        false => (Effect::Harm, ""),
    };
    let summary =
        |life: &Life| format!("the process has ended {} times since the change{remark}", life.changed(MEASURES[0]));
    lives.iter().filter(is_looping).map(|life| (&life.node, effect, summary(life))).collect()
}

/// A crash loop under changing IDs shows only as departures. A few clean ones are taken for scaling.
fn departure(lives: &[Life]) -> Option<(&NodeKey, Effect, String)> {
    let changed: Vec<_> =
        lives.iter().filter(|life| life.standing == Some(Standing::Current) && life.changed_us > 0).collect();
    let left: Vec<_> = changed.iter().filter(|life| life.has_left && life.exits.changed.is_some()).collect();
    let others: Vec<_> =
        lives.iter().filter(|life| life.standing != Some(Standing::Current) || life.changed_us == 0).collect();
    let others_left = others.iter().filter(|life| life.has_left).count();
    let is_unusual = left.len() * others.len().max(1) > 2 * others_left * changed.len();
    let has_crashed = left.iter().any(|life| life.changed(MEASURES[1]) > 0.0);
    (is_unusual && (has_crashed || 2 * left.len() >= changed.len()))
        .then(|| (&left[0].node, Effect::Gap, "the node has left since the change, unlike most others".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BAKE_US: i64 = 12_000_000;

    fn life(standing: Option<Standing>, all: u32, abrupt: u32) -> Life {
        let counts = (all > 0).then_some(ExitCounts { all, abrupt });
        let is_changed = standing.is_some();
        Life {
            node: NodeKey::parse("web", "w").unwrap(),
            standing,
            exits: Exits {
                changed: counts.filter(|_| is_changed),
                unchanged: counts.filter(|_| !is_changed),
                ..Exits::default()
            },
            unchanged_us: if is_changed { 0 } else { BAKE_US },
            changed_us: if is_changed { BAKE_US } else { 0 },
            has_left: false,
            has_baked: all == 0,
        }
    }

    #[test]
    fn only_exits_that_other_nodes_lack_stop_a_stage() {
        let canary = |all, abrupt| life(Some(Standing::Current), all, abrupt);
        let waiting = |all, abrupt| life(None, all, abrupt);
        let gone = |life| Life { has_left: true, ..life };
        for (case, lives, expected) in [
            ("quiet", vec![canary(0, 0), waiting(0, 0)], None),
            ("no push since the bake", vec![Life { has_baked: false, ..canary(0, 0) }], Some(Effect::Undecided)),
            ("a crash, or a deploy's start", vec![canary(1, 1), waiting(0, 0)], Some(Effect::Undecided)),
            ("a crash during a deploy", vec![canary(1, 1), waiting(1, 1)], Some(Effect::Undecided)),
            ("a bake after a deploy", vec![Life { has_baked: true, ..canary(1, 1) }, waiting(1, 1)], None),
            ("a crash loop", vec![canary(3, 3), waiting(0, 0)], Some(Effect::Harm)),
            ("a loop of uncaught exceptions", vec![canary(3, 0), waiting(0, 0)], Some(Effect::Harm)),
            ("recycled workers", vec![canary(9, 0), waiting(8, 0)], None),
            ("crashes among recycled workers", vec![canary(9, 3), waiting(8, 0)], Some(Effect::Harm)),
            ("deploys in the last stage", vec![life(Some(Standing::Passed), 2, 0), canary(3, 0)], Some(Effect::Doubt)),
            ("a crashed pod", vec![gone(canary(1, 1)), canary(0, 0), canary(0, 0), waiting(0, 0)], Some(Effect::Gap)),
            ("scaling down", vec![gone(canary(1, 0)), canary(0, 0), canary(0, 0), waiting(0, 0)], None),
            ("replaced pods", vec![gone(canary(1, 1)), canary(0, 0), gone(waiting(1, 1)), waiting(0, 0)], None),
        ] {
            assert_eq!(judge(&lives, Effect::Undecided).iter().map(|(_, effect, _)| *effect).min(), expected, "{case}");
        }
    }
}
