//! Decides a rollout's next action. A regression takes precedence over missing evidence, and missing evidence over
//! success.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::config::rollout::EVIDENCE_MAX;
use unum_proto::stored::{Rollout, RolloutAction, RolloutEvidence, RolloutState};
use unum_raft::Group;

use super::counters::Reader;
use super::observation::{Effect, Observation};
use super::stage::Stage;
use super::{findings, health, workload};

/// Sampling counts as stopped if there is no sample for two intervals plus this grace period.
const SAMPLE_GRACE: Duration = Duration::from_secs(10);

pub(super) struct Decision {
    pub(super) action: RolloutAction,
    pub(super) reason: String,
    pub(super) evidence: Vec<RolloutEvidence>,
}

impl Decision {
    pub(super) fn suspend(reason: String) -> Self {
        Self { action: RolloutAction::Suspend, reason, evidence: Vec::new() }
    }

    fn of(mut observations: Vec<Observation>, rollout: &Rollout) -> Option<Self> {
        observations.sort_by_key(|observation| observation.effect);
        let Observation { effect, evidence: RolloutEvidence { node, summary, .. } } = observations.first()?;
        let reason = if node.is_empty() { summary.clone() } else { format!("{node}: {summary}") };
        let (action, reason) = match effect {
            Effect::Harm => (RolloutAction::Trip, reason),
            Effect::Gap => (RolloutAction::Suspend, reason),
            Effect::Applying => return None,
            Effect::Untested => (RolloutAction::MarkUntested, reason),
            Effect::Caveat | Effect::Healthy if !rollout.is_paused => (RolloutAction::Advance, String::new()),
            _ => (RolloutAction::Bake, String::new()),
        };
        observations.retain(|Observation { effect, evidence }| match effect {
            Effect::Applying | Effect::Undecided => false,
            // Omit a stage-wide `ok` observation if there is a reason not to proceed, because the two would conflict.
            Effect::Healthy => reason.is_empty() || !evidence.node.is_empty(),
            _ => true,
        });
        let evidence = observations.into_iter().take(EVIDENCE_MAX).map(|observation| observation.evidence).collect();
        Some(Self { action, reason, evidence })
    }

    pub(super) fn is_new(&self, rollout: &Rollout) -> bool {
        let state = match self.action {
            RolloutAction::Suspend => RolloutState::Suspended,
            RolloutAction::MarkUntested => RolloutState::Untested,
            RolloutAction::Bake => RolloutState::Baking,
            _ => return true,
        };
        (state, &self.reason) != (rollout.state(), &rollout.reason)
    }
}

/// The guard's state for one rollout. It caches the workload observations between samples.
#[derive(Default)]
pub(super) struct Guard {
    /// The cache key of `workload` (stage, sample and revision of the last node report), and when this leader first saw
    /// it.
    evaluated: Option<((u32, u64, u64), Instant)>,
    workload: Vec<Observation>,
}

impl Guard {
    pub(super) async fn decide(&mut self, group: &Group, stage: &Stage<'_>, reader: &Reader<'_>) -> Option<Decision> {
        let mut observations = health::observe(stage);
        observations.extend(findings::observe(stage, &reader.rights));
        if observations.iter().any(|observation| observation.effect == Effect::Harm) {
            return Decision::of(observations, stage.rollout);
        }
        let Some(first_sample) = stage.current().first_sample else {
            // One unreachable node must not keep the others from being watched.
            let has_gap = observations.iter().any(|observation| observation.effect == Effect::Gap);
            if has_gap && stage.rollout.state() == RolloutState::Suspended && stage.has_taken_effect() {
                observations.clear();
            }
            observations.push(Effect::Undecided.on("", "the bake has not started", ""));
            return Decision::of(observations, stage.rollout);
        };
        let history = stage.state.history();
        let position = (stage.rollout.stage, history.latest_id(), stage.last_report());
        match self.evaluated {
            Some((evaluated, at)) if evaluated == position => {
                if at.elapsed() > 2 * Duration::from_secs(history.policy().interval_s) + SAMPLE_GRACE {
                    let query = "SELECT * FROM information_schema.history_policy";
                    observations.push(Effect::Gap.on("", "history takes no samples", query));
                }
            }
            _ => {
                self.workload = workload::observe(stage, reader, first_sample).await;
                self.evaluated = Some((position, Instant::now()));
                // A node may have failed during the queries.
                let state = group.state_reader().newest();
                let stage = Stage::of(&state, stage.id, stage.rollout);
                observations = health::observe(&stage);
                observations.extend(findings::observe(&stage, &reader.rights));
            }
        }
        observations.extend(self.workload.iter().cloned());
        Decision::of(observations, stage.rollout)
    }
}
